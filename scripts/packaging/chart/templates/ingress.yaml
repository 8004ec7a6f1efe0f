{{- $name := include "raftmaster.name" . }}
{{- $ingress := .Values.ingress }}
{{- if $ingress.enabled -}}
# Any ready master will do: each serves the console, accepts the others' sign-ins and passes actions to the leader.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}
  labels: {{- include "raftmaster.labels" . | nindent 4 }}
  annotations: {{ toJson $ingress.annotations }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with $ingress.tlsSecret }}
  tls:
    - { hosts: [{{ quote $ingress.host }}], secretName: {{ quote . }} }
  {{- end }}
  rules:
    - host: {{ required "set ingress.host to the console's host name" $ingress.host | quote }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: { name: {{ $name }}, port: { name: web } }
{{- end }}
