{{- $name := include "apexkv.name" . -}}
{{- $generatesSecret := include "apexkv.generatesSecret" . -}}
{{- $users := include "apexkv.generatedUsers" . | fromJsonArray -}}
{{- $source := (.Values.restore).existingClaim | default "" -}}
{{- $issuer := "" -}}
{{- if eq .Values.tls.source "cert-manager" -}}
  {{- $issuer = .Values.tls.certManager.issuerRef.name | default (print $name "-ca") -}}
{{- end -}}
{{- /* Argo CD runs a pre-upgrade hook before each sync. */ -}}
{{- $events := include "apexkv.isPlainInstall" . | empty | ternary "pre-install,pre-upgrade" "pre-upgrade" -}}
{{- if or .Values.rollout.enabled .Values.generateSecrets $users $source -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-setup
  {{- include "apexkv.metadata" . | nindent 2 }}
  annotations:
    helm.sh/hook: {{ $events }}
    # The log of a restore stays for a day.
    helm.sh/hook-delete-policy: before-hook-creation{{ if not $source }},hook-succeeded{{ end }}
    helm.sh/hook-output-log-policy: hook-failed{{ if $source }},hook-succeeded{{ end }}
spec:
  activeDeadlineSeconds: {{ int .Values.rollout.deadlineSeconds }}
  backoffLimit: 3
  ttlSecondsAfterFinished: 86400
  {{- include "apexkv.jobSpec" (dict "root" . "component" "setup") | nindent 2 }}
      containers:
        - name: setup
          {{- include "apexkv.script" (list . "guards" "secrets" "restore") | nindent 10 }}
            - {name: RELEASE, value: {{ quote .Release.Name }}}
            - {name: REPLICAS, value: {{ quote .Values.replicas }}}
            - {name: ISSUER, value: {{ quote $issuer }}}
            - {name: GENERATES_SECRET, value: {{ quote $generatesSecret }}}
            - {name: USERS, value: {{ join " " $users | quote }}}
            - {name: RESTORE_SOURCE, value: {{ quote $source }}}
            {{- if $source }}
            {{- $pod := include "apexkv.restorePod" . | fromYaml }}
            {{- $checksum := toJson $pod | sha256sum }}
            {{- $_ := set $pod.metadata.annotations "apexkv/checksum" $checksum }}
            - {name: RESTORE_CHECKSUM, value: {{ quote $checksum }}}
            - {name: RESTORE_POD, value: {{ toJson $pod | quote }}}
            - {name: RESTORE_CLAIM, value: {{ include "apexkv.restoreClaim" . | fromYaml | toJson | quote }}}
            {{- end }}
      {{- if include "apexkv.signsCertificates" . }}
          volumeMounts: [{name: certs, mountPath: /certs}]
      initContainers:
        - name: sign
          {{- include "apexkv.signer" . | nindent 10 }}
      volumes: [{name: certs, emptyDir: {medium: Memory}}]
      {{- end }}
---
{{- /* Kubernetes cannot limit `create` to a name, so this account is deleted after the Job. */}}
{{- $hook := dict "helm.sh/hook" $events "helm.sh/hook-weight" "-1"
    "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed" }}
{{ include "apexkv.account" (dict "root" . "component" "setup" "annotations" $hook) }}
rules:
  - {verbs: [get], apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}]}
  - {verbs: [get, list], apiGroups: [""], resources: [persistentvolumeclaims]}
  {{- if $issuer }}
  - {verbs: [get], apiGroups: [cert-manager.io], resources: [certificates], resourceNames: [{{ $name }}-0]}
  {{- end }}
  {{- if or $generatesSecret $users }}
  - {verbs: [create], apiGroups: [""], resources: [secrets]}
  {{- end }}
  {{- if $generatesSecret }}
  - {verbs: [get], apiGroups: [""], resources: [secrets], resourceNames: [{{ $name }}]}
  {{- end }}
  {{- range $users }}
  - {verbs: [get], apiGroups: [""], resources: [secrets], resourceNames: [{{ $name }}-{{ . }}]}
  {{- end }}
  {{- if $source }}
  - {verbs: [create], apiGroups: [""], resources: [persistentvolumeclaims, pods]}
  - {verbs: [patch], apiGroups: [""], resources: [persistentvolumeclaims], resourceNames: [data-{{ $name }}-0]}
  - {verbs: [get, delete], apiGroups: [""], resources: [pods], resourceNames: [{{ $name }}-restore]}
  - {verbs: [get], apiGroups: [""], resources: [pods/log], resourceNames: [{{ $name }}-restore]}
  - {verbs: [get, patch], apiGroups: [""], resources: [configmaps], resourceNames: [{{ $name }}-founded]}
  {{- end }}
{{- end }}
