{{- $policy := .Values.networkPolicy }}
{{- if $policy.enabled }}
{{- $webPorts := dict "master" 8080 "worker" 8081 }}
{{- if (.Values.connect).enabled }}
{{- $_ := set $webPorts "connect" 4040 }}
{{- end }}
{{- range $component, $webPort := $webPorts }}
---
# Outgoing connections are not restricted: masters dial drivers wherever they run, and jobs need their data.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "raftmaster.name" $ }}-{{ $component }}
  labels: {{- include "raftmaster.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "raftmaster.labels" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $component }}
  policyTypes: [Ingress]
  ingress:
    # All ports, because drivers and executors in the workers' pods listen on random ones.
    - from:
        - podSelector:
            matchLabels: {{- include "raftmaster.labels" $ | nindent 14 }}
        {{- range $policy.clients }}
        - {{ toJson . }}
        {{- end }}
    {{- /* A rule with an empty list would admit everyone. */}}
    {{- with $policy.webClients }}
    - from: {{ toJson . }}
      ports: [{ port: {{ $webPort }} }]
    {{- end }}
{{- end }}
{{- end }}
