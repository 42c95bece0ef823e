{{- include "apexkv.validate" . -}}
{{- $name := include "apexkv.name" . -}}
{{- $selector := include "apexkv.selector" (list . "node") -}}
{{- $scheme := include "apexkv.scheme" . | upper -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "apexkv.metadata" . | nindent 2 }}
  annotations: {apexkv/checksum: {{ include "apexkv.checksum" . | quote }}}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # No pod is ready without a majority, so OrderedReady would never start the second one.
  podManagementPolicy: Parallel
  # RollingUpdate ignores the disruption budget, and deletes a pod even while another is down. See rollout.yaml.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- include "apexkv.podLabels" (list . "node") | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "apexkv.podSpec" . | nindent 6 }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds | default 30 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      affinity:
        nodeAffinity: {{ toJson .Values.nodeAffinity }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: {{- $selector | nindent 20 }}
        {{- with .Values.antiAffinityTopologyKey }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: {{ . }}
              labelSelector:
                matchLabels: {{- $selector | nindent 18 }}
        {{- end }}
      {{- with .Values.initContainers }}
      initContainers: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: apexkv
          {{- include "apexkv.image" . | nindent 10 }}
          command:
            - /usr/local/bin/apexkv
            {{- range $flag, $value := .Values.settings }}
            {{- if kindIs "string" $value }}
            - {{ printf "--%s=%s" $flag $value | quote }}
            {{- else if eq (toJson $value) "true" }}
            - --{{ $flag }}
            {{- else if not (has (toJson $value) (list "false" "null")) }}
            - --{{ $flag }}={{ int64 $value }}
            {{- end }}
            {{- end }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: APEXKV_ID, value: "$(POD).{{ include "apexkv.domain" . }}:8001"}
            - {name: APEXKV_PEERS, value: {{ include "apexkv.peers" . | quote }}}
            - {name: APEXKV_DATA_DIR, value: /var/lib/apexkv/data}
            - {name: APEXKV_LISTEN, value: "::"}
            # The Service leads to any node, and some libraries do not write to a replica.
            - {name: APEXKV_REDIS_ROLE, value: master}
            # After SIGTERM, the node serves until the Service has stopped sending it new connections.
            # Release 0.3.0 ignores these variables, but would refuse the flags.
            - {name: APEXKV_DRAIN_DELAY, value: 5s}
            {{- with .Values.redis.advertiseBalancer }}
            - {name: APEXKV_ADVERTISE_BALANCER, value: {{ quote . }}}
            {{- end }}
            {{- if eq .Values.redis.mode "cluster" }}
            - {name: APEXKV_REDIS_MODE, value: cluster}
            {{- end }}
            {{- if .Values.etcd.enabled }}
            - {name: APEXKV_LISTEN_ETCD, value: "[::]:2379"}
            {{- end }}
            {{- if eq .Values.tls.source "none" }}
            - {name: APEXKV_INSECURE, value: "true"}
            {{- else }}
            - {name: APEXKV_TLS_DIR, value: "/etc/apexkv/$(POD)"}
            - {name: APEXKV_JOIN, value: voter}
            {{- end }}
            - {name: APEXKV_ROOT_SECRET_FILE, value: /etc/apexkv/root.secret}
            - {name: APEXKV_FOUNDED_FILE, value: /etc/apexkv-founded/founded}
            # For `kubectl exec POD -- apexkv-client`. The names of new pods may not resolve yet.
            - {name: APEXKV_ENDPOINTS, value: "localhost:9001,{{ include "apexkv.endpoints" . }}"}
            - {name: APEXKV_USER, value: root}
            - {name: APEXKV_SECRET_FILE, value: /etc/apexkv/root.secret}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: peers, containerPort: 8001}
            - {name: clients, containerPort: 9001}
            - {name: admin, containerPort: 10001}
            {{- if .Values.etcd.enabled }}
            - {name: etcd, containerPort: 2379}
            {{- end }}
          startupProbe:
            httpGet: {path: /livez, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 6
          # Without failure-tolerance, or one dead node would make all pods unready.
          readinessProbe:
            httpGet: {path: /readyz, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
          resources: {{ toJson .Values.resources }}
          securityContext: {{ toJson .Values.securityContext }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/apexkv}
            # With the keys of all nodes: a subPath would not see a renewed certificate.
            - {name: secrets, mountPath: /etc/apexkv, readOnly: true}
            - {name: founded, mountPath: /etc/apexkv-founded, readOnly: true}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with .Values.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        - name: founded
          {{- if (.Values.restore).existingClaim }}
          # A file that always exists: whoever asks for a restore must not get an empty cluster instead.
          downwardAPI:
            items: [{path: founded, fieldRef: {apiVersion: v1, fieldPath: metadata.name}}]
          {{- else }}
          configMap: {name: {{ $name }}-founded, optional: true}
          {{- end }}
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: {{ include "apexkv.secret" . }}
                  items:
                    - {key: root.secret, path: root.secret}
              {{- range $ordinal := until (int .Values.replicas) }}
              {{- $pod := printf "%s-%d" $name $ordinal }}
              {{- if eq $.Values.tls.source "secret" }}
              - secret:
                  name: {{ include "apexkv.secret" $ }}
                  items:
                    - {key: ca.pem, path: {{ $pod }}/ca.pem}
                    - {key: {{ $ordinal }}.node.pem, path: {{ $pod }}/node.pem}
                    - {key: {{ $ordinal }}.node.key, path: {{ $pod }}/node.key}
              {{- else if eq $.Values.tls.source "cert-manager" }}
              - secret:
                  name: {{ $pod }}-tls
                  items:
                    - {key: ca.crt, path: {{ $pod }}/ca.pem}
                    - {key: tls.crt, path: {{ $pod }}/node.pem}
                    - {key: tls.key, path: {{ $pod }}/node.key}
              {{- end }}
              {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        # Fewer pods may be a minority of the members. This field is immutable, so the API server refuses
        # another number also in a rollback, which runs no setup Job.
        annotations: {apexkv/replicas: {{ quote .Values.replicas }}}
      spec: {{- include "apexkv.claim" .Values.persistence | nindent 8 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  {{- include "apexkv.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  # Otherwise nothing could replace pods that all crash. A drain may thus evict a node that is still catching up.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- $selector | nindent 6 }}
