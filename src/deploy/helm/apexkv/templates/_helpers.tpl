{{- define "apexkv.name" -}}
{{- $name := contains "apexkv" .Release.Name | ternary .Release.Name (print .Release.Name "-apexkv") -}}
{{- .Values.fullnameOverride | default $name -}}
{{- end -}}

{{/* The domain of the pods' names. It resolves in all namespaces, because clients are redirected there. */}}
{{- define "apexkv.domain" -}}
{{ include "apexkv.name" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end -}}

{{/* The ids of all nodes. */}}
{{- define "apexkv.peers" -}}
{{- range $ordinal := until (int .Values.replicas) -}}
{{ if $ordinal }},{{ end }}{{ include "apexkv.name" $ }}-{{ $ordinal }}.{{ include "apexkv.domain" $ }}:8001
{{- end -}}
{{- end -}}

{{- define "apexkv.endpoints" -}}
{{ include "apexkv.peers" . | replace ":8001" ":9001" }}
{{- end -}}

{{- define "apexkv.scheme" -}}
{{ eq .Values.tls.source "none" | ternary "http" "https" }}
{{- end -}}

{{- define "apexkv.secret" -}}
{{ .Values.existingSecret | default (include "apexkv.name" .) }}
{{- end -}}

{{/* Empty if the user provides that Secret. */}}
{{- define "apexkv.generatesSecret" -}}
{{- if and .Values.generateSecrets (not .Values.existingSecret) }}true{{ end -}}
{{- end -}}

{{- define "apexkv.signsCertificates" -}}
{{- if eq .Values.tls.source "secret" }}{{ include "apexkv.generatesSecret" . }}{{ end -}}
{{- end -}}

{{- define "apexkv.clusterDomain" -}}
{{ .Values.tls.certManager.clusterDomain | default .Values.tls.clusterDomain }}
{{- end -}}

{{/* The hosts that clients connect to, separated by spaces. */}}
{{- define "apexkv.clientHosts" -}}
{{- $host := include "apexkv.name" . -}}
{{- $hosts := list $host -}}
{{- range list .Release.Namespace "svc" (include "apexkv.clusterDomain" .) -}}
  {{- $host = print $host "." . -}}
  {{- $hosts = append $hosts $host -}}
{{- end -}}
{{ concat $hosts (.Values.tls.extraHosts | default list) | join " " }}
{{- end -}}

{{/* The users that the chart maintains, as a JSON object in the form of the value `users`. */}}
{{- define "apexkv.users" -}}
{{- $users := dict -}}
{{- range $user, $options := pick .Values "archiver" "monitor" -}}
  {{- if and $.Values.generateSecrets $options.enabled (not $options.existingSecret) -}}
    {{- $_ := set $users $user (dict "backup" (eq $user "archiver")) -}}
  {{- end -}}
{{- end -}}
{{- range $user, $options := .Values.users -}}
  {{- if kindIs "map" $options -}}
    {{- $_ := set $users $user (merge (get $users $user | default dict) $options) -}}
  {{- end -}}
{{- end -}}
{{ toJson $users }}
{{- end -}}

{{/* The names of the users whose Secret the chart creates, as a JSON array. */}}
{{- define "apexkv.generatedUsers" -}}
{{- $names := list -}}
{{- range $user, $options := include "apexkv.users" . | fromJson -}}
  {{- if not $options.existingSecret }}{{ $names = append $names $user }}{{ end -}}
{{- end -}}
{{ toJson $names }}
{{- end -}}

{{/* Takes a name and a count. Gives NAME-0, NAME-1 and so on, as a JSON array. */}}
{{- define "apexkv.numbered" -}}
{{- $names := list -}}
{{- range until (int (last .)) -}}
  {{- $names = append $names (printf "%s-%d" (first $) .) -}}
{{- end -}}
{{ toJson $names }}
{{- end -}}

{{/* The variables of a client in a pod of its own, with ca.pem in /etc/apexkv. */}}
{{- define "apexkv.clientEnv" -}}
- {name: APEXKV_ENDPOINTS, value: {{ include "apexkv.endpoints" . | quote }}}
{{- if eq .Values.tls.source "none" }}
- {name: APEXKV_INSECURE, value: "true"}
{{- else }}
- {name: APEXKV_TLS_DIR, value: /etc/apexkv}
{{- end }}
{{- end -}}

{{/* The Secret and the key with the CA's certificate. Empty without TLS. */}}
{{- define "apexkv.ca" -}}
{{- if eq .Values.tls.source "secret" -}}
{name: {{ include "apexkv.secret" . }}, key: ca.pem}
{{- else if eq .Values.tls.source "cert-manager" -}}
{name: {{ include "apexkv.name" . }}-0-tls, key: ca.crt}
{{- end -}}
{{- end -}}

{{/* Takes the root context and a component. */}}
{{- define "apexkv.selector" -}}
app.kubernetes.io/name: apexkv
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{/* Takes the same. It has no version, so that a new chart restarts only the pods that it changes. */}}
{{- define "apexkv.podLabels" -}}
{{ merge (include "apexkv.selector" . | fromYaml) (first .).Values.podLabels | toYaml }}
{{- end -}}

{{/* The namespace and the labels of every object. More labels may follow. */}}
{{- define "apexkv.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  app.kubernetes.io/name: apexkv
  app.kubernetes.io/instance: {{ .Release.Name | quote }}
  app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
  helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- define "apexkv.podSpec" -}}
# The variables of a Service named apexkv would look like settings.
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- range $field, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "apexkv.image" -}}
{{- $repository := required "set image.repository to an image built from src/deploy/Dockerfile" .Values.image.repository -}}
image: "{{ $repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end -}}

{{/* Takes a `persistence` value. */}}
{{- define "apexkv.claim" -}}
accessModes: [ReadWriteOnce]
resources:
  requests: {storage: {{ .size }}}
{{- with .storageClass }}
storageClassName: {{ quote . }}
{{- end }}
{{- end -}}
