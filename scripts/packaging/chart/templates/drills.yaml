{{- $name := include "raftmaster.name" . }}
{{- $master := .Values.master }}
{{- $limits := ($master.resources).limits | default dict }}
{{- $resources := dict "requests" (dict "cpu" "10m" "memory" "64Mi") "limits" $limits }}
{{- $labels := print (include "raftmaster.labels" .) "\napp.kubernetes.io/component: drills" }}
{{- if $master.enableDrills -}}
# A pod for raftctl drill. In a master's pod, raftctl would die with the master that it stops.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-drills
  labels: {{- $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
    spec:
      {{- include "raftmaster.pod" (list . $master) | nindent 6 }}
      automountServiceAccountToken: false
      containers:
        - name: drills
          image: {{ include "raftmaster.image" (list . $master.image) }}
          {{- include "raftmaster.container" (list . (dict "resources" $resources)) | nindent 10 }}
          # The image has no sleep.
          command: [raftctl, status, --watch=1h]
          env:
            - { name: XDG_STATE_HOME, value: /data }
            {{- include "raftmaster.raftctlEnv" . | nindent 12 }}
            {{- include "raftmaster.env" (list . $master) | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: conf, mountPath: /conf, readOnly: true }
            - { name: secrets, mountPath: /secrets, readOnly: true }
            - { name: tls, mountPath: /tls, readOnly: true }
      volumes:
        - { name: data, emptyDir: {} }
        - { name: conf, secret: { secretName: {{ $name }}-client } }
        - name: secrets
          secret:
            secretName: {{ include "raftmaster.secret" . }}
            defaultMode: 0440
            items: [{ key: admin-token, path: admin-token }]
        - name: tls
          secret:
            secretName: {{ include "raftmaster.tlsSecret" . }}
            items: [{ key: ca.crt, path: ca.crt }]
{{- end }}
