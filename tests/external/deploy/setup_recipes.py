"""Recipes that write settings, secrets and certificates."""

import shutil
from pathlib import Path

from processes import HOST
from recipe_machine import Machine, contents, expect, expect_unchanged, recipe, recipe_line, unit_command

# Without these settings, kubeadm looks for a container runtime, a default route and the latest release.
KUBEADM_CONFIG = """\
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {{advertiseAddress: 192.0.2.1}}
nodeRegistration: {{name: test, criSocket: "unix://{folder}/unused"}}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: {version}
certificatesDir: {folder}/etc/kubernetes/pki
"""


def watch_into_file(machine: Machine) -> None:
    file = machine.folder / "web.conf"
    file.write_text("good")
    watch = machine.start(recipe("coordination.md", "web.conf"))
    machine.scratch.wait_for("a complaint about the missing key", watch.log.read_text)
    expect(file.read_text(), "good", "the file while its key is missing")
    machine.store({"config/web": "newer"})
    machine.scratch.wait_for("the new value", lambda: file.read_text().strip() == "newer")


def repeat_setup(machine: Machine) -> None:
    shutil.rmtree(machine.folder / "etc/apexkv")
    commands = [recipe_line("deploying.md", "deploy config"), recipe_line("../tests/external/sharding/README.md", "openssl rand")]
    for command in commands:
        machine.run(command)
    machine.run("echo 'browse = true' >> /etc/apexkv/apexkv.toml")
    commands.append(recipe_line("deploying.md", "user add archive"))
    (machine.folder / "etc/apexkv/archive.secret").write_text("the secret for an earlier cluster")
    files = contents(machine.folder, "*.secret") | contents(machine.folder, "*.toml")
    for command in commands:
        machine.succeeds(command)
    expect_unchanged(files, "the second run")


def renew_certificates(machine: Machine) -> None:
    create, install = recipe_line("deploying.md", "certs nodes a.example"), recipe("security.md", "cp -rT")
    renew = f"{create}\ncp -r certs/a.example-8001 .\n{install}"
    tls = machine.folder / "etc/apexkv/tls"
    machine.run(f"{create}\nmv certs stale\n{create}\ncp -r certs/a.example-8001 /etc/apexkv/tls")
    certificate = (tls / "node.pem").read_text()
    machine.run(renew)
    expect((tls / "node.pem").read_text() != certificate, True, "the certificate is renewed")
    files = contents(tls)
    for cause in ("rm certs/root.secret", "rm -r certs", "rm -r certs && mv stale certs"):
        machine.run(cause)
        expect(machine.succeeds(renew), False, f"success after {cause}")
        expect_unchanged(files, cause)


def replace_ca(machine: Machine) -> None:
    trust_both, swap = recipe("security.md", ">> new/ca.pem"), recipe("security.md", "certs.old")
    machine.node.stop()
    machine.run(f"apexkv certs --dir current nodes {machine.id}")
    machine.start(f"{unit_command('apexkv.service')} --tls-dir current/{HOST}-*")
    machine.scratch.wait_for("TLS", lambda: machine.succeeds("apexkv-client --tls-dir current ping"))
    expect(machine.succeeds(trust_both), False, "success without the current CA")
    machine.run(f"cp -r current certs\n{trust_both}")
    machine.run(swap)
    keys = contents(machine.folder, "ca.key")
    machine.succeeds(swap)
    expect_unchanged(keys, "the last step is repeated")


def sign_with_own_ca(machine: Machine) -> None:
    script = recipe("security.md", "openssl req")
    machine.run(f"apexkv certs --dir . user shop && mv ca.pem ca.crt\n{script}")
    machine.run("openssl verify -CAfile ca.crt tls.crt && rm ca.key")
    files = contents(machine.folder, "tls.*")
    expect(machine.succeeds(script), False, "success without the CA's key")
    expect_unchanged(files, "the CA's key is missing")


def renew_kubeadm_certificates(machine: Machine) -> None:
    page, pki = "moving-from-etcd.md", "/etc/kubernetes/pki"
    version = machine.run("kubeadm version -o short").strip()
    (machine.folder / "kubeadm.yaml").write_text(KUBEADM_CONFIG.format(folder=machine.folder, version=version))
    create = 'kubeadm() { command kubeadm "$@" --config kubeadm.yaml; }\n' + recipe(page, "certs etcd-ca")
    machine.run(f"set -e\n{create}\nmv {pki} stale\n{create}\ncp -r {pki}/etcd/a.example-8001 /etc/apexkv/tls")
    renew_client = recipe(page, "openssl verify")
    renew_node = f"{recipe_line(page, 'certs nodes')}\ncp -r {pki}/etcd/a.example-8001 .\n{recipe('security.md', 'cp -rT')}"

    def installed() -> dict[Path, bytes]:
        return contents(machine.folder / "etc/kubernetes", "apiserver-etcd-client.*") | contents(machine.folder / "etc/apexkv/tls")

    old = installed()
    machine.run(renew_client)
    machine.run(renew_node)
    files = installed()
    changed = sorted(path.name for path in old if old[path] != files[path])
    expect(changed, ["apiserver-etcd-client.crt", "apiserver-etcd-client.key", "node.key", "node.pem"], "the renewed files")

    machine.node.stop()
    address = f"{HOST}:{machine.scratch.port()}"
    machine.run(f"apexkv certs nodes {machine.id} --dir {pki}/etcd && mv {pki}/etcd/{HOST}-* node")
    machine.start(f"{unit_command('apexkv.service')} --tls-dir node --client-cert-auth --listen-etcd {address}")
    root = "apexkv-client --timeout 1m --tls-dir node --user root --secret-file node/root.secret"
    machine.run(f"{root} user add kube-apiserver-etcd-client --no-secret --grant read-write:/registry/")
    login = f"--cacert {pki}/etcd/ca.crt --cert {pki}/apiserver-etcd-client.crt --key {pki}/apiserver-etcd-client.key"
    expect(machine.run(f"etcdctl --endpoints https://{address} {login} put /registry/a 1"), "OK\n", "a write with the new certificate")

    causes = [f"cp stale/etcd/ca.key {pki}/etcd", f"rm {pki}/etcd/ca.key", f"rm -r {pki}/etcd/*"]
    for cause in [*causes, f"rm -r {pki}/etcd && mv stale/etcd {pki}"]:
        machine.run(cause)
        expect(machine.succeeds(renew_client), False, f"success after {cause}")
        machine.succeeds(renew_node)
        expect_unchanged(files, cause)


PROGRAMS = {
    "openssl": "apt-get install openssl",
    "etcdctl": "apt-get install etcd-client",
    "kubeadm": "run tests/external/kubernetes/install.sh DIR, and put DIR/env/bin in PATH",
}
CASES = [watch_into_file, repeat_setup, renew_certificates, replace_ca, sign_with_own_ca, renew_kubeadm_certificates]
