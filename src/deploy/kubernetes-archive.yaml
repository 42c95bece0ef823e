# A continuous backup of the cluster of `apexkv deploy kubernetes`, to a volume of its own. Create its user as root, and apply it
# in the same namespace:
#
#   apexkv-client user add archive --backup --secret-to archive.secret
#   kubectl create secret generic apexkv-archive --from-file=archive.secret
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: apexkv-archive
spec:
  # Choose a storageClassName whose volumes outlive the nodes' disks.
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 200Gi
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apexkv-archive
spec:
  # A directory takes one archiver at a time.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: apexkv-archive}
  template:
    metadata:
      labels: {app: apexkv-archive}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: archive
          # The image of the nodes.
          image: apexkv
          command: [/usr/local/bin/apexkv-client, backup, --follow, /archive, --retain, 7d]
          env:
            - {name: APEXKV_ENDPOINTS, value: "apexkv-0.apexkv:9001,apexkv-1.apexkv:9001,apexkv-2.apexkv:9001"}
            - {name: APEXKV_TLS_DIR, value: /tls}
            - {name: APEXKV_USER, value: archive}
            - {name: APEXKV_SECRET_FILE, value: /tls/archive.secret}
            # For `apexkv export` in this pod.
            - {name: TMPDIR, value: /archive}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 2Gi}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: archive, mountPath: /archive}
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - name: archive
          persistentVolumeClaim: {claimName: apexkv-archive}
        - name: tls
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: apexkv, items: [{key: ca.pem, path: ca.pem}]}
              - secret: {name: apexkv-archive}
