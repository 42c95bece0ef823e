{{- if eq .Values.tls.source "cert-manager" }}
{{- $name := include "apexkv.name" . }}
{{- $options := .Values.tls.certManager }}
{{- /* localhost is for `kubectl port-forward`. The policy of another issuer may forbid its addresses. */}}
{{- $names := prepend ($options.extraDnsNames | default list) "localhost" }}
{{- $addresses := empty $options.issuerRef | ternary (list "127.0.0.1" "::1") list }}
{{- range include "apexkv.clientHosts" . | splitList " " }}
  {{- if regexMatch "^[0-9.]+$|:" . }}
    {{- $addresses = append $addresses . }}
  {{- else }}
    {{- $names = append $names . }}
  {{- end }}
{{- end }}
{{- range $ordinal := until (int .Values.replicas) }}
{{- $host := printf "%s-%d.%s" $name $ordinal (include "apexkv.domain" $) }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-{{ $ordinal }}
  {{- include "apexkv.metadata" $ | nindent 2 }}
spec:
  secretName: {{ $name }}-{{ $ordinal }}-tls
  issuerRef: {{ $options.issuerRef | default (dict "name" (print $name "-ca")) | toJson }}
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Always}
  usages: [digital signature, server auth, client auth]
  subject: {organizations: [ApexKV]}
  uris: ["apexkv://node/{{ $host }}:8001"]
  dnsNames:
    - {{ $host }}
    - {{ $host }}.{{ include "apexkv.clusterDomain" $ }}
    {{- toYaml $names | nindent 4 }}
  {{- with $addresses }}
  ipAddresses: {{ toJson . }}
  {{- end }}
{{- end }}
{{- if not $options.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-ca
  {{- include "apexkv.metadata" . | nindent 2 }}
spec:
  ca: {secretName: {{ $name }}-ca}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-ca
  {{- include "apexkv.metadata" . | nindent 2 }}
spec:
  secretName: {{ $name }}-ca
  issuerRef: {name: {{ $name }}-self-signed}
  isCA: true
  commonName: {{ $name }} CA
  duration: 87600h
  # With a new key, renewed nodes and the others would not trust each other.
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Never}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-self-signed
  {{- include "apexkv.metadata" . | nindent 2 }}
spec:
  selfSigned: {}
{{- end }}
{{- end }}
