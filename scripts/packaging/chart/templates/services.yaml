{{- $name := include "raftmaster.name" . -}}
# Gives each master a name. The masters become ready only after they have found each other by these names.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-masters
  labels: {{- include "raftmaster.masterLabels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "raftmaster.masterLabels" . | nindent 4 }}
  ports:
    - { name: spark, port: 7077 }
    - { name: web, port: 8080 }
---
# One address for clients. A connection goes to any ready master, which forwards to the leader. Selecting only the
# leader would require standbys to be unready, which would block rolling updates and the disruption budget.
# publishNotReadyAddresses would send connections to stopped masters, during each update and after the loss of a node.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "raftmaster.labels" . | nindent 4 }}
  {{- with .Values.ingress.serviceAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  selector: {{- include "raftmaster.masterLabels" . | nindent 4 }}
  ports:
    - { name: spark, port: 7077 }
    - { name: rest, port: 6066 }
    - { name: web, port: 8080 }
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{- merge (include "raftmaster.labels" . | fromYaml) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "raftmaster.masterLabels" . | nindent 6 }}
  endpoints:
    - port: web
      scheme: {{ include "raftmaster.scheme" . }}
      {{- if not .Values.security.existingSecret }}
      authorization:
        credentials: { name: {{ include "raftmaster.secret" . }}, key: read-token }
      {{- end }}
      {{- if .Values.security.tls.enabled }}
      tlsConfig:
        serverName: {{ include "raftmaster.serviceHost" . }}
        ca:
          secret: { name: {{ include "raftmaster.tlsSecret" . }}, key: ca.crt }
      {{- end }}
{{- end }}
