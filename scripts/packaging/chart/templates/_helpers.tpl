{{/* The prefix of all names. It contains "raftmaster", which the alert rules expect in the name of the job. */}}
{{- define "raftmaster.name" -}}
{{- $name := contains "raftmaster" .Release.Name | ternary .Release.Name (print .Release.Name "-raftmaster") -}}
{{- if gt (len $name) 45 }}{{ fail "the release name is too long for the labels of a StatefulSet" }}{{ end -}}
{{- $name -}}
{{- end }}

{{- define "raftmaster.labels" -}}
app.kubernetes.io/name: raftmaster
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "raftmaster.masterLabels" -}}
{{ include "raftmaster.labels" . }}
app.kubernetes.io/component: master
{{- end }}

{{- define "raftmaster.workerLabels" -}}
{{ include "raftmaster.labels" . }}
app.kubernetes.io/component: worker
{{- end }}

{{- define "raftmaster.serviceHost" -}}
{{ include "raftmaster.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The domain in which each master has a name. */}}
{{- define "raftmaster.masterDomain" -}}
{{ include "raftmaster.name" . }}-masters.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Takes the root context and a format for a host. Returns all masters in that format, separated by commas. */}}
{{- define "raftmaster.masters" -}}
{{- $root := first . }}{{ $format := last . -}}
{{- range $i := until (int $root.Values.master.replicas) -}}
{{- $host := printf "%s-master-%d.%s" (include "raftmaster.name" $root) $i (include "raftmaster.masterDomain" $root) -}}
{{- if $i }},{{ end }}{{ printf $format $host -}}
{{- end -}}
{{- end }}

{{- define "raftmaster.masterURL" -}}
spark://{{ include "raftmaster.masters" (list . "%s:7077") }}
{{- end }}

{{- define "raftmaster.scheme" -}}
{{ .Values.security.tls.enabled | ternary "https" "http" }}
{{- end }}

{{- define "raftmaster.secret" -}}
{{ .Values.security.existingSecret | default (include "raftmaster.name" .) }}
{{- end }}

{{- define "raftmaster.tlsSecret" -}}
{{ .Values.security.tls.existingSecret | default (print (include "raftmaster.name" .) "-tls") }}
{{- end }}

{{/* The settings of raftctl, for a pod that mounts /secrets and /tls. */}}
{{- define "raftmaster.raftctlEnv" -}}
- name: RAFTCTL_ENDPOINTS
  value: {{ include "raftmaster.masters" (list . (print (include "raftmaster.scheme" .) "://%s:8080")) }}
- { name: RAFTCTL_TOKEN_FILE, value: /secrets/admin-token }
{{- if .Values.security.tls.enabled }}
- { name: RAFTCTL_CACERT, value: /tls/ca.crt }
{{- end }}
{{- end }}

{{/* Takes the root context and an image, and adds the tag if it has neither tag nor digest. */}}
{{- define "raftmaster.image" -}}
{{- $tag := (first .).Chart.AppVersion | replace "+" "_" -}}
{{- contains ":" (base (last .)) | ternary (last .) (print (last .) ":" $tag) | quote -}}
{{- end }}

{{- define "raftmaster.workerImage" -}}
{{- $image := required "set worker.image to the image built with --target worker" .Values.worker.image -}}
{{- include "raftmaster.image" (list . $image) -}}
{{- end }}

{{/*
Takes the root context, further defaults, and the properties of one kind of pod. Returns a whole properties file, in
which the later of two lines with the same key applies.
*/}}
{{- define "raftmaster.propertiesFile" -}}
spark.master {{ include "raftmaster.masterURL" (first .) }}
spark.raftmaster.cluster {{ include "raftmaster.masterURL" (first .) }}
{{ include "raftmaster.properties" . }}
{{- end }}

{{/* The same without the list of masters. */}}
{{- define "raftmaster.properties" -}}
{{- $values := (first .).Values -}}
# Nodes are shared, and a stall longer than this causes an election.
spark.raftmaster.failover.timeout 1s
spark.ui.reverseProxy true
spark.decommission.enabled true
spark.storage.decommission.enabled true
# These two are false by default before Spark 3.4.
spark.storage.decommission.shuffleBlocks.enabled true
spark.storage.decommission.rddBlocks.enabled true
{{- if $values.security.authenticate }}
spark.authenticate true
# Spark's driver requires this key, but takes the value from the environment.
spark.authenticate.secret ${env:_SPARK_AUTH_SECRET}
spark.network.crypto.enabled true
spark.network.crypto.authEngineVersion 2
spark.network.crypto.cipher AES/GCM/NoPadding
spark.network.crypto.saslFallback false
# A driver's web UI shows the values of all other properties.
spark.redaction.regex {{ print "(?i)secret|password|token|access[.]?key|passwd|passphrase|credentials?$|"
  "[._;-](pass|pwd|sas)([.=]|$)|bearer|(api|access|account|private|shared|storage|sas|encryption)[._-]?key|"
  "://[^/]*:[^/]*@|https?://[^/]*@|jdbc:oracle:.*/.*@|[?&-]sig(nature)?=" }}
# A driver's web UI has no authentication of its own. The file for applications adds a filter below, and enables the
# UI again with a reference that is true only in Spark 4, which has that filter.
spark.ui.enabled false
{{- end }}
{{- range list (index . 1) $values.properties (last .) }}
{{- range $key, $value := . }}
{{ $key }} {{ $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* All kinds of pod share the following templates. They take the root context and the values of that kind. */}}

{{/* A new list of masters restarts only the masters, through RAFTCTL_ENDPOINTS. Workers learn it from the leader. */}}
{{- define "raftmaster.podAnnotations" -}}
{{- $checksum := include "raftmaster.properties" (list (first .) dict (last .).properties) | sha256sum -}}
{{- merge (dict "checksum/properties" $checksum) (last .).podAnnotations | toYaml -}}
{{- end }}

{{- define "raftmaster.pod" -}}
# A Service named spark-master would otherwise set SPARK_MASTER_PORT to a URL.
enableServiceLinks: false
imagePullSecrets: {{ toJson (first .).Values.imagePullSecrets }}
nodeSelector: {{ toJson (last .).nodeSelector }}
tolerations: {{ toJson (last .).tolerations }}
{{- $context := (last .).podSecurityContext | default dict }}
securityContext: {{ mergeOverwrite (dict "fsGroupChangePolicy" "OnRootMismatch") $context | toJson }}
{{- end }}

{{- define "raftmaster.container" -}}
resources: {{ toJson (last .).resources }}
securityContext:
  runAsNonRoot: true
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: { drop: [ALL] }
  seccompProfile: { type: RuntimeDefault }
{{- end }}

{{- define "raftmaster.env" -}}
- { name: SPARK_CONF_DIR, value: /conf }
{{- if (first .).Values.security.authenticate }}
- name: _SPARK_AUTH_SECRET
  valueFrom:
    secretKeyRef: { name: {{ include "raftmaster.secret" (first .) }}, key: spark-secret }
{{- end }}
{{- range (last .).env }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* Takes the root context and the ConfigMap's key for the daemon. Applications and raftctl read the Secret. */}}
{{- define "raftmaster.confVolume" -}}
- name: conf
  projected:
    sources:
      - secret: { name: {{ include "raftmaster.name" (first .) }}-client }
      - configMap:
          name: {{ include "raftmaster.name" (first .) }}
          items: [{ key: {{ last . }}, path: raftmaster.conf }]
{{- end }}
