{{- $name := include "raftmaster.name" . }}
{{- $worker := .Values.worker }}
{{- $shared := list . $worker }}
{{- $labels := print (include "raftmaster.labels" .) "\napp.kubernetes.io/component: connect" }}
{{- if (.Values.connect).enabled -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-connect
  labels: {{- $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
      annotations: {{- include "raftmaster.podAnnotations" $shared | nindent 8 }}
    spec:
      {{- include "raftmaster.pod" $shared | nindent 6 }}
      automountServiceAccountToken: false
      {{- with $worker.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      containers:
        - name: connect
          image: {{ include "raftmaster.workerImage" . }}
          {{- include "raftmaster.container" (list . .Values.connect) | nindent 10 }}
          command: [tini, --, spark-submit]
          args:
            - --class=org.apache.spark.sql.connect.service.SparkConnectServer
            - --name=Spark Connect
            # The server runs any caller's code, so only kubectl port-forward may reach it.
            - --conf=spark.connect.grpc.binding.address=127.0.0.1
            {{- range $key, $value := .Values.connect.properties }}
            - {{ printf "--conf=%s=%v" $key $value | quote }}
            {{- end }}
          env:
            - name: SPARK_LOCAL_HOSTNAME
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            {{- include "raftmaster.env" $shared | nindent 12 }}
          startupProbe:
            exec: { command: [bash, -c, ": < /dev/tcp/127.0.0.1/15002"] }
            periodSeconds: 3
            timeoutSeconds: 3
            failureThreshold: 200
          volumeMounts:
            - { name: work, mountPath: /opt/spark/work-dir }
            - { name: tmp, mountPath: /tmp }
            - { name: conf, mountPath: /conf, readOnly: true }
            {{- range $worker.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - { name: work, emptyDir: {} }
        - { name: tmp, emptyDir: {} }
        - { name: conf, secret: { secretName: {{ $name }}-client } }
        {{- range $worker.volumes }}
        - {{ toJson . }}
        {{- end }}
{{- end }}
