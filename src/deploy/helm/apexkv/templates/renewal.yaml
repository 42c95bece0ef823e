{{- if include "apexkv.signsCertificates" . -}}
{{- $name := include "apexkv.name" . -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- /* The name of a CronJob has at most 52 characters. */}}
  name: {{ gt (len $name) 44 | ternary (print (trunc 36 $name) (sha256sum $name | trunc 8)) $name }}-renewal
  {{- include "apexkv.metadata" . | nindent 2 }}
spec:
  # The certificates last a year.
  schedule: "17 4 1 * *"
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      activeDeadlineSeconds: 3600
      {{- include "apexkv.jobSpec" (dict "root" . "component" "renewal") | nindent 6 }}
          initContainers:
            - name: fetch
              {{- include "apexkv.script" (list . "renewal") | nindent 14 }}
                - {name: STEP, value: fetch}
              volumeMounts: [{name: certs, mountPath: /certs}]
            - name: sign
              {{- include "apexkv.signer" . | nindent 14 }}
          containers:
            - name: store
              {{- include "apexkv.script" (list . "renewal") | nindent 14 }}
                - {name: STEP, value: store}
              volumeMounts: [{name: certs, mountPath: /certs}]
          volumes: [{name: certs, emptyDir: {medium: Memory}}]
---
{{ include "apexkv.account" (dict "root" . "component" "renewal") }}
rules:
  - {verbs: [get, patch], apiGroups: [""], resources: [secrets], resourceNames: [{{ $name }}]}
{{- end }}
