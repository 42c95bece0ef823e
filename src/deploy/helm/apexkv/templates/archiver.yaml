{{- if .Values.archiver.enabled -}}
{{- $name := print (include "apexkv.name" .) "-archiver" -}}
{{- $login := .Values.archiver.existingSecret | default $name -}}
{{- $ca := include "apexkv.ca" . | fromYaml -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  {{- include "apexkv.metadata" . | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec: {{- include "apexkv.claim" .Values.archiver.persistence | nindent 2 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  {{- include "apexkv.metadata" . | nindent 2 }}
spec:
  # A directory takes one archiver at a time.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- include "apexkv.selector" (list . "archiver") | nindent 6 }}
  template:
    metadata:
      labels: {{- include "apexkv.podLabels" (list . "archiver") | nindent 8 }}
    spec:
      {{- include "apexkv.podSpec" . | nindent 6 }}
      automountServiceAccountToken: false
      {{- with .Values.archiver.initContainers }}
      initContainers: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: archiver
          {{- include "apexkv.image" . | nindent 10 }}
          command: [/usr/local/bin/apexkv-client, backup, --follow, /archive, --retain, {{ .Values.archiver.retain }}]
          env:
            {{- include "apexkv.clientEnv" . | nindent 12 }}
            - name: APEXKV_USER
              valueFrom: {secretKeyRef: {name: {{ $login }}, key: username}}
            - {name: APEXKV_SECRET_FILE, value: /etc/apexkv/password}
            # For `apexkv export` in this pod.
            - {name: TMPDIR, value: /archive}
            {{- with .Values.archiver.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          resources: {{ toJson .Values.archiver.resources }}
          securityContext: {{ toJson .Values.securityContext }}
          volumeMounts:
            - {name: archive, mountPath: /archive}
            - {name: secrets, mountPath: /etc/apexkv, readOnly: true}
            {{- with .Values.archiver.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with .Values.archiver.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        {{- with .Values.archiver.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        - name: archive
          persistentVolumeClaim: {claimName: {{ $name }}}
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: {{ $login }}, items: [{key: password, path: password}]}
              {{- with $ca }}
              - secret: {name: {{ .name }}, items: [{key: {{ .key }}, path: ca.pem}]}
              {{- end }}
{{- end }}
