# A daily backup of the cluster of `apexkv deploy kubernetes`, to a volume of its own. Apply it in the same namespace, and try it:
#
#   kubectl create job --from=cronjob/apexkv-backup first-backup && kubectl logs -f --pod-running-timeout=5m job/first-backup
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: apexkv-backup
spec:
  # Choose a storageClassName whose volumes outlive the nodes' disks.
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      # Space for one backup more than --keep.
      storage: 100Gi
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: apexkv-backup
spec:
  schedule: "0 3 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      # A run that hangs must not keep the next one from starting. Raise this if a backup takes longer.
      activeDeadlineSeconds: 43200
      template:
        metadata:
          # Not `app: apexkv`, or the Service and the disruption budget would take this pod for a node.
          labels: {app: apexkv-backup}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            runAsGroup: 10001
            fsGroup: 10001
            # Otherwise each run would make the earlier backups accessible to the group.
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: backup
              # The image of the nodes.
              image: apexkv
              command: [/usr/local/bin/apexkv-client, backup, --keep, "7", /backup]
              env:
                - {name: APEXKV_ENDPOINTS, value: "apexkv-0.apexkv:9001,apexkv-1.apexkv:9001,apexkv-2.apexkv:9001"}
                - {name: APEXKV_TIMEOUT, value: 2m}
                - {name: APEXKV_TLS_DIR, value: /tls}
                - {name: APEXKV_USER, value: root}
                - {name: APEXKV_SECRET_FILE, value: /tls/root.secret}
              resources:
                requests: {cpu: 100m, memory: 128Mi}
                limits: {memory: 512Mi}
              securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
              volumeMounts:
                - {name: backup, mountPath: /backup}
                - {name: tls, mountPath: /tls, readOnly: true}
          volumes:
            - name: backup
              persistentVolumeClaim: {claimName: apexkv-backup}
            - name: tls
              secret:
                secretName: apexkv
                defaultMode: 0440
                # Without the nodes' keys.
                items:
                  - {key: ca.pem, path: ca.pem}
                  - {key: root.secret, path: root.secret}
