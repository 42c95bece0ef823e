{{/* The objects that restore.sh creates. */}}

{{/* The claim of pod 0, as the StatefulSet would create it. */}}
{{- define "apexkv.restoreClaim" -}}
metadata:
  name: data-{{ include "apexkv.name" . }}-0
  labels: {{- include "apexkv.selector" (list . "node") | nindent 4 }}
  annotations: {apexkv/restoring: "true"}
spec: {{- include "apexkv.claim" .Values.persistence | nindent 2 }}
{{- end -}}

{{/* The pod restores beside the data directory and renames the result, so it never deletes data that a node has used. */}}
{{- define "apexkv.restorePod" -}}
{{- $name := include "apexkv.name" . -}}
{{- $restore := .Values.restore -}}
metadata:
  name: {{ $name }}-restore
  labels: {{- include "apexkv.podLabels" (list . "restore") | nindent 4 }}
  annotations: {{ .Values.rollout.podAnnotations | default dict | toJson }}
spec:
  {{- include "apexkv.podSpec" . | nindent 2 }}
  automountServiceAccountToken: false
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  # The volume may be bound to the machine of its first pod.
  affinity:
    nodeAffinity: {{ toJson .Values.nodeAffinity }}
  initContainers:
    - name: prepare
      image: {{ quote .Values.rollout.image }}
      {{- include "apexkv.jobContainer" . | nindent 6 }}
      command:
        - sh
        - -ec
        - |
          if [ -e /volume/data ]; then
              echo "The claim data-{{ $name }}-0 has a data directory. Delete the claim to restore again."
              echo "To keep its data instead, run: kubectl annotate pvc data-{{ $name }}-0 apexkv/restoring-"
              exit 1
          fi
          rm -rf /volume/restoring
      volumeMounts: [{name: data, mountPath: /volume}]
    - name: restore
      {{- include "apexkv.image" . | nindent 6 }}
      command:
        - /usr/local/bin/apexkv
        - restore
        - {{ print "/backup/" ($restore.path | default "") | clean | quote }}
        - --id={{ $name }}-0.{{ include "apexkv.domain" . }}:8001
        - --data-dir=/volume/restoring
        - --now=now
        {{- with $restore.until }}
        - {{ print "--until=" (kindIs "string" . | ternary . (int64 .)) | quote }}
        {{- end }}
        {{- if $restore.pauseTtls }}
        - --pause-ttls
        {{- end }}
      resources: {{ toJson .Values.resources }}
      securityContext: {{ toJson .Values.securityContext }}
      volumeMounts:
        - {name: data, mountPath: /volume}
        - {name: backup, mountPath: /backup, readOnly: true}
  containers:
    - name: finish
      image: {{ quote .Values.rollout.image }}
      {{- include "apexkv.jobContainer" . | nindent 6 }}
      command: [sh, -ec, "mv -T /volume/restoring /volume/data; sync /volume"]
      volumeMounts: [{name: data, mountPath: /volume}]
  volumes:
    - {name: data, persistentVolumeClaim: {claimName: data-{{ $name }}-0}}
    - {name: backup, persistentVolumeClaim: {claimName: {{ quote $restore.existingClaim }}, readOnly: true}}
{{- end -}}
