{{- if .Values.rollout.enabled }}
{{- $name := include "apexkv.name" . }}
{{- $pods := include "apexkv.numbered" (list $name .Values.replicas) }}
{{- /*
Argo CD and `helm --wait` start a hook only when all pods are ready, so an ordinary Job repairs pods that crash.
The same Job as a hook makes `helm upgrade` end when the rollout does.
*/}}
{{- if include "apexkv.isPlainInstall" . }}
{{- /*
An install has no pod to evict, but Argo CD renders each sync as an install, and needs the Job.
Helm takes this List for a hook that is not due. Argo CD and kubectl see only its item.
*/}}
apiVersion: v1
kind: List
metadata:
  name: {{ $name }}-rollout
  annotations:
    helm.sh/hook: post-upgrade
items:
  - {{- include "apexkv.rolloutJob" (dict "root" .) | nindent 4 }}
{{- else }}
{{ include "apexkv.rolloutJob" (dict "root" .) }}
{{- end }}
---
{{ include "apexkv.rolloutJob" (dict "root" . "isHook" true) }}
---
{{ include "apexkv.account" (dict "root" . "component" "rollout") }}
rules:
  - {verbs: [get], apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}]}
  - {verbs: [get], apiGroups: [""], resources: [pods], resourceNames: {{ $pods }}}
  - {verbs: [create], apiGroups: [""], resources: [pods/eviction], resourceNames: {{ $pods }}}
{{- end }}
