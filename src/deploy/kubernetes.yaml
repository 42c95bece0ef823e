# Three nodes in Kubernetes, each with its own certificate, disk and name. Before the first `kubectl apply -f`, create the certificates (for
# the pods' names) and store them in a Secret:
#
#   namespace=default
#   apexkv certs nodes apexkv-0.apexkv:8001 apexkv-1.apexkv:8001 apexkv-2.apexkv:8001 --also apexkv-clients \
#     --also apexkv-clients.$namespace --also apexkv-clients.$namespace.svc --also apexkv-clients.$namespace.svc.cluster.local
#   kubectl create secret generic apexkv --from-file=certs/ca.pem --from-file=certs/root.secret \
#     $(for n in 0 1 2; do for f in node.pem node.key; do echo --from-file=$n.$f=certs/apexkv-$n.apexkv-8001/$f; done; done)
#
# When the pods are ready, record that the cluster exists. Nodes that have all lost their volumes then wait, and serve no empty store:
#
#   kubectl create configmap apexkv-founded --from-literal=founded=yes
#
# Clients in the namespace connect to apexkv-clients:6379, with certs/ca.pem and a user: see `apexkv-client user --help`. For the etcd
# API at https://apexkv-clients:2379, enable the line with APEXKV_LISTEN_ETCD. If your certificates lack that name, renew them.
#
# To renew the certificates, run this beside the same folder certs. The comparison stops in any other folder, whose CA would lock out all
# clients. The nodes load the new files within a few minutes, without a restart.
#
#   namespace=default
#   kubectl get secret apexkv -o 'jsonpath={.data.root\.secret}' | base64 -d | cmp - certs/root.secret &&
#   apexkv certs nodes apexkv-0.apexkv:8001 apexkv-1.apexkv:8001 apexkv-2.apexkv:8001 --also apexkv-clients \
#     --also apexkv-clients.$namespace --also apexkv-clients.$namespace.svc --also apexkv-clients.$namespace.svc.cluster.local &&
#   kubectl create secret generic apexkv --from-file=certs/ca.pem --from-file=certs/root.secret \
#     $(for n in 0 1 2; do for f in node.pem node.key; do echo --from-file=$n.$f=certs/apexkv-$n.apexkv-8001/$f; done; done) \
#     --dry-run=client -o yaml | kubectl apply -f -
#
# A change of the pod template, such as a new image, restarts nothing, and neither does `kubectl rollout restart`. Evict the pods in turn.
# The disruption budget keeps a ready pod until both other pods are ready, so the loop waits while a node is down:
#
#   namespace=default
#   for pod in apexkv-2 apexkv-1 apexkv-0; do
#     until echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "'$pod'"}}' |
#       kubectl create --raw /api/v1/namespaces/$namespace/pods/$pod/eviction -f -; do sleep 5; done
#   done
#
# `kubectl delete pod` ignores the budget: use it only for a pod that is not ready.
apiVersion: v1
kind: Service
metadata:
  name: apexkv
  labels: {app: apexkv}
spec:
  clusterIP: None
  # The nodes find each other by name before they are ready.
  publishNotReadyAddresses: true
  selector: {app: apexkv}
  ports:
    - {name: peers, port: 8001}
    - {name: clients, port: 9001}
    - {name: admin, port: 10001}
---
# The one address for applications. It leads to the ready pods.
apiVersion: v1
kind: Service
metadata:
  name: apexkv-clients
spec:
  selector: {app: apexkv}
  ports:
    - {name: clients, port: 6379, targetPort: clients}
    - {name: etcd, port: 2379}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: apexkv
spec:
  maxUnavailable: 1
  # Otherwise nothing could evict pods that all crash.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app: apexkv}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: apexkv
spec:
  serviceName: apexkv
  replicas: 3
  # The first start needs all nodes at the same time.
  podManagementPolicy: Parallel
  # RollingUpdate ignores the disruption budget, and with Parallel it deletes the last pod even while another one is down.
  # The null lets `kubectl apply` change a StatefulSet that has the default strategy.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  selector:
    matchLabels: {app: apexkv}
  template:
    metadata:
      labels: {app: apexkv}
    spec:
      automountServiceAccountToken: false
      # The variables of the Service apexkv-clients would look like settings.
      enableServiceLinks: false
      # A stop takes at most the drain delay, plus 5 s, plus the request timeout.
      terminationGracePeriodSeconds: 30
      securityContext: {runAsNonRoot: true, runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001, seccompProfile: {type: RuntimeDefault}}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: apexkv}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: {app: apexkv}
      containers:
        - name: apexkv
          # Build it with `apexkv deploy docker`, push it to your registry, and write its name with a tag here.
          image: apexkv
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: APEXKV_ID, value: "$(POD).apexkv:8001"}
            - {name: APEXKV_PEERS, value: "apexkv-0.apexkv:8001,apexkv-1.apexkv:8001,apexkv-2.apexkv:8001"}
            # Every address that the pod has, IPv4 and IPv6.
            - {name: APEXKV_LISTEN, value: "::"}
            #- {name: APEXKV_LISTEN_ETCD, value: "[::]:2379"}
            # The Service leads to any node, and some libraries do not write to a replica. Remove this if you add a Sentinel port.
            - {name: APEXKV_REDIS_ROLE, value: master}
            # After SIGTERM, the node serves until the Service has stopped sending it new connections.
            - {name: APEXKV_DRAIN_DELAY, value: 5s}
            # Before a stop, asks Redis clients to reconnect there. Enable it only if ALL of them connect to this address.
            #- {name: APEXKV_ADVERTISE_BALANCER, value: "apexkv-clients:6379"}
            - {name: APEXKV_TLS_DIR, value: "/tls/$(POD)"}
            - {name: APEXKV_FOUNDED_FILE, value: /etc/apexkv-founded/founded}
          ports:
            - {name: peers, containerPort: 8001}
            - {name: clients, containerPort: 9001}
            - {name: admin, containerPort: 10001}
          startupProbe: &live
            httpGet: {path: /livez, port: admin, scheme: HTTPS}
            periodSeconds: 5
            failureThreshold: 60
          livenessProbe:
            <<: *live
            failureThreshold: 6
          # Without failure-tolerance, or one dead node would make all pods unready. The budget counts the ready ones.
          readinessProbe:
            httpGet: {path: /readyz, port: admin, scheme: HTTPS}
            periodSeconds: 2
          resources:
            requests: {cpu: "1", memory: 1Gi}
            limits: {memory: 2Gi}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/apexkv}
            # The whole volume, with the keys of all three nodes: a mounted subdirectory would become empty when the Secret changes.
            - {name: tls, mountPath: /tls, readOnly: true}
            - {name: founded, mountPath: /etc/apexkv-founded, readOnly: true}
      volumes:
        - name: founded
          configMap: {name: apexkv-founded, optional: true}
        - name: tls
          secret:
            secretName: apexkv
            defaultMode: 0440
            items:
              - {key: ca.pem, path: apexkv-0/ca.pem}
              - {key: root.secret, path: apexkv-0/root.secret}
              - {key: 0.node.pem, path: apexkv-0/node.pem}
              - {key: 0.node.key, path: apexkv-0/node.key}
              - {key: ca.pem, path: apexkv-1/ca.pem}
              - {key: root.secret, path: apexkv-1/root.secret}
              - {key: 1.node.pem, path: apexkv-1/node.pem}
              - {key: 1.node.key, path: apexkv-1/node.key}
              - {key: ca.pem, path: apexkv-2/ca.pem}
              - {key: root.secret, path: apexkv-2/root.secret}
              - {key: 2.node.pem, path: apexkv-2/node.pem}
              - {key: 2.node.key, path: apexkv-2/node.key}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 20Gi
