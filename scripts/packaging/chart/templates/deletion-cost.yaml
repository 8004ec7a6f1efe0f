{{- $name := print (include "raftmaster.name" .) "-deletion-cost" }}
{{- $labels := print (include "raftmaster.labels" .) "\napp.kubernetes.io/component: deletion-cost" }}
{{- if .Values.worker.removeIdleFirst -}}
# A pod of its own, because jobs could read a token in the workers' pods.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
    spec:
      {{- include "raftmaster.pod" (list . .Values.worker) | nindent 6 }}
      serviceAccountName: {{ $name }}
      containers:
        - name: deletion-cost
          image: {{ include "raftmaster.workerImage" . }}
          {{- $resources := dict "requests" (dict "cpu" "10m" "memory" "64Mi") "limits" (dict "memory" "256Mi") }}
          {{- include "raftmaster.container" (list . (dict "resources" $resources)) | nindent 10 }}
          command: [tini, --, python3, -u, -c, {{ .Files.Get "deletion_cost.py" | toJson }}]
          args: [{{ quote .Release.Namespace }}, {{ quote .Release.Name }}]
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
rules:
  - { apiGroups: [""], resources: [pods], verbs: [list, patch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }} }
{{- end }}
