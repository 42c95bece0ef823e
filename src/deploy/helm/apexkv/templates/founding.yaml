{{- if .Values.generateSecrets -}}
{{- $name := include "apexkv.name" . -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "apexkv.jobName" (list . "founding") }}
  {{- include "apexkv.metadata" . | nindent 2 }}
spec:
  {{- include "apexkv.jobSpec" (dict "root" . "component" "founding") | nindent 2 }}
      containers:
        - name: founding
          {{- include "apexkv.script" (list . "founding") | nindent 10 }}
---
{{ include "apexkv.account" (dict "root" . "component" "founding") }}
rules:
  - {verbs: [get], apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}]}
  - {verbs: [get], apiGroups: [""], resources: [services], resourceNames: [{{ $name }}-nodes]}
  - {verbs: [create], apiGroups: [""], resources: [configmaps]}
{{- end }}
