#!/bin/bash
# For machine.sh: starts three nodes as the manual's recipe for kubeadm says, and writes the API server's flags for them to etcd-flags.
# A node that is killed starts again. store/HOST.pid has its process id.
set -euo pipefail
cd "${RIG:?run this script through isolate.sh}"
pki=/etc/kubernetes/pki/etcd
manual=$(dirname "$0")/../../../docs/moving-from-etcd.md

# Prints the block of code in the manual that contains these words.
recipe() {
    awk -v RS='```[a-z]*' -v words="$1" 'NR % 2 == 0 && index($0, words) { print; exit }' "$manual"
}

kubeadm() {
    command kubeadm "$@" --config kubeadm.yaml
}

mkdir store
# The machine's own files stay hidden.
mount --mkdir -t tmpfs rig /etc/kubernetes
cat >kubeadm.yaml <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: $1}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $(command kubeadm version -o short)
END
eval "$(recipe 'certs etcd-ca')"

rm -f /etc/hosts
printf '127.0.0.%s\n' '1 localhost' '11 a.example' '12 b.example' '13 c.example' >/etc/hosts
for host in {a,b,c}.example; do
    address=$(getent hosts "$host" | cut -d ' ' -f 1)
    while sleep 2; do
        apexkv --id "$host:8001" --peers a.example:8001,b.example:8001,c.example:8001 --data-dir "store/$host" \
            --tls-dir "$pki/$host-8001" --client-cert-auth --listen-etcd "$address:2379" &
        echo $! >"store/$host.pid"
        wait $! || true
    done >"log/$host.log" 2>&1 &
done
apexkv-client --endpoints a.example:9001 --timeout 2m --tls-dir $pki --user root --secret-file $pki/root.secret \
    user add kube-apiserver-etcd-client --no-secret --grant read-write:/registry/ --grant read-write:compact_rev_key

recipe 'external:' >>kubeadm.yaml
kubeadm init phase control-plane apiserver
grep -o -e '--etcd-.*' /etc/kubernetes/manifests/kube-apiserver.yaml >etcd-flags
