{{/* The rules that values.schema.json cannot state, or cannot explain. */}}
{{- define "apexkv.validate" -}}
{{- $name := include "apexkv.name" . -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$" $name) -}}
  {{- fail (printf "the name %s must be a DNS label of at most 52 characters: set fullnameOverride" $name) -}}
{{- end -}}

{{- $fixed := list "id" "data-dir" "listen" "listen-peer" "listen-client" "listen-admin" "founded-file" -}}
{{- $valueFor := dict "peers" "replicas" "listen-etcd" "etcd.enabled" "redis-mode" "redis.mode"
    "tls-dir" "tls.source" "root-secret-file" "existingSecret" "advertise-balancer" "redis.advertiseBalancer" -}}
{{- range $flag, $_ := .Values.settings -}}
  {{- if has $flag $fixed -}}
    {{- fail (printf "settings.%s is set by the chart: remove it" $flag) -}}
  {{- else if hasKey $valueFor $flag -}}
    {{- fail (printf "settings.%s is set by the chart: use %s" $flag (get $valueFor $flag)) -}}
  {{- end -}}
{{- end -}}

{{- if and .Values.redis.advertiseBalancer (or (eq .Values.redis.mode "cluster") (get (default dict .Values.settings) "listen-sentinel")) -}}
  {{- fail "clients of cluster mode and of Sentinel connect to the pods: remove redis.advertiseBalancer" -}}
{{- end -}}

{{- if hasKey (include "apexkv.users" . | fromJson) "root" -}}
  {{- fail "root has all permissions, and its password is in the cluster's Secret: remove users.root" -}}
{{- end -}}
{{- range include "apexkv.generatedUsers" . | fromJsonArray -}}
  {{- /* cert-manager uses NAME-ca and NAME-0-tls. */ -}}
  {{- if or (not (regexMatch "^[a-z0-9-]*[a-z0-9]$" .)) (regexMatch "^(ca|[0-9]-tls)$" .) -}}
    {{- fail (printf "the chart cannot name a Secret %s-%s: rename the user, or set users.%s.existingSecret" $name . .) -}}
  {{- end -}}
{{- end -}}

{{- with .Values.restore -}}
  {{- if and (or .path .until) (not .existingClaim) -}}
    {{- fail "restore.path and restore.until need restore.existingClaim: set it, or remove them" -}}
  {{- end -}}
{{- end -}}
{{- end -}}
