{{- $name := include "raftmaster.name" . }}
{{- $worker := .Values.worker }}
{{- $shared := list . $worker }}
{{- if $worker.enabled -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-worker
  labels: {{- include "raftmaster.workerLabels" . | nindent 4 }}
spec:
  {{- if not (has $worker.replicas (list nil "auto")) }}
  replicas: {{ $worker.replicas }}
  {{- end }}
  selector:
    matchLabels: {{- include "raftmaster.workerLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "raftmaster.workerLabels" . | nindent 8 }}
      annotations: {{- include "raftmaster.podAnnotations" $shared | nindent 8 }}
    spec:
      {{- include "raftmaster.pod" $shared | nindent 6 }}
      automountServiceAccountToken: false
      {{- with $worker.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      # After the drain, stopping the remaining processes takes up to 20 seconds.
      terminationGracePeriodSeconds: {{ add $worker.drainSeconds 30 }}
      containers:
        - name: worker
          image: {{ include "raftmaster.workerImage" . }}
          {{- include "raftmaster.container" $shared | nindent 10 }}
          args:
            - worker
            - --properties-file=/conf/raftmaster.conf
            - --port=7078
            - --cores={{ $worker.cores }}
            - --memory={{ $worker.memory }}
            {{- if .Values.security.authenticate }}
            - --token-file=/secrets/worker-token
            {{- end }}
          env:
            # The pod's name does not resolve elsewhere. Executors and drivers inherit this variable.
            - name: SPARK_LOCAL_HOSTNAME
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            {{- include "raftmaster.env" $shared | nindent 12 }}
          ports:
            - { name: spark, containerPort: 7078 }
            - { name: web, containerPort: 8081 }
          livenessProbe:
            httpGet: { path: /healthz, port: web }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: web }
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            # SIGPWR decommissions the worker. Unlike raftctl drain, that needs no admin token, which jobs could read,
            # and does not affect the next pod with this IP address.
            preStop:
              exec:
                command:
                  - timeout
                  - {{ int $worker.drainSeconds | quote }}
                  - bash
                  - -c
                  - |
                    kill -PWR 1
                    while sleep 1; do
                      metrics=$(wget --no-proxy -t 1 -qO- http://localhost:8081/metrics) || continue
                      grep -Eq '^raftmaster_worker_(executors|drivers) [^0]' <<< "$metrics" || exit 0
                    done
          volumeMounts:
            - { name: work, mountPath: /opt/spark/work-dir }
            - { name: tmp, mountPath: /tmp }
            - { name: conf, mountPath: /conf, readOnly: true }
            - { name: secrets, mountPath: /secrets, readOnly: true }
            {{- range $worker.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - { name: work, emptyDir: {} }
        - { name: tmp, emptyDir: {} }
        {{- include "raftmaster.confVolume" (list . "spark-defaults.conf") | nindent 8 }}
        - name: secrets
          secret:
            secretName: {{ include "raftmaster.secret" . }}
            defaultMode: 0440
            items: [{ key: worker-token, path: worker-token }]
        {{- range $worker.volumes }}
        - {{ toJson . }}
        {{- end }}
{{- end }}
