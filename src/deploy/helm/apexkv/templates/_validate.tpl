{{/* The rules that values.schema.json cannot state, or cannot explain. */}}
{{- define "apexkv.validate" -}}
{{- $name := include "apexkv.name" . -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$" $name) -}}
  {{- fail (printf "the name %s must be a DNS label of at most 52 characters: set fullnameOverride" $name) -}}
{{- end -}}

{{- $fixed := list "id" "data-dir" "listen" "listen-peer" "listen-client" "listen-admin" -}}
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

{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items -}}
  {{- if deepEqual .spec.selector.matchLabels (include "apexkv.selector" (list $ "node") | fromYaml) -}}
    {{- if ne .metadata.name $name -}}
      {{- fail (printf "a new name would start an empty cluster: set fullnameOverride=%s" .metadata.name) -}}
    {{- end -}}
    {{- $replicas := get (first .spec.volumeClaimTemplates).metadata.annotations "apexkv/replicas" -}}
    {{- if ne $replicas (toString $.Values.replicas) -}}
      {{- fail (printf "set replicas=%s, or resize the cluster as the chart's README describes" $replicas) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- if eq .Values.tls.source "cert-manager" -}}
  {{- with lookup "cert-manager.io/v1" "Certificate" .Release.Namespace (print $name "-0") -}}
    {{- $issuer := .spec.issuerRef.name -}}
    {{- if ne $issuer ($.Values.tls.certManager.issuerRef.name | default (print $name "-ca")) -}}
      {{- fail (printf "keep the issuer %s: nodes with different CAs would not trust each other" $issuer) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}
