{{- if .Values.rollout.enabled }}
{{- $name := include "apexkv.name" . }}
{{- $pods := include "apexkv.numbered" (list $name .Values.replicas) }}
{{- /*
Argo CD and `helm --wait` start a hook only when all pods are ready, so an ordinary Job repairs pods that crash.
The same Job as a hook makes `helm upgrade` end when the rollout does.
*/}}
{{- range $isHook := list false true }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- if $isHook }}
  name: {{ $name }}-rollout
  annotations:
    helm.sh/hook: post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    # A sync that waits to start this hook would hold up the sync that corrects wrong values.
    argocd.argoproj.io/hook: Skip
  {{- else }}
  name: {{ include "apexkv.jobName" (list $ "rollout") }}
  {{- end }}
  {{- include "apexkv.metadata" $ | nindent 2 }}
spec:
  activeDeadlineSeconds: {{ int $.Values.rollout.deadlineSeconds }}
  {{- if $isHook }}
  ttlSecondsAfterFinished: 86400
  {{- end }}
  {{- include "apexkv.jobSpec" (dict "root" $ "component" "rollout") | nindent 2 }}
      containers:
        - name: rollout
          {{- include "apexkv.script" (list $ "rollout") | nindent 10 }}
            - {name: REPLICAS, value: {{ quote $.Values.replicas }}}
            - {name: SCHEME, value: {{ include "apexkv.scheme" $ }}}
{{- end }}
---
{{ include "apexkv.account" (dict "root" . "component" "rollout") }}
rules:
  - {verbs: [get], apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}]}
  - {verbs: [get], apiGroups: [""], resources: [pods], resourceNames: {{ $pods }}}
  - {verbs: [create], apiGroups: [""], resources: [pods/eviction], resourceNames: {{ $pods }}}
{{- end }}
