{{- if .Values.archiver.enabled -}}
{{- $name := print (include "apexkv.name" .) "-archiver" -}}
{{- $login := .Values.archiver.existingSecret | default $name -}}
{{- $ca := include "apexkv.ca" . | fromYaml -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}
  {{- include "apexkv.metadata" . | nindent 2 }}
  annotations: {helm.sh/resource-policy: keep}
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
      containers:
        - name: archiver
          {{- include "apexkv.image" . | nindent 10 }}
          command: [/usr/local/bin/apexkv-client, backup, --follow, /archive, --retain, {{ .Values.archiver.retain }}]
          env:
            - {name: APEXKV_ENDPOINTS, value: {{ include "apexkv.endpoints" . | quote }}}
            {{- if $ca }}
            - {name: APEXKV_TLS_DIR, value: /etc/apexkv}
            {{- else }}
            - {name: APEXKV_INSECURE, value: "true"}
            {{- end }}
            - name: APEXKV_USER
              valueFrom: {secretKeyRef: {name: {{ $login }}, key: username}}
            - {name: APEXKV_SECRET_FILE, value: /etc/apexkv/password}
            # For `apexkv export` in this pod.
            - {name: TMPDIR, value: /archive}
          resources: {{ toJson .Values.archiver.resources }}
          securityContext: {{ toJson .Values.securityContext }}
          volumeMounts:
            - {name: archive, mountPath: /archive}
            - {name: secrets, mountPath: /etc/apexkv, readOnly: true}
      volumes:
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
