{{- $name := include "raftmaster.name" . }}
{{- $master := .Values.master }}
{{- $image := required "set master.image to the image built from scripts/packaging/Containerfile" $master.image }}
{{- $shared := list . $master }}
{{- $scheme := include "raftmaster.scheme" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-master
  labels: {{- include "raftmaster.masterLabels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-masters
  replicas: {{ $master.replicas }}
  # No master is ready until all have started.
  podManagementPolicy: Parallel
  # Gives workers and applications time to learn a master's new IP address before the next master restarts. A JVM
  # caches names for 30 seconds.
  minReadySeconds: 30
  selector:
    matchLabels: {{- include "raftmaster.masterLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "raftmaster.masterLabels" . | nindent 8 }}
      annotations: {{- include "raftmaster.podAnnotations" $shared | nindent 8 }}
    spec:
      {{- include "raftmaster.pod" $shared | nindent 6 }}
      automountServiceAccountToken: false
      affinity:
        podAntiAffinity:
          {{- $masters := dict "matchLabels" (include "raftmaster.masterLabels" . | fromYaml) | toJson }}
          {{- if eq $master.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - { topologyKey: kubernetes.io/hostname, labelSelector: {{ $masters }} }
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm: { topologyKey: {{ . }}, labelSelector: {{ $masters }} }
            {{- end }}
      containers:
        - name: master
          image: {{ include "raftmaster.image" (list . $image) }}
          {{- include "raftmaster.container" $shared | nindent 10 }}
          {{- if $master.stopped }}
          # The image has no sleep.
          command: [raftctl, status, --watch=1m]
          {{- else }}
          args:
            - server
            - --properties-file=/conf/raftmaster.conf
            - --host=0.0.0.0
            - --advertise-host=$(POD_NAME).{{ include "raftmaster.masterDomain" . }}
            - --data-dir=/data/raft
            - --token-file=/secrets/master-tokens
            # Without these, masters would recognize each other by Spark's secret, which every job holds.
            - --cluster-tls-cert=/tls/tls.crt
            - --cluster-tls-key=/tls/tls.key
            - --cluster-tls-ca=/tls/ca.crt
            {{- if .Values.security.tls.enabled }}
            - --web-tls-cert=/tls/tls.crt
            - --web-tls-key=/tls/tls.key
            {{- end }}
            {{- if $master.enableDrills }}
            - --enable-drills
            {{- end }}
          # Liveness ignores the quorum: restarting the remaining masters would not restore it.
          livenessProbe:
            httpGet: { path: /healthz, port: web, scheme: {{ upper $scheme }} }
            timeoutSeconds: 5
            failureThreshold: 6
          {{- end }}
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: RAFTMASTER_FORWARD, value: "true" }
            {{- include "raftmaster.raftctlEnv" . | nindent 12 }}
            {{- include "raftmaster.env" $shared | nindent 12 }}
          ports:
            - { name: spark, containerPort: 7077 }
            - { name: rest, containerPort: 6066 }
            - { name: web, containerPort: 8080 }
          readinessProbe:
            httpGet: { path: /readyz, port: web, scheme: {{ upper $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 2
            # Without a leader, the masters stay in the Service for a minute, so clients get 503 instead of refused
            # connections. The kubelet marks a container that has exited as unready at once.
            failureThreshold: 30
          lifecycle:
            # The Service stops sending connections meanwhile. On SIGTERM, a leader then transfers its leadership.
            preStop: { sleep: { seconds: 3 } }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            - { name: conf, mountPath: /conf, readOnly: true }
            - { name: secrets, mountPath: /secrets, readOnly: true }
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- range $master.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- include "raftmaster.confVolume" (list . "master.conf") | nindent 8 }}
        - name: secrets
          secret:
            secretName: {{ include "raftmaster.secret" . }}
            defaultMode: 0440
            items: [{ key: master-tokens, path: master-tokens }, { key: admin-token, path: admin-token }]
        - name: tls
          secret: { secretName: {{ include "raftmaster.tlsSecret" . }}, defaultMode: 0440 }
        {{- range $master.volumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $master.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ $master.storage.size }} }
    {{- range $master.volumeClaimTemplates }}
    - {{ toJson . }}
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-master
  labels: {{- include "raftmaster.masterLabels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "raftmaster.masterLabels" . | nindent 6 }}
