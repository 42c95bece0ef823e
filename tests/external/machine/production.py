"""Follows docs/deploying.md with the page's own commands, on three nodes and an application's machine."""

import json
import re
import shutil
import sys
from pathlib import Path
from typing import Any

from nspawn import Server, Terminal, prepare_host
from points import eventually, must, point

HERE = Path(__file__).resolve().parent
PAGE = HERE.parents[2] / "docs/deploying.md"


def steps() -> list[tuple[str, str]]:
    """Returns the title and the commands of each numbered step that has commands."""
    found = []
    for section in re.split(r"^\*\*(?=\d+\. )|^## ", PAGE.read_text(), flags=re.MULTILINE):
        if section[0].isdigit() and "```sh" in section:
            title = re.sub(r"\[|\]\(.*\)|[.,]$", "", section.partition("**")[0])
            found.append((title, section.split("```")[1].removeprefix("sh\n")))
    return found


def status_says(terminal: Terminal, text: str) -> bool:
    return eventually(lambda: text in terminal.run("apexkv-client status").text)


def fetch(terminal: Terminal, url: str) -> Any:
    """Returns the JSON at the URL, once its server answers."""
    assert eventually(lambda: terminal.run(f"curl -fsS -o reply.json '{url}'"))
    return json.loads(terminal.run("cat reply.json").text)


def metric(terminal: Terminal, query: str) -> list[str]:
    return [series["value"][1] for series in fetch(terminal, f"localhost:9090/api/v1/query?query={query}")["data"]["result"]]


def grows(file: Path, lines: int) -> bool:
    goal = file.read_text().count("\n") + lines
    return eventually(lambda: file.read_text().count("\n") >= goal)


def follow_page(terminal: Terminal) -> None:
    # A folder stands for the other site, and these lines for the answers to `rclone config`.
    assert terminal.run("install -d -m 777 /srv/elsewhere && mkdir -p /etc/systemd/system/apexkv-offsite.service.d")
    assert terminal.run("printf '[Service]\\nReadWritePaths=/srv/elsewhere\\n' > /etc/systemd/system/apexkv-offsite.service.d/site.conf")
    for title, commands in steps():
        commands = commands.replace("rclone config ", "rclone config create remote alias remote=/srv/elsewhere ")
        # The package is already built.
        outcome = terminal.run(re.sub(r".*\bmake deb\b.*\n", "", commands))
        point(f"step {title}", outcome)
        assert outcome, "the later steps depend on this step"
    point("status says that 1 may fail", status_says(terminal, "1 may fail"))
    point("status shows the backup", status_says(terminal, "continuous backup"))
    page = terminal.run("curl -fsS -o /dev/null --cacert certs/ca.pem -u jobs:$(cat jobs.secret) https://a.example:10001")
    point("the user jobs opens the status page", page)
    point("Prometheus scrapes three nodes and the proxy", eventually(lambda: metric(terminal, "up") == ["1"] * 4))
    listeners = {line.split()[3] for line in must("ip netns exec app ss -Hlnt").splitlines()}
    public = {address for address in listeners if not address.startswith(("127.", "[::1]:")) and not address.endswith(":22")}
    point("the application's machine opens no port to the network", not public, " ".join(public))


def fail_each_node(terminal: Terminal, home: Path, nodes: list[Server]) -> None:
    shutil.copy(HERE / "numbered_jobs.js", home)
    journal = home / "numbered.log"
    journal.touch()
    terminal.run("timeout 20m node numbered_jobs.js &> numbered.log &")
    for node in nodes:
        assert terminal.run(f"apexkv-client transfer {node.name}.example:8001")
        assert grows(journal, 1000)
        node.power_off()
        point(f"both queues go on without the leader {node.name}", grows(journal, 1000) and grows(home / "queue.log", 3))
        point(f"status says that none may fail without {node.name}", status_says(terminal, "none may fail"))
        node.power_on()
        point(f"{node.name} returns by itself", status_says(terminal, "1 may fail"))
    point("the queue drains", terminal.run("touch stop; wait $!"))
    count_jobs(journal.read_text().splitlines())


def count_jobs(lines: list[str]) -> None:
    added = {line.split()[1] for line in lines if line.startswith("added ")}
    runs = [line.split()[1] for line in lines if line.startswith("ran ")]
    lost = len(added - set(runs))
    doubled = len(runs) - len(set(runs))
    errors = [line for line in lines if not line.startswith(("added ", "ran "))]
    point("each job has run once", sorted(added) == sorted(runs), f"{len(added)} jobs, {lost} lost, {doubled} doubled")
    point("BullMQ has seen no error", not errors, " ".join(errors[:3]))


def raise_alert(terminal: Terminal, node: Server) -> None:
    def alerts() -> set[str]:
        return {alert["labels"]["alertname"] for alert in fetch(terminal, "localhost:9093/api/v2/alerts")}

    node.power_off()
    has_fired = eventually(lambda: "ApexKVNodeDown" in alerts(), 400)
    point("a dead node's alert reaches Alertmanager", has_fired, ", ".join(sorted(alerts())))
    node.power_on()
    point("no alert fires or is pending after the node's return", eventually(lambda: not metric(terminal, "ALERTS"), 200))


def end_example(terminal: Terminal, home: Path) -> None:
    point("kill %node ends the example", terminal.run("kill %node"))
    numbers = (home / "queue.log").read_text().splitlines()
    expected = [str(number + 1) for number in range(len(numbers))]
    point("queue.log has no gap and no repeat", numbers and numbers == expected, f"{len(numbers)} jobs")


def compare_archive(terminal: Terminal) -> None:
    # The two exports would show this key's TTL at different moments.
    assert eventually(lambda: terminal.run("""apexkv-client export bull:numbered:stalled-check 2>&1 | grep -c '"key"'""").text == "0")
    cluster = "apexkv-client export bull:numbered: > cluster.json"
    archive = "apexkv export /var/lib/apexkv-archive bull:numbered: > archive.json"
    compare = """grep -c '"key"' cluster.json && cmp <(grep '"key"' cluster.json) <(grep '"key"' archive.json)"""
    point("the archive has the same queue as the cluster", terminal.run(f"{cluster} && {archive} && {compare}"))


def rehearse_from_copy(terminal: Terminal) -> None:
    point("status shows the age of the copy", status_says(terminal, "the copy elsewhere is"))
    rehearsal = terminal.run(re.findall(r".*apexkv-offsite rehearse", (PAGE.parent / "backup.md").read_text())[0])
    point("the copy can be restored", "a restore works" in rehearsal.text, rehearsal.text)


def restart_without_certs(app: Server) -> None:
    shutil.move(app.root / "root/certs", "safe")
    app.power_off()
    app.power_on()
    terminal = Terminal(app)
    terminal.run("node queue.js >> queue.log &")
    point("the queue runs after a restart of its machine, without certs/", grows(app.root / "root/queue.log", 3))
    last_job = int(terminal.run("tail -1 queue.log").text)

    def last_archived_job() -> int:
        line = terminal.run("""apexkv export /var/lib/apexkv-archive bull:mail:id 2>&1 | grep '"key"'""").text
        return int(json.loads(line)["value"])

    point("the archive follows again", eventually(lambda: last_archived_job() >= last_job))


def upgrade_beside_needrestart(terminal: Terminal) -> None:
    """Unattended upgrades on Ubuntu run needrestart in this automatic mode."""
    processes = "systemctl show --property MainPID apexkv-proxy apexkv-archive"
    before = terminal.run(processes).text
    assert terminal.run("DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends needrestart && dpkg -i apexkv.deb")
    report = terminal.run("DEBIAN_FRONTEND=noninteractive needrestart -r a 2>&1").text
    point("needrestart finds the outdated proxy", "apexkv-proxy" in report, report)
    point("needrestart restarts no service of the package", terminal.run(processes).text == before)


def restart_proxy(terminal: Terminal) -> None:
    """A client connects as fast as it can, and counts the refusals."""
    probe = "until [ -e restarted ]; do (: < /dev/tcp/127.0.0.1/6379) 2>> refusals || true; done"
    assert terminal.run(f"touch refusals; {{ {probe}; }} & systemctl restart apexkv-proxy && touch restarted && wait $!")
    refusals = terminal.run("cat refusals").text
    point("a restart of the proxy refuses no connection", not refusals.strip(), refusals)


def main() -> None:
    template, logs, package = map(Path, sys.argv[1:])
    prepare_host()
    app = Server("app", template, logs)
    nodes = [Server(name, template, logs) for name in "abc"]
    home = app.root / "root"
    shutil.copy(package, home / "apexkv.deb")
    must("sync --file-system .")
    for server in [app, *nodes]:
        server.power_on()
    terminal = Terminal(app)
    try:
        follow_page(terminal)
        # This comes first, because the many elections of the next step may raise an alert of their own.
        raise_alert(terminal, nodes[0])
        fail_each_node(terminal, home, nodes)
        end_example(terminal, home)
        compare_archive(terminal)
        rehearse_from_copy(terminal)
        upgrade_beside_needrestart(terminal)
        restart_proxy(terminal)
        restart_without_certs(app)
    finally:
        for server in [app, *nodes]:
            server.run("journalctl -u 'apexkv*' -u prometheus -u prometheus-alertmanager -n 300")
    print("end")


if __name__ == "__main__":
    main()
