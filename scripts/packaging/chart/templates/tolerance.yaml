{{- /*
A StatefulSet restarts its last pod even while another is down, and ignores the disruption budget. So an upgrade needs
one more ready master than a majority, not counting those that it removes. A single master never has one to spare.
*/}}
{{- $name := print (include "raftmaster.name" .) "-master" }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $masters := int .spec.replicas }}
{{- $remaining := min (.status.readyReplicas | default 0) $.Values.master.replicas }}
{{- $majority := div $masters 2 | add1 }}
{{- if and (gt $masters 1) (le $remaining $majority) (not $.Values.master.allowDegraded) }}
{{- $cause := printf "only %d of %d masters are ready and would remain" $remaining $masters }}
{{- $next := "repair or remove the others first (see raftctl health), or pass --set master.allowDegraded=true" }}
{{- $next = print $next ", which is right if this upgrade is the repair, or changes only worker.* or connect.*" }}
{{- fail (printf "upgrade %s: %s, so restarting a master would cost the quorum; %s" $name $cause $next) }}
{{- end }}
{{- end }}
