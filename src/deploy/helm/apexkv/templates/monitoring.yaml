{{- $name := include "apexkv.name" . }}
{{- if .Values.monitor.enabled }}
{{- $login := .Values.monitor.existingSecret | default (print $name "-monitor") }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  {{- include "apexkv.metadata" . | nindent 2 }}
    {{- with .Values.monitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels: {{- include "apexkv.selector" (list . "node") | nindent 6 }}
  podMetricsEndpoints:
    - port: admin
      interval: {{ .Values.monitor.interval }}
      scheme: {{ include "apexkv.scheme" . }}
      {{- with include "apexkv.ca" . }}
      tlsConfig:
        ca: {secret: {{ . }}}
        # Prometheus connects to the pod's address, which no certificate has.
        serverName: {{ $name }}.{{ $.Release.Namespace }}.svc
      {{- end }}
      basicAuth:
        username: {name: {{ $login }}, key: username}
        password: {name: {{ $login }}, key: password}
      # The labels that the alerts and the dashboard expect.
      relabelings:
        - {action: replace, targetLabel: job, replacement: apexkv}
        - {action: replace, targetLabel: cluster, replacement: {{ .Release.Namespace }}/{{ $name }}}
        - {action: replace, targetLabel: instance, sourceLabels: [namespace, pod], separator: /}
{{- end }}
{{- if .Values.alerts.enabled }}
{{- $rules := .Files.Get "files/alerts.yaml" | fromYaml }}
{{- /* This alert has no series to take its namespace from, and the targets of another release must not silence it. */}}
{{- range $rules.groups }}
  {{- range .rules }}
    {{- if eq (.alert | default "") "ApexKVNoTargets" }}
      {{- $_ := set .labels "namespace" $.Release.Namespace }}
      {{- if $.Values.monitor.enabled }}
        {{- $_ := set . "expr" (printf "absent(apexkv:up{namespace=%q, cluster=\"%s/%s\"})" $.Release.Namespace $.Release.Namespace $name) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  {{- include "apexkv.metadata" . | nindent 2 }}
    {{- with .Values.alerts.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups: {{- required "files/alerts.yaml must link to src/deploy/alerts.yaml" $rules.groups | toYaml | nindent 4 }}
    {{- $proxyRules := .Files.Get "files/proxy-alerts.yaml" | fromYaml }}
    {{- required "files/proxy-alerts.yaml must link to src/deploy/proxy-alerts.yaml" $proxyRules.groups | toYaml | nindent 4 }}
{{- end }}
