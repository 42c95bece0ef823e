{{- if and .Values.rollout.enabled (include "apexkv.isPlainInstall" .) -}}
{{- $name := include "apexkv.name" . -}}
{{- /*
Helm does not wait for a StatefulSet with the strategy OnDelete, and a plain install has no rollout Job.
With this Job, `--wait --wait-for-jobs` ends when the cluster answers at its Service.
*/ -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "apexkv.jobName" (list . "ready") }}
  {{- include "apexkv.metadata" . | nindent 2 }}
spec:
  activeDeadlineSeconds: {{ int .Values.rollout.deadlineSeconds }}
  {{- include "apexkv.jobSpec" (dict "root" . "component" "rollout") | nindent 2 }}
      automountServiceAccountToken: false
      containers:
        - name: ready
          {{- include "apexkv.image" . | nindent 10 }}
          {{- include "apexkv.jobContainer" . | nindent 10 }}
          command:
            - /usr/local/bin/apexkv-client
            - --endpoints={{ $name }}.{{ .Release.Namespace }}.svc:{{ .Values.service.port }}
            - --timeout={{ int .Values.rollout.deadlineSeconds }}s
            - member
            - list
          env:
            {{- include "apexkv.clientEnv" . | nindent 12 }}
            - {name: APEXKV_USER, value: root}
            - {name: APEXKV_SECRET_FILE, value: /etc/apexkv/root.secret}
          volumeMounts: [{name: secrets, mountPath: /etc/apexkv, readOnly: true}]
      volumes:
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: {{ include "apexkv.secret" . }}, items: [{key: root.secret, path: root.secret}]}
              {{- with include "apexkv.ca" . | fromYaml }}
              - secret: {name: {{ .name }}, items: [{key: {{ .key }}, path: ca.pem}]}
              {{- end }}
{{- end }}
