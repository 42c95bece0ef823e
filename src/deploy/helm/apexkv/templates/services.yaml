apiVersion: v1
kind: Service
metadata:
  name: {{ include "apexkv.name" . }}
  {{- include "apexkv.metadata" . | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "apexkv.selector" (list . "node") | nindent 4 }}
  ports:
    - {name: clients, port: {{ .Values.service.port }}, targetPort: clients}
    {{- if .Values.etcd.enabled }}
    - {name: etcd, port: 2379, targetPort: etcd}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "apexkv.name" . }}-nodes
  {{- include "apexkv.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  # The nodes find each other by name before they are ready.
  publishNotReadyAddresses: true
  selector: {{- include "apexkv.selector" (list . "node") | nindent 4 }}
  ports:
    - {name: peers, port: 8001}
    - {name: clients, port: 9001}
    - {name: admin, port: 10001}
    {{- if .Values.etcd.enabled }}
    - {name: etcd, port: 2379}
    {{- end }}
