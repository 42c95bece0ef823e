"""Checks the data browser of the status page in Chromium: `make browser-test`.

It imports the modules in tests/bench, which must be in PYTHONPATH.
"""

import argparse
import json
import socket
import ssl
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterable
from pathlib import Path
from urllib.parse import quote

from processes import HOST, TIMEOUT_SECONDS, Failure, Process, Scratch, output, require_programs, run_main, scratch_in
from resp import Client, Request
from webdriver import DOWN, ENTER, ESCAPE, LEFT, Browser

NAMES, VALUE, NOTICE = "#list tbody td:first-child", "#detail pre", "#notice"
# A name that resolves to this machine, as an attacker's does after DNS rebinding.
REBOUND = "rebound.test"
REQUESTS = "performance.getEntriesByType('resource')"


class Node:
    def __init__(self, scratch: Scratch, programs: Path, peer: str, *flags: object) -> None:
        self.scratch, self.programs, self.peer, self.port, self.admin_port = scratch, programs, peer, scratch.port(), scratch.port()
        self.url, client = f"http://{HOST}:{self.admin_port}", f"{HOST}:{self.port}"
        addresses = ["--id", peer, "--listen-client", client, "--advertise-client", client, "--listen-admin", f"{HOST}:{self.admin_port}"]
        data = ["--data-dir", scratch.new_folder("apexkv"), "--redis-timeout", "60s", "--request-timeout", "60s"]
        self.process = scratch.start([programs / "apexkv", *addresses, *data, *flags])
        self.client: list[object] = [programs / "apexkv-client", "--endpoints", client, "--timeout", "60s"]

    def wait_ready(self) -> None:
        self.scratch.wait_for("a ready node", lambda: urllib.request.urlopen(self.url + "/readyz", timeout=TIMEOUT_SECONDS).read())

    def leads(self) -> bool:
        with urllib.request.urlopen(self.url + "/status", timeout=TIMEOUT_SECONDS) as response:
            return bool(json.load(response)["role"] == "leader")

    def send(self, *commands: Request) -> None:
        """Runs Redis commands one after the other."""
        with Client(self.port) as client:
            for command in commands:
                client.send(command)
                client.require(command[0])

    def set_all(self, keys: Iterable[str | bytes], value: str = "v") -> None:
        self.send(["MSET", *(part for key in keys for part in (key, value))])

    def lock(self, name: str) -> Process:
        return self.scratch.start([*self.client, "lock", "--ttl", "4s", name])


class Check:
    def __init__(self, scratch: Scratch, arguments: argparse.Namespace) -> None:
        self.scratch, self.programs = scratch, arguments.bin.resolve()
        self.browser = Browser(scratch, arguments.chromium, f"--host-resolver-rules=MAP {REBOUND} {HOST}")

    def node(self, *flags: object, peer: str = "") -> Node:
        return Node(self.scratch, self.programs, peer or f"{HOST}:{self.scratch.port()}", *flags)

    def expect(self, what: str, find: Callable[[], object], wanted: object) -> None:
        """Waits until `find` returns `wanted`."""

        def attempt() -> bool:
            if (found := find()) != wanted:
                raise Failure(f"expected {wanted!r:.500}, found {found!r:.500}")
            return True

        self.scratch.wait_for(what, attempt)
        if errors := self.browser.errors():
            raise Failure(f"{what}: the page has errors: {errors}")
        print(f"ok: {what}", flush=True)

    def shows(self, what: str, selector: str, *texts: str) -> None:
        self.expect(what, lambda: self.browser.texts(selector), list(texts))

    def says(self, what: str, selector: str, part: str) -> None:
        self.expect(what, lambda: next((part for text in self.browser.texts(selector) if part in text), self.browser.texts(selector)), part)

    def holds(self, what: str, expression: str, wanted: object = True) -> None:
        self.expect(what, lambda: self.browser.value(expression), wanted)

    def live_updates(self, node: Node) -> None:
        browser = self.browser
        browser.open(node.url + "/#keys")
        self.says("an empty database says what to do", "#list", "apexkv-client set")
        self.says("a follower says which state it shows", "#state", "This follower's state")
        node.set_all(f"user:{number:03}" for number in range(250))
        node.send(["SET", "timed", "v", "EX", 9000], ["SELECT", 3], ["SET", "elsewhere", "v"])
        self.shows("new keys appear, in folders", "#list tbody td:nth-child(-n+3)", "timed", "string", "1 B", "user:", "folder", "250 keys")
        self.says("a follower knows TTLs", "#list tbody td:nth-child(4)", "2 h ")
        browser.click("#list a", "user:")
        browser.click("#list a", "Next")
        self.says("the second page", "#list .bar", "101 to 200 of 250 keys")
        browser.click("#list tbody a", "160")
        self.shows("the value", VALUE, "v")
        select = "getSelection().selectAllChildren(document.querySelector('#detail h2'))"
        top = browser.value(f"({select}, document.activeElement.getBoundingClientRect().top)")
        node.send(["SET", "user:160", "changed"], ["DEL", "user:101"], ["SET", "user:1025", "v"], ["SET", "user:1026", "v"])
        self.shows("the value follows a change", VALUE, "changed")
        self.says("the list follows a change", NAMES, "1026")
        kept = f"[scrollY > 0, Math.abs(document.activeElement.getBoundingClientRect().top - {top}) < 2, String(getSelection())]"
        self.holds("scroll position, focus and selection stay", kept, [True, True, "user:160"])
        browser.call("/refresh", {})
        self.shows("the URL has the whole state", "#list .selected td:first-child, " + VALUE, "160", "changed")
        node.send(["DEL", "user:160"])
        self.says("a deleted key says so", "#detail", "does not exist")
        browser.open(node.url + "/#keys?db=3")
        self.shows("another database", NAMES, "elsewhere")

    def keyboard(self, node: Node) -> None:
        browser = self.browser
        browser.open(node.url + "/#keys")
        self.shows("the top folder", NAMES, "timed", "user:")
        browser.press("/user:24")
        self.shows("the prefix field", NAMES, *(f"24{digit}" for digit in range(10)))
        browser.press(DOWN + DOWN + ENTER)
        self.shows("arrows and Enter open a key", "#detail h2", "user:241")
        browser.press(ESCAPE)
        self.shows("Escape closes it", "#detail h2")
        browser.press(LEFT)
        self.holds("the left arrow goes up", "location.hash", "#keys?prefix=user:")

    def hidden_tab(self) -> None:
        browser = self.browser
        record = "document.addEventListener('visibilitychange', () => (window.changes ??= []).push(performance.now()))"
        browser.value(f"(performance.clearResourceTimings(), {record})")
        browser.call("/window/minimize", {})
        self.holds("the tab is hidden", "document.hidden")
        self.holds("three refreshes would have been due", "performance.now() > changes[0] + 3500")
        self.holds("a hidden tab does not poll", f"{REQUESTS}.filter(request => request.startTime > changes[0]).length", 0)
        browser.call("/window/rect", {"width": 1280, "height": 900})
        self.holds("a visible one does", f"{REQUESTS}.some(request => request.startTime > changes[0] && request.name.includes('/browse/'))")

    def hostile_keys(self, node: Node) -> None:
        browser, markup = self.browser, "<img src=x onerror=window.hit=1><svg onload=window.hit=1>"
        shown = {
            b"\0\x1b\n": r"\x00\x1b\n",
            b" \"'><a href=javascript&colon;hit=1>": " \"'><a href=javascript&colon;hit=1>",
            b"#?&key=%41+": "#?&key=%41+",
            markup.encode(): markup,
            rb"\x41\#1.2": r"\\x41\\#1.2",
            b"__proto__": "__proto__",
            "\u202egnp.exe".encode(): r"\xe2\x80\xaegnp.exe",
            b"\xff\xfe": r"\xff\xfe",
        }
        long = [b"\xff" * 65533 + end for end in (b"1", b"2")]
        node.send(*(("SET", b"h:" + key, f"{markup}{number}") for number, key in enumerate([*shown, *long])))
        browser.open(node.url + "/#keys?prefix=h:")
        self.shows("hostile names stay text", NAMES, *shown.values(), *[r"\xff" * 509 + "… (64 KiB)"] * 2)
        for number, name in enumerate([*shown.values(), *(r"\xff" * 65533 + end for end in "12")]):
            browser.click(f"#list tbody tr:nth-child({number + 1}) td:nth-child(2)")
            self.shows(f"the link to {name[:20]!r}", VALUE, f"{markup}{number}")
            browser.call("/refresh", {})
            self.shows("its URL", f"#detail h2, {VALUE}", "h:" + name, f"{markup}{number}")
        node.send(["HSET", "h:hash", markup, markup], ["XADD", "h:stream", "1-1", markup, markup], ["SET", "h:binary", b"\0\xff\x01A"])
        node.send(["SET", "h:json", '{"id":12345678901234567890,"a":["\\"<b>,"]}'])
        for key, selector, texts in [
            ("hash", "#detail td", [markup, markup]),
            ("stream", "#detail td", ["1-1", f"{markup}: {markup}"]),
            ("binary", VALUE, ["0000000  00 ff 01 41              ...A"]),
            ("json", VALUE, ['{\n  "id": 12345678901234567890,\n  "a": [\n    "\\"<b>,"\n  ]\n}']),
        ]:
            browser.open(f"{node.url}/#keys?prefix=h:&key=h:{key}")
            self.shows(f"a hostile {key} value", selector, *texts)
        browser.open(f"{node.url}/#keys?prefix={quote(markup)}&key={quote(markup)}&as={quote(markup)}")
        self.shows("a hostile URL", "#list .crumbs b, #detail h2", markup, markup)
        self.holds("nothing became markup", "[window.hit ?? 0, document.querySelectorAll('#browser :is(img, svg)').length]", [0, 0])
        browser.resize(390, 800)
        for view in ["keys?prefix=h:", "keys?key=h:hash", "queues", "locks", "leases", "space?prefix=h:", "commands", "slow", "status"]:
            browser.open(f"{node.url}/#{view}")
            fits = "document.documentElement.scrollWidth <= innerWidth"
            self.holds(f"{view} fits a phone", f"!!document.querySelector('#list .card, #overview:not([hidden]) .node') && {fits}")
        browser.resize(1280, 800)

    def large_values(self, node: Node) -> None:
        browser = self.browser
        node.send(["SET", "large", "a" * (4 << 20)], ["RPUSH", "bull:mail:wait", *range(1000)], ["ZADD", "retry", 1, "job"])
        browser.open(node.url + "/#keys?key=large")
        self.shows("a large value is cut", VALUE, "a" * (32 << 10))
        node.send(["SET", "large", "b" * (4 << 20)])
        browser.click("#reload")
        self.shows("and loaded again only on request", VALUE, "b" * (32 << 10))
        browser.open(node.url + "/#queues")
        cells = "#list tbody td:is(:first-child, :nth-child(3))"
        self.shows("queue lengths", cells, "bull:mail:wait", "1,000", "h:stream", "1", "retry", "1")
        node.send(["LPOP", "bull:mail:wait"])
        self.says("they are live", "#list tbody tr", "999")
        browser.click("#list a", "bull:mail:wait")
        browser.click("#detail a", "Last")
        self.shows("a collection is paged", "#detail td:last-child", *map(str, range(951, 1000)))

    def job_queues(self, node: Node) -> None:
        browser, noon = self.browser, 1_781_524_800_000
        node.send(
            ["SELECT", 5],
            ["HSET", "{app}:mail:meta", "version", 5],
            ["XADD", "{app}:mail:events", "*", "jobId", 7],
            ["RPUSH", "{app}:mail:wait", 8, 9],
            ["ZADD", "{app}:mail:prioritized", 1, 10],
            ["ZADD", "{app}:mail:delayed", noon * 4096, 7],
            ["HSET", "{app}:mail:7", "data", '{"to":"ada"}', "timestamp", noon],
            ["SADD", "jobs/_kombu.binding.tasks", "tasks\x06\x16\x06\x16tasks"],
            ["RPUSH", "jobs/tasks\x06\x163", "task"],
            ["SADD", "rq:queues", "rq:queue:low"],
            ["ZADD", "rq:failed:low", 1, "id"],
            ["SADD", "queues", "default"],
            ["SET", "stat:processed", 1],
            ["ZADD", "retry", 1, "job"],
        )
        browser.open(node.url + "/#queues?db=5")
        none = "\N{EN DASH}"
        rows = [
            ["{app}:mail", "BullMQ", "3", "0", "1", "0"],
            ["jobs/tasks", "Celery", "1", none, none, none],
            ["jobs/all its queues", "Celery", none, "0", none, none],
            ["rq:low", "RQ", "0", "0", "0", "1"],
            ["default", "Sidekiq", "0", none, none, none],
            ["all its queues", "Sidekiq", none, none, "1", "0"],
        ]
        self.shows("a row for each job queue", "#jobs td", *(cell for row in rows for cell in row))
        browser.click("#jobs td:nth-child(5) a")
        self.says("a delayed job says when it is due", "#detail time", "2026-06-1")
        browser.click("#detail td a", "7")
        self.says("an id links to its job, whose JSON is indented", "#detail td", '{\n  "to": "ada"\n}')
        self.says("a timestamp is readable", "#detail time", "2026-06-1")

    def streams(self, node: Node) -> None:
        read = "redis.call('XREADGROUP', 'GROUP', 'mail', 'ada', 'COUNT', 2, 'STREAMS', KEYS[1], '>') return 1"
        for length in (3, 300):
            key = f"events{length}"
            entries = (("XADD", key, number + 1, "n", number) for number in range(length))
            node.send(["SELECT", 5], *entries, ["XGROUP", "CREATE", key, "mail", 0], ["EVAL", read, 1, key])
            self.browser.open(f"{node.url}/#queues?db=5&key={key}")
            self.shows("a group with its lag", "#groups table:first-child td", "mail", "1", "2", str(length - 2))
            self.shows("its pending entries", "#groups table + table td:first-child", "1-0", "2-0")
            self.shows("the newest entries", "#detail > table td:first-child", *[f"{n}-0" for n in range(length, 0, -1)][:50])
        self.browser.click("#detail a", "Last")
        self.shows("the oldest entries", "#detail > table td:first-child", *(f"{n}-0" for n in range(50, 0, -1)))

    def locks(self, node: Node, etcd_port: int) -> None:
        def etcd(path: str, request: object) -> None:
            urllib.request.urlopen(f"http://{HOST}:{etcd_port}/v3/{path}", json.dumps(request).encode(), TIMEOUT_SECONDS).close()

        browser, cells = self.browser, "#list tbody td:nth-child(-n+2)"
        browser.open(node.url + "/#locks")
        holder = node.lock("jobs/report")
        self.shows("a lock", cells, "jobs/report", "holds")
        self.says("its holder", "#list tbody a", f"pid {holder.child.pid} on {socket.gethostname()}, asked at 2")
        waiter = node.lock("jobs/report")
        self.shows("its waiter", cells, "jobs/report", "holds", "", "waits")
        client = browser.texts("#list tbody a")[1]
        holder.kill()
        self.shows("the waiter takes over", "#list tbody a", client)
        waiter.kill()
        # etcd's recipe: e/ff campaigns before e/1, and then proclaims. The keys are in base64, and the values are "one" and "two".
        for lease in (255, 1):
            etcd("lease/grant", {"ID": lease, "TTL": 600})
        for key, lease, value in [("ZS9mZg==", 255, ""), ("ZS8x", 1, "dHdv"), ("ZS9mZg==", 255, "b25l")]:
            etcd("kv/put", {"key": key, "lease": lease, "value": value})
        self.shows("an election of etcd", "#list tbody td:nth-child(-n+3)", "e", "holds", "one", "", "waits", "two")
        browser.click("#tabs a", "Leases")
        self.shows("leases with their keys", cells, "1", "e/1", "ff", "e/ff")

    def load(self, follower: Node, leader: Node) -> None:
        follower.set_all((f"heavy:{folder}:{number}" for folder in "ab" for number in range(100)), "v" * 100_000)
        self.browser.open(follower.url + "/#space")
        self.says("the largest folder comes first", "#list tbody tr:first-child", "heavy:")
        self.browser.click("#list a", "heavy:")
        self.shows("a folder opens", "#list tbody a", "heavy:a:", "heavy:b:")
        self.holds("bars show the shares", "document.querySelector('#list progress').position", 0.5)
        leader.send(["SLOWLOG", "RESET"])
        follower.send(["CLIENT", "SETNAME", "<b>reports"], ["EVAL", "for i = 1, 3e7 do end return 1 -- <img src=x>", 0])
        self.browser.open(leader.url + "/#slow")
        self.says("a slow script is shown as text", "#list tbody", "<img src=x>")
        self.says("with its client", "#list tbody", "<b>reports")
        rows = "[...document.querySelectorAll('#list tbody tr')]"
        self.holds("and only once", f"{rows}.filter(row => row.textContent.includes('<b>reports')).length", 1)
        self.browser.open(leader.url + "/#commands")
        self.says("the commands are listed", "#busiest", "Busiest commands")
        leader.send(*[["HLEN", "polled"]] * 500)
        self.says("the busiest command comes first", "#busiest tbody tr:first-child", "HLEN")

    def other_origins(self, node: Node, other: Node) -> None:
        read = "fetch(arguments[0], {headers: arguments[1]}).then(response => response.status, () => 'blocked')"
        target, page = "/browse/value?key=timed", {"X-ApexKV-Page": "1"}
        # This response has no Content Security Policy that would block the requests.
        self.browser.open(other.url + "/livez")
        results = [self.browser.value(read, url + target, headers) for url in (other.url, node.url) for headers in (page, {})]
        self.browser.open(f"http://{REBOUND}:{node.admin_port}/livez")
        results.append(self.browser.value(read, target, page))
        self.browser.errors()
        self.expect("other origins and rebound names get nothing", lambda: results, [200, 403, "blocked", "blocked", 403])

    def cluster(self) -> None:
        peers, etcd_ports = [f"{HOST}:{self.scratch.port()}" for _ in range(3)], [self.scratch.port() for _ in range(3)]
        flags = ["--browse", "--peers", ",".join(peers), "--slow", "1ms", "--election-timeout", "2s", "--listen-etcd"]
        nodes = [self.node(*flags, f"{HOST}:{port}", peer=peer) for peer, port in zip(peers, etcd_ports, strict=True)]
        for node in nodes:
            node.wait_ready()
        follower, other, leader = sorted(nodes, key=Node.leads)
        self.live_updates(follower)
        self.keyboard(follower)
        self.hidden_tab()
        self.hostile_keys(follower)
        self.job_queues(follower)
        self.streams(follower)
        self.large_values(follower)
        self.locks(follower, etcd_ports[0])
        self.other_origins(follower, other)
        self.browser.open(follower.url + "/#slow")
        self.browser.click("#others a", leader.peer)
        self.holds("a link opens the same view at another node", "location.href", leader.url + "/#slow")
        self.says("slow requests", "#list tbody tr", "write of 4.0 MiB")
        self.load(follower, leader)
        self.browser.open(follower.url + "/#keys")
        self.says("keys before an outage", NAMES, "timed")
        leader.process.kill()
        other.process.kill()
        self.says("a node without a leader says what to do", NOTICE, "Open another node")
        follower.process.kill()
        self.says("so does a page without its node", NOTICE, "not responding")
        self.says("the last data stays, marked as stale", ".stale " + NAMES, "timed")

    def off(self) -> None:
        node = self.node()
        node.wait_ready()
        self.browser.open(node.url)
        self.says("the status page works without the flag", "#verdict", "The node is healthy")
        self.browser.click("#tabs a", "Keys")
        self.says("the browser says how to turn it on", NOTICE, "--browse")
        node.process.kill()

    def login(self) -> None:
        folder, secret = self.scratch.new_folder("secrets"), "0123456789abcdef" * 2
        (folder / "secret").write_text(secret)
        node = self.node("--browse", "--root-secret-file", folder / "secret")
        node.wait_ready()
        root = [*node.client, "--user", "root", "--secret-file", folder / "secret"]
        output([*root, "user", "add", "shop", "--grant", "read:shop/", "--secret-from", folder / "secret"])
        node.send(["AUTH", "root", secret], ["MSET", "shop/color", "red", "bank/pin", "1234"])
        self.browser.open(node.url + "/#keys")
        self.shows("no page without a login", "#tabs")
        self.browser.open(node.url.replace("//", f"//shop:{secret}@") + "/?login#keys?key=bank/pin")
        self.says("another user's key is refused", "#detail", "may not read")
        self.shows("a user sees its keys only", NAMES + ", #list .bar .faint", " · 1 key", "shop/color")
        self.says("the page names the user", "#state", "as shop")
        for tab, hidden in [("Space", "the space"), ("Slow", "the clients")]:
            self.browser.click("#tabs a", tab)
            self.says(f"{tab} hides the keys of others", "#list", f"Only admins see {hidden}")
        self.browser.click("#tabs a", "Keys")
        self.shows("the keys again", NAMES, "shop/color")
        self.browser.click("#list a", "shop/color")
        self.shows("its value", VALUE, "red")
        output([*root, "user", "disable", "shop"])
        self.says("a revoked user is told so", NOTICE, "login is not valid")
        self.holds("and the data is gone", "document.querySelector('#panes').textContent.includes('red')", False)
        node.process.kill()

    def certificate(self) -> None:
        """Without Chromium, which takes client certificates only from the user's own store."""
        certs, peer = self.scratch.new_folder("certs"), f"{HOST}:{self.scratch.port()}"
        for arguments in (["nodes", peer], ["user", "shop"]):
            output([self.programs / "apexkv", "certs", *arguments, "--dir", certs])
        node = self.node("--browse", "--tls-dir", certs / peer.replace(":", "-"), peer=peer)
        root = [*node.client, "--tls-dir", certs, "--user", "root", "--secret-file", certs / "root.secret"]
        for command in ("set shop/color red", "set bank/pin 1234", "user add shop --no-secret --grant read:shop/"):
            output([*root, *command.split()])
        context = ssl.create_default_context(cafile=certs / "ca.pem")
        context.load_cert_chain(certs / "shop/user.pem", certs / "shop/user.key")

        def keys() -> object:
            request = urllib.request.Request(f"https://{HOST}:{node.admin_port}/browse/keys", headers={"X-ApexKV-Page": "1"})
            try:
                with urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS, context=context) as response:
                    return [row["key"] for row in json.load(response)["rows"]]
            except urllib.error.HTTPError as error:
                return error.code

        self.expect("a certificate has its user's permissions", keys, ["shop/color"])
        output([*root, "user", "remove", "shop"])
        self.expect("and none once that is removed", keys, 401)
        node.process.kill()

    def many_keys(self, count: int) -> None:
        """Half of the keys are in one folder, and the others in folders of two. The times are printed, and not judged."""
        node, browser, began = self.node("--browse"), self.browser, time.monotonic()
        node.wait_ready()
        for first in range(0, count, 1000):
            node.set_all(f"flat:{n:08}" if n % 2 else f"user:{n // 4:08}:{n % 4}" for n in range(first, min(count, first + 1000)))
        node.send(["RPUSH", "zz:queue", "job"])
        print(f"loaded {count:,} keys in {time.monotonic() - began:.0f} s")
        for view, selector, text in [
            ("keys", "#list tbody", f"{count // 2:,} keys"),
            (f"keys?prefix=flat:&from=flat:{count // 2:08}", "#list .bar", f"{count // 4 + 1:,} to {count // 4 + 100:,} of"),
            (f"keys?prefix=user:&from=user:{count // 8:08}", NAMES, f"{count // 8 + 99:08}:"),
            ("queues", NAMES, "zz:queue"),
            ("locks", "#list", "No lock is held"),
            ("space", "#list .bar", f"in {count + 1:,} keys"),
        ]:
            browser.open(f"{node.url}/#{view}")
            self.says(f"{view} among {count:,} keys", selector, text)
            browser.value("performance.clearResourceTimings()")
            durations = f"{REQUESTS}.filter(request => request.name.includes('/browse/')).map(request => request.duration)"
            self.holds("three refreshes", f"{durations}.length >= 3")
            print(f"    the slowest took {max(browser.value(durations)):.1f} ms")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", type=Path, default="target/release", help="the folder of the programs")
    parser.add_argument("--scratch-in", type=Path, default="target", help="where the nodes keep their data")
    parser.add_argument("--chromium", default="chromium", help="the browser's program")
    parser.add_argument("--keys", type=int, default=1_000_000, help="keys in the last check: a multiple of 1,000")
    arguments = parser.parse_args()
    if arguments.keys <= 0 or arguments.keys % 1000:
        parser.error("--keys must be a positive multiple of 1,000")
    require_programs({arguments.chromium: "apt-get install chromium", "chromedriver": "apt-get install chromium-driver"})
    with scratch_in(arguments.scratch_in) as scratch:
        check = Check(scratch, arguments)
        check.cluster()
        check.off()
        check.login()
        check.certificate()
        check.many_keys(arguments.keys)


if __name__ == "__main__":
    run_main(main)
