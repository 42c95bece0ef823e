"""Checks the recipes of docs/scaling.md that divide Sidekiq's queues and Kubernetes' resources between two clusters."""

import shlex
from pathlib import Path

from apiserver import CONFIG_MAPS, ApiServer, config_map
from processes import Scratch, output, require_programs
from resp import texts
from shard import MANUAL, SECRET, Shard, call, expect, recipe
from stores import Store

JOBS = 300
EVENTS = "/api/v1/namespaces/default/events"
# Each order sends a mail. Some jobs are scheduled, and some fail once.
JOB_BODIES = """
module Journal
  def perform(number)
    raise "the first attempt fails" if number % 50 == 1 && Sidekiq.redis { |redis| redis.incr("tries:#{number}") } == 1
    MailJob.perform_in(number % 2, number) if is_a?(OrderJob)
    Sidekiq.redis { |redis| redis.rpush("done", "#{self.class} #{number}") }
  end
end
[OrderJob, MailJob].each do |job|
  job.include(Journal)
  job.sidekiq_retry_in { 1 }
end
"""


def check_sidekiq(scratch: Scratch, programs: Path) -> None:
    require_programs({"sidekiq": "apt-get install ruby-sidekiq"})
    orders, mail = Shard(scratch, programs, "orders", 3), Shard(scratch, programs, "mail", 3)
    application = scratch.folder / "jobs.rb"
    application.write_text(f'require "sidekiq"\n{recipe(MANUAL, "sidekiq_options")}{JOB_BODIES}')
    urls = {f"{shard.name.upper()}_URL": f"redis://default:{SECRET}@localhost:{shard.port}" for shard in (orders, mail)}
    for line in recipe(MANUAL, "--queue mail").splitlines():
        scratch.start(["sh", "-c", f"cd {shlex.quote(str(scratch.folder))} && exec env {line}"], urls)
    producer = scratch.start(["ruby", "-r", application, "-e", f"{JOBS}.times {{ |n| OrderJob.perform_async(n); sleep 0.03 }}"], urls)

    def done(shard: Shard, count: int) -> list[str]:
        scratch.wait_for(f"{count} jobs of {shard.name}", lambda: int(str(call(shard.port, "LLEN", "done"))) >= count)
        return sorted(texts(call(shard.port, "LRANGE", "done", "0", "-1")))

    for shard in (orders, mail):
        done(shard, JOBS // 10)
        shard.leader().kill()
    scratch.wait_for("the producer", producer.has_finished)
    for shard, job in ((orders, "OrderJob"), (mail, "MailJob")):
        expect(done(shard, JOBS), sorted(f"{job} {number}" for number in range(JOBS)), f"the jobs of {shard.name}")
        expect(call(shard.port, "SMEMBERS", "queues"), [shard.name], "the queues of a cluster")
    print(f"Sidekiq: each of {2 * JOBS} jobs has run once in its own cluster, although both leaders were killed")


def check_kubernetes(scratch: Scratch, programs: Path) -> None:
    require_programs({"kube-apiserver": "run make sharding-test, which downloads it"})
    main = Shard(scratch, programs, "main", 3)
    events = Shard(scratch, programs, "events", 3, main.certs)
    add_user = recipe(MANUAL.with_name("moving-from-etcd.md"), "user add kubernetes").splitlines()[0].split()[1:]
    for shard in (main, events):
        output([*shard.client, *add_user])
    output([programs / "apexkv", "certs", "--dir", main.certs, "user", "kubernetes"])
    command = recipe(MANUAL, "--etcd-servers-overrides").replace("certs/", shlex.quote(f"{main.certs}/")).replace("\\\n", "")
    for host, port in zip("abcdef", main.etcd_ports + events.etcd_ports, strict=True):
        command = command.replace(f"{host}.example:2379", f"localhost:{port}")
    expect(".example" in command, False, "the recipe names a further host")
    program, *flags, _ellipsis = shlex.split(command)
    server = ApiServer(program, Store(scratch), etcd_flags=flags)
    server.wait_ready()

    def create(name: str) -> None:
        event = {"metadata": {"name": name}, "involvedObject": {"kind": "ConfigMap", "namespace": "default", "name": name}}
        # A request that a killed node has failed may have taken effect.
        scratch.wait_for("an event", lambda: server.request("POST", EVENTS, event)[0] in (201, 409))
        scratch.wait_for("a ConfigMap", lambda: server.request("POST", CONFIG_MAPS, config_map(name))[0] in (201, 409))

    create("before")
    for shard in (main, events):
        shard.leader().kill()
    create("after")
    for resource, path, own, other in (("events", EVENTS, events, main), ("configmaps", CONFIG_MAPS, main, events)):
        expect([item["metadata"]["name"] for item in server.request("GET", path)[1]["items"]], ["after", "before"], resource)
        counts = [len(texts(call(shard.port, "KEYS", f"/registry/{resource}/default/*"))) for shard in (own, other)]
        expect(counts, [2, 0], f"the {resource} in their own cluster and in the other")
    for node in events.nodes:
        node.kill()
    expect(server.request("POST", CONFIG_MAPS, config_map("alone"))[0], 201, "a write without the cluster of the events")
    scratch.wait_for("/readyz to fail without the cluster of the events", lambda: server.request("GET", "/readyz")[0] != 200, 30)
    print("kube-apiserver: events and ConfigMaps are in their own clusters, and outlive both leaders")
