#!/bin/bash
# Process 1 of isolate.sh: starts Kubernetes with one kubelet, and runs its arguments. The control plane's store is ApexKV.
set -euo pipefail
if [ $$ != 1 ]; then
    echo "this script changes mounts and the network: run it through isolate.sh" >&2
    exit 1
fi
caller=$PWD
here=$(realpath "$(dirname "$0")")
cd "${RIG:?}"
mkdir -p lib cni .kube etc/{upper,work}
NODE=10.244.0.1

start() {
    "$@" >"log/$1.log" 2>&1 &
}

retry() {
    local deadline=$((SECONDS + 180))
    until "$@" >log/retry.log 2>&1; do
        if [ "$SECONDS" -gt "$deadline" ]; then
            echo "$*: $(tail -n 1 log/retry.log)" >&2
            return 1
        fi
        sleep 1
    done
}

# The programs write to fixed paths, which must lead to the rig's folder and the rig's cgroups.
for folder in /run /dev/shm /var/cache; do
    mount -n -t tmpfs rig "$folder"
done
mount --bind lib /var/lib
mount --bind log /var/log
mount --bind tmp /var/tmp
mount -t overlay -o lowerdir=/etc,upperdir=etc/upper,workdir=etc/work rig /etc
umount -R /sys/fs/cgroup
mount -t sysfs -o ro rig /sys
mount -t tmpfs rig /sys/fs/cgroup
while IFS=: read -r _ kind _; do
    if [ -n "$kind" ]; then mount --mkdir -t cgroup -o "${kind/name=/none,name=}" rig "/sys/fs/cgroup/${kind#name=}"; fi
done </proc/self/cgroup

# The kubelet would change these settings for the whole machine. It gets plain files, and only the network's settings stay writable.
mount --bind /proc/sys/net /proc/sys/net
mount --rbind /proc/sys /proc/sys
mount -o remount,bind,ro /proc/sys
for setting in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops,keys/root_max{keys,bytes}}; do
    cat "/proc/sys/$setting" >"tmp/${setting##*/}"
    mount --bind "tmp/${setting##*/}" "/proc/sys/$setting"
done
mount --make-rshared /
ldconfig -X "$TOOLS"/debian/{,usr/}lib/*-linux-gnu

# One bridge, and no link to the machine's network.
hostname rig
rm -f /etc/resolv.conf
printf 'nameserver %s\nsearch cluster.local\noptions ndots:5\n' $NODE >/etc/resolv.conf
ip link set lo up
ip link add pods address 02:00:00:00:00:01 up type bridge
ip address add $NODE/16 dev pods
ip route add 10.96.0.0/24 dev pods
sysctl -q net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
cat >cni/pods.conf <<END
{"cniVersion": "0.4.0", "name": "pods", "type": "bridge", "bridge": "pods", "hairpinMode": true,
 "ipam": {"type": "host-local", "subnet": "10.244.0.0/16", "routes": [{"dst": "10.96.0.0/24"}]}}
END

openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=rig -keyout key.pem -out cert.pem \
    -addext subjectAltName=IP:$NODE,IP:10.96.0.1,DNS:kubernetes.default.svc 2>log/openssl.log
token=$(openssl rand -hex 16)
echo "$token,admin,1,system:masters" >tokens
cat >.kube/config <<END
apiVersion: v1
kind: Config
current-context: rig
contexts: [{name: rig, context: {cluster: rig, user: admin}}]
clusters: [{name: rig, cluster: {server: "https://$NODE:6443", certificate-authority: $RIG/cert.pem}}]
users: [{name: admin, user: {token: "$token"}}]
END
cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/shell:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = "$TOOLS/debian/usr/lib/cni", conf_dir = "$RIG/cni"}
END
cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [$NODE]
clusterDomain: cluster.local
resolvConf: ""
volumePluginDir: $RIG/tmp/plugins
failSwapOn: false
makeIPTablesUtilChains: false
oomScoreAdj: 0
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi}
END
# Answers last 30 s, also negative ones, as kubeadm sets it.
printf '.:53 {\n kubernetes cluster.local {\n kubeconfig %s rig\n ttl 30\n }\n cache 30\n}\n' "$RIG/.kube/config" >Corefile

"$here/store.sh" $NODE >log/store.log 2>&1
mapfile -t etcd_flags <etcd-flags
start containerd --config containerd.toml
start kube-apiserver "${etcd_flags[@]}" --advertise-address $NODE --service-cluster-ip-range 10.96.0.0/24 \
    --tls-cert-file cert.pem --tls-private-key-file key.pem --token-auth-file tokens --authorization-mode RBAC \
    --service-account-issuer rig --service-account-key-file key.pem --service-account-signing-key-file key.pem \
    --kubelet-preferred-address-types InternalIP
retry ctr version
retry kubectl get --raw /readyz
start kube-controller-manager --kubeconfig .kube/config --leader-elect=false --secure-port 0 --root-ca-file cert.pem \
    --flex-volume-plugin-dir tmp/plugins
start kube-scheduler --kubeconfig .kube/config --leader-elect=false --secure-port 0
start kubelet --kubeconfig .kube/config --config kubelet.yaml --node-ip $NODE
start kube-proxy --kubeconfig .kube/config --proxy-mode nftables --conntrack-max-per-core 0 --oom-score-adj 0
start coredns

# Volumes are folders. Each serves one claim, so a new claim is always empty.
cat >volumes.yaml <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: folders, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
for volume in v{1..80}; do
    mkdir -p "volumes/$volume"
    cat >>volumes.yaml <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: $volume}
spec:
  storageClassName: folders
  capacity: {storage: 1Ti}
  accessModes: [ReadWriteOnce]
  local: {path: $RIG/volumes/$volume}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
END
done
kubectl create --validate=false -f volumes.yaml >/dev/null
retry kubectl wait --for condition=Ready node/rig
retry curl -fsS -m 3 --cacert cert.pem https://kubernetes.default.svc/readyz

# This shell stays process 1, because it reaps orphans.
cd "$caller"
"$@" &
wait $!
