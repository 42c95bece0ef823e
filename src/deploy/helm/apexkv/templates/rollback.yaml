{{- if and .Values.rollout.enabled (include "apexkv.isPlainInstall" .) -}}
{{- $name := include "apexkv.name" . -}}
{{- /*
The revision of a plain install has no ordinary rollout Job, so this hook starts one in a rollback to that revision.
The post-rollback hook is too late for pods that crash: with --wait-for-jobs, it follows ready.yaml, which needs a majority.
*/ -}}
{{- $rollout := include "apexkv.rolloutJob" (dict "root" . "startsEarly" true) | fromYaml -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-rollback
  {{- include "apexkv.metadata" . | nindent 2 }}
  annotations:
    helm.sh/hook: pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    argocd.argoproj.io/hook: Skip
spec:
  activeDeadlineSeconds: {{ int .Values.rollout.deadlineSeconds }}
  ttlSecondsAfterFinished: 86400
  {{- include "apexkv.jobSpec" (dict "root" . "component" "rollback") | nindent 2 }}
      containers:
        - name: rollback
          {{- include "apexkv.script" (list . "rollback") | nindent 10 }}
            - {name: ROLLOUT_JOB, value: {{ toJson $rollout | quote }}}
---
{{- /* Kubernetes cannot limit `create` to a name, so this account is deleted after the Job. */}}
{{- $hook := dict "helm.sh/hook" "pre-rollback" "helm.sh/hook-weight" "-1" "argocd.argoproj.io/hook" "Skip"
    "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed" }}
{{ include "apexkv.account" (dict "root" . "component" "rollback" "annotations" $hook) }}
rules:
  - {verbs: [create], apiGroups: [batch], resources: [jobs]}
{{- end }}
