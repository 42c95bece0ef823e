{{- $users := include "apexkv.users" . | fromJson -}}
{{- if $users -}}
{{- $name := include "apexkv.name" . -}}
{{- $ca := include "apexkv.ca" . | fromYaml -}}
{{- $generated := include "apexkv.generatedUsers" . | fromJsonArray -}}
{{- $userNames := keys $users | sortAlpha -}}
{{- $annotations := dict -}}
{{- range $index, $user := $userNames -}}
  {{- $options := get $users $user -}}
  {{- $lines := $options.grants | default list -}}
  {{- if hasKey $options "database" -}}
    {{- $lines = prepend ($lines | default (list "read-write:")) (printf "database:%d" (int $options.database)) -}}
  {{- end -}}
  {{- range list "admin" "backup" -}}
    {{- if get $options . }}{{ $lines = append $lines . }}{{ end -}}
  {{- end -}}
  {{- $_ := set $annotations (printf "apexkv/grants-%d" $index) (print (join "\n" $lines) "\n") -}}
{{- end -}}
{{- /* It is no hook, because `helm --wait` would first wait for the archiver, which waits for its user. */ -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "apexkv.jobName" (list . "users") }}
  {{- include "apexkv.metadata" . | nindent 2 }}
    app.kubernetes.io/component: users
spec:
  activeDeadlineSeconds: {{ int .Values.rollout.deadlineSeconds }}
  {{- include "apexkv.jobSpec" (dict "root" . "component" "users" "annotations" $annotations) | nindent 2 }}
      initContainers:
        - name: wait
          {{- include "apexkv.script" (list . "users") | nindent 10 }}
            - {name: CHECKSUM, value: {{ include "apexkv.checksum" . | quote }}}
            - {name: USERS, value: {{ join " " $generated | quote }}}
          volumeMounts: [{name: secrets, mountPath: /etc/apexkv, readOnly: true}]
      containers:
        - name: apply
          {{- include "apexkv.image" . | nindent 10 }}
          {{- include "apexkv.jobContainer" . | nindent 10 }}
          command: [/usr/local/bin/apexkv-client, user, apply, /etc/apexkv/users]
          env:
            {{- include "apexkv.clientEnv" . | nindent 12 }}
            # The cluster's DNS may keep an old answer for half a minute.
            - {name: APEXKV_TIMEOUT, value: 1m}
            - {name: APEXKV_USER, value: root}
            - {name: APEXKV_SECRET_FILE, value: /etc/apexkv/root.secret}
          volumeMounts: [{name: secrets, mountPath: /etc/apexkv, readOnly: true}]
      volumes:
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: {{ include "apexkv.secret" . }}, items: [{key: root.secret, path: root.secret}]}
              {{- with $ca }}
              - secret: {name: {{ .name }}, items: [{key: {{ .key }}, path: ca.pem}]}
              {{- end }}
              {{- range $index, $user := $userNames }}
              - secret:
                  name: {{ (get $users $user).existingSecret | default (print $name "-" $user) | quote }}
                  items: [{key: password, path: "users/{{ $user }}/password"}]
              - downwardAPI:
                  items:
                    - path: "users/{{ $user }}/grants"
                      fieldRef: {apiVersion: v1, fieldPath: "metadata.annotations['apexkv/grants-{{ $index }}']"}
              {{- end }}
---
{{ include "apexkv.account" (dict "root" . "component" "users") }}
rules:
  - {verbs: [get], apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}]}
  {{- if $ca }}
  {{- range $generated }}
  - {verbs: [patch], apiGroups: [""], resources: [secrets], resourceNames: [{{ $name }}-{{ . }}]}
  {{- end }}
  {{- end }}
{{- end }}
