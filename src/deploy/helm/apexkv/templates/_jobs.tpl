{{/* The Jobs decide whatever depends on the cluster's state, because Argo CD renders the chart without a cluster. */}}

{{/* Empty unless this is an install whose values ask for no Job. Such an install must not need rollout.image. */}}
{{- define "apexkv.isPlainInstall" -}}
{{- $asksForJobs := or .Values.generateSecrets (include "apexkv.users" . | fromJson) (.Values.restore).existingClaim -}}
{{- if and .Release.IsInstall (not $asksForJobs) }}true{{ end -}}
{{- end -}}

{{/* It changes with the values and the chart, and under Helm with each upgrade. */}}
{{- define "apexkv.checksum" -}}
{{- list .Values .Chart.Version .Chart.AppVersion (.Files.Glob "files/*.sh").AsConfig .Release.Name .Release.Revision
    | toJson | sha256sum | trunc 8 -}}
{{- end -}}

{{/* Takes the root context and a component. A Job runs once, so each change needs a Job with a new name. */}}
{{- define "apexkv.jobName" -}}
{{ include "apexkv.name" (first .) | trunc 45 }}-{{ last . }}-{{ include "apexkv.checksum" (first .) }}
{{- end -}}

{{/* A Job's spec, up to its containers. Takes root, component, and optionally annotations of the pod. */}}
{{- define "apexkv.jobSpec" -}}
# The exit code of `refuse` in api.sh. A drained machine does not count as a failure.
podFailurePolicy:
  rules:
    - {action: FailJob, onExitCodes: {operator: In, values: [64]}}
    - {action: Ignore, onPodConditions: [{type: DisruptionTarget, status: "True"}]}
template:
  metadata:
    labels: {{- include "apexkv.podLabels" (list .root .component) | nindent 6 }}
    {{- with merge dict (.annotations | default dict) (.root.Values.rollout.podAnnotations | default dict) }}
    annotations: {{ toJson . }}
    {{- end }}
  spec:
    {{- include "apexkv.podSpec" .root | nindent 4 }}
    serviceAccountName: {{ include "apexkv.name" .root }}-{{ .component }}
    restartPolicy: Never
{{- end -}}

{{- define "apexkv.jobContainer" -}}
resources: {{ toJson .Values.rollout.resources }}
securityContext: {{ toJson .Values.securityContext }}
{{- end -}}

{{/* A container that runs scripts of files/. Takes the root context and their names. More variables may follow. */}}
{{- define "apexkv.script" -}}
{{- $root := first . -}}
image: {{ quote $root.Values.rollout.image }}
{{ include "apexkv.jobContainer" $root }}
command:
  - sh
  - -c
  - |
    {{- range prepend (rest .) "api" }}
    {{- $root.Files.Get (printf "files/%s.sh" .) | trim | nindent 4 }}
    {{- end }}
env:
  - {name: NAME, value: {{ include "apexkv.name" $root | quote }}}
  - {name: NAMESPACE, value: {{ quote $root.Release.Namespace }}}
{{- end -}}

{{/* A container that writes certificates for seven nodes to the volume certs, so that growing needs no new ones. */}}
{{- define "apexkv.signer" -}}
{{ include "apexkv.image" . }}
{{ include "apexkv.jobContainer" . }}
command:
  - /usr/local/bin/apexkv
  - certs
  - nodes
  - --dir=/certs
  {{- range include "apexkv.clientHosts" . | splitList " " }}
  - {{ print "--also=" . | quote }}
  {{- end }}
  {{- range include "apexkv.numbered" (list (include "apexkv.name" .) 7) | fromJsonArray }}
  - {{ . }}.{{ include "apexkv.domain" $ }}:8001
  {{- end }}
volumeMounts: [{name: certs, mountPath: /certs}]
{{- end -}}

{{/* A Job's own account, up to the rules of its Role. Takes root, component, and optionally annotations. */}}
{{- define "apexkv.account" -}}
{{- $name := print (include "apexkv.name" .root) "-" .component -}}
{{- $metadata := merge (dict "name" $name) (pick . "annotations") (include "apexkv.metadata" .root | fromYaml) -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{- toYaml $metadata | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- toYaml $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .root.Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- toYaml $metadata | nindent 2 }}
{{- end -}}
