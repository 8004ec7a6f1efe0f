{{- $name := include "raftmaster.name" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "raftmaster.labels" . | nindent 4 }}
data:
  spark-defaults.conf: |
    {{- include "raftmaster.propertiesFile" (list . dict .Values.worker.properties) | nindent 4 }}
  master.conf: |
    {{- /* A pod never starts before its volume is mounted, so an empty one is new. */}}
    {{- $masterDefaults := dict "spark.raftmaster.autoReplace" "true" }}
    {{- include "raftmaster.propertiesFile" (list . $masterDefaults .Values.master.properties) | nindent 4 }}

{{- /* An upgrade keeps generated credentials by reading them from the cluster. */}}
{{- $old := (lookup "v1" "Secret" .Release.Namespace (include "raftmaster.secret" .)).data | default dict }}
{{- $sparkSecret := get $old "spark-secret" | b64dec }}
{{- if not .Values.security.existingSecret }}
{{- $values := dict }}
{{- range list "spark-secret" "admin-token" "read-token" "worker-token" }}
{{- $_ := set $values . (get $old . | b64dec | default (randAlphaNum 48)) }}
{{- end }}
{{- $sparkSecret = get $values "spark-secret" }}
{{- $tokens := printf "admin operate %s\nreader read %s\n" (get $values "admin-token") (get $values "read-token") }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "raftmaster.labels" . | nindent 4 }}
data:
  master-tokens: {{ b64enc $tokens }}
  {{- range $key, $value := $values }}
  {{ $key }}: {{ b64enc $value }}
  {{- end }}
{{- end }}

{{- /* These open a driver's web UI to the masters only, as config.SparkSecurity.DriverUISettings does (ADR 0051). */}}
{{- $ui := dict }}
{{- $own := merge dict (.Values.properties | default dict) (.Values.worker.properties | default dict) }}
{{- if and .Values.security.authenticate $sparkSecret (not (hasKey $own "spark.ui.filters")) }}
{{- $filter := "org.apache.spark.ui.JWSFilter" }}
{{- $key := print "raftmaster driver UI " $sparkSecret | sha256sum | trunc 48 | b64enc }}
{{- $_ := set $ui "spark.ui.enabled" "${env:spark.ui.prometheus.enabled}" }}
{{- $_ := set $ui "spark.ui.filters" $filter }}
{{- $_ := set $ui (print "spark." $filter ".param.secretKey") $key }}
{{- $_ := set $ui "spark.ui.killEnabled" false }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-client
  labels: {{- include "raftmaster.labels" . | nindent 4 }}
data:
  spark-defaults.conf: {{ include "raftmaster.propertiesFile" (list . $ui .Values.worker.properties) | b64enc }}

{{- if not .Values.security.tls.existingSecret }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}-tls
  labels: {{- include "raftmaster.labels" . | nindent 4 }}
data:
  {{- with (lookup "v1" "Secret" .Release.Namespace (print $name "-tls")).data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- $ca := genCA (print $name " authority") 3650 }}
  {{- $hosts := list (print "*." (include "raftmaster.masterDomain" $)) (include "raftmaster.serviceHost" $) "localhost" }}
  {{- $certificate := genSignedCert $name nil $hosts 3650 $ca }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
  {{- end }}
{{- end }}
