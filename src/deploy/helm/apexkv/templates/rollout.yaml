{{- if .Values.rollout.enabled -}}
{{- $name := include "apexkv.name" . -}}
{{- $pods := list -}}
{{- range until (int .Values.replicas) -}}
  {{- $pods = append $pods (printf "%s-%d" $name .) -}}
{{- end -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-rollout
  {{- include "apexkv.metadata" . | nindent 2 }}
  annotations:
    helm.sh/hook: post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  activeDeadlineSeconds: {{ int .Values.rollout.deadlineSeconds }}
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels: {{- include "apexkv.podLabels" (list . "rollout") | nindent 8 }}
    spec:
      {{- include "apexkv.podSpec" . | nindent 6 }}
      serviceAccountName: {{ $name }}-rollout
      restartPolicy: Never
      containers:
        - name: rollout
          image: {{ quote .Values.rollout.image }}
          command:
            - sh
            - -c
            - | {{- .Files.Get "files/rollout.sh" | trim | nindent 14 }}
          env:
            - {name: NAME, value: {{ quote $name }}}
            - {name: NAMESPACE, value: {{ quote .Release.Namespace }}}
            - {name: REPLICAS, value: {{ quote .Values.replicas }}}
            - {name: SCHEME, value: {{ include "apexkv.scheme" . }}}
          resources: {{ toJson .Values.rollout.resources }}
          securityContext: {{ toJson .Values.securityContext }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-rollout
  {{- include "apexkv.metadata" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-rollout
  {{- include "apexkv.metadata" . | nindent 2 }}
rules:
  - {verbs: [get], apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}]}
  - {verbs: [get], apiGroups: [""], resources: [pods], resourceNames: {{ toJson $pods }}}
  - {verbs: [create], apiGroups: [""], resources: [pods/eviction], resourceNames: {{ toJson $pods }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-rollout
  {{- include "apexkv.metadata" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-rollout}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-rollout, namespace: {{ quote .Release.Namespace }}}
{{- end }}
