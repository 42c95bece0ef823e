{{/* The Job that evicts outdated pods. Takes root, and optionally isHook, or startsEarly for the Job that rollback.yaml creates. */}}
{{- define "apexkv.rolloutJob" -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- if .isHook }}
  name: {{ include "apexkv.name" .root }}-rollout
  annotations:
    helm.sh/hook: post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    # A sync that waits to start this hook would hold up the sync that corrects wrong values.
    argocd.argoproj.io/hook: Skip
  {{- else if .startsEarly }}
  generateName: {{ include "apexkv.name" .root }}-rollout-
  {{- else }}
  name: {{ include "apexkv.jobName" (list .root "rollout") }}
  {{- end }}
  {{- include "apexkv.metadata" .root | nindent 2 }}
spec:
  activeDeadlineSeconds: {{ int .root.Values.rollout.deadlineSeconds }}
  {{- if .isHook }}
  ttlSecondsAfterFinished: 86400
  {{- else if .startsEarly }}
  # Helm does not know this Job, and would never delete it.
  ttlSecondsAfterFinished: 0
  {{- end }}
  {{- include "apexkv.jobSpec" (dict "root" .root "component" "rollout") | nindent 2 }}
      containers:
        - name: rollout
          {{- include "apexkv.script" (list .root "rollout") | nindent 10 }}
            - {name: REPLICAS, value: {{ quote .root.Values.replicas }}}
            - {name: SCHEME, value: {{ include "apexkv.scheme" .root }}}
            {{- if .startsEarly }}
            - {name: CHECKSUM, value: {{ include "apexkv.checksum" .root | quote }}}
            {{- end }}
{{- end -}}
