"""Runs BullMQ and Celery on a scratch cluster while its leaders are killed, and compares BullMQ's speed with that on Redis.

Start it with `make queue-tests`. It exits with 1 if the cluster has lost a job, or a worker or a node has exited. It imports the
modules in tests/bench, which must be in PYTHONPATH.

An application has two roles. `produce` sends QUEUE_RATE numbered jobs a second until its input closes, and `work` runs them. Both find
the leader through the ports in QUEUE_SENTINELS. They append lines to the file QUEUE_JOURNAL: `sent N` when the library has confirmed a job,
`unconfirmed N` when it has raised an error instead, `dropped N` when a worker's library has received a job and then forgotten it, and
`done N` each time that a job runs.
"""

import argparse
import contextlib
import json
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

from processes import TIMEOUT_SECONDS, Failure, Process, Scratch, Timeout, output
from rounds import in_rounds
from servers import Cluster
from stores import Redis, Store

HERE = Path(__file__).resolve().parent
APPLICATIONS = {"bullmq": ["node", str(HERE / "bullmq_app.js")], "celery": [sys.executable, "-B", str(HERE / "celery_app.py")]}
WORKERS = 2
# An interrupted pop is redelivered within this time.
REDELIVERY_SECONDS = 25


def count(journal: Path, event: str) -> Counter[int]:
    """Returns how often the event is recorded for each job. Ignores a line that is still being written."""
    lines = journal.read_text().split("\n")[:-1]
    return Counter(int(line.split()[1]) for line in lines if line.startswith(f"{event} "))


def survive_kills(name: str, cluster: Cluster, options: argparse.Namespace) -> bool:
    """Prints what became of the application's jobs. Returns whether all that were confirmed have reached a worker."""
    scratch = cluster.scratch
    journal = scratch.folder / f"{name}.journal"
    journal.touch()
    sentinels = ",".join(map(str, cluster.sentinel_ports))
    environment = {"QUEUE_SENTINELS": sentinels, "QUEUE_JOURNAL": str(journal), "QUEUE_RATE": str(options.rate)}
    roles = ["produce"] + ["work"] * WORKERS
    producer, *workers = (scratch.start([*APPLICATIONS[name], role], environment, subprocess.PIPE) for role in roles)

    def done(processes: list[Process]) -> set[int]:
        # A process that fails ends any wait. One that exits with code 0 would not.
        for process in processes:
            if process.child.poll() == 0:
                raise subprocess.SubprocessError(f"a process has exited with code 0; its output is in {process.log}")
        return set(count(journal, "done"))

    def let_jobs_flow() -> None:
        newest = max(count(journal, "sent"), default=-1)
        scratch.wait_for(f"{name} to send and run another job", lambda: max(done([producer, *workers]), default=-1) > newest)
        time.sleep(options.interval)

    for _ in range(options.kills):
        let_jobs_flow()
        cluster.kill_leader()
    let_jobs_flow()
    producer.child.communicate(timeout=TIMEOUT_SECONDS)
    producer.kill()
    sent = set(count(journal, "sent"))
    with contextlib.suppress(Timeout):
        scratch.wait_for("all jobs", lambda: sent <= done(workers) | set(count(journal, "dropped")), options.patience)
    with contextlib.suppress(Timeout):
        scratch.wait_for("the dropped jobs", lambda: sent <= done(workers), REDELIVERY_SECONDS)
    for worker in workers:
        worker.has_finished()
        worker.kill()
    runs, unconfirmed = count(journal, "done"), set(count(journal, "unconfirmed"))
    lost, repeated = sent - set(runs), sum(times > 1 for times in runs.values())
    print(f"{name}: {options.kills} leaders killed; {len(sent)} jobs sent, {len(lost)} lost, {repeated} repeated", end="")
    print(f"; {len(unconfirmed)} unconfirmed, of which {len(unconfirmed & set(runs))} ran")
    dropped = lost & set(count(journal, "dropped"))
    for jobs, how in [(dropped, "dropped by the library after a worker had received them"), (lost - dropped, "LOST without explanation")]:
        if jobs:
            print(f"  {len(jobs)} {how}: {sorted(jobs)[:20]}")
    return lost == dropped


def compare_speed(cluster: Cluster, options: argparse.Namespace) -> None:
    """Measures both servers in turns, so that a temporary slowdown of the machine affects both."""
    redis = Redis(cluster.scratch, replicas=0)

    def measure(store: Store) -> list[float]:
        command = [*APPLICATIONS["bullmq"], "speed", store.ports[store.leader()], options.jobs]
        return list(json.loads(output(command, timeout=TIMEOUT_SECONDS + options.jobs / 100, warns=True)))

    rates = in_rounds("bullmq", [cluster, redis], options.rounds, measure).values()
    print(f"bullmq: medians of {options.rounds} pairs of {options.jobs} jobs, 50 at a time; three nodes, and Redis with appendfsync always")
    for index, what in enumerate(["added", "processed"]):
        ours, theirs = (statistics.median(run[index] for run in side) for side in rates)
        print(f"  jobs {what} per second: ApexKV {ours:.0f}, Redis {theirs:.0f}, ratio {ours / theirs:.2f}")


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError("give a whole number above 0")
    return int(text)


def parse_flags() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0], formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--server", type=Path, default="target/release/apexkv", help="the server binary")
    parser.add_argument("--scratch-in", type=Path, default="target", help="directory for the data and the logs, on a real disk")
    parser.add_argument("--only", nargs="+", choices=[*APPLICATIONS, "speed"], default=[*APPLICATIONS, "speed"], help="what to run")
    parser.add_argument("--kills", type=positive, default=5, help="leaders to kill under each application")
    parser.add_argument("--interval", type=positive, default=1, help="seconds for which jobs flow before each kill")
    parser.add_argument("--rate", type=positive, default=400, help="the most jobs sent per second")
    parser.add_argument("--patience", type=positive, default=120, help="seconds after which a job that has not run counts as lost")
    parser.add_argument("--jobs", type=positive, default=10_000, help="jobs in each run of the speed comparison")
    parser.add_argument("--rounds", type=positive, default=3, help="pairs of such runs")
    return parser.parse_args()


def main() -> int:
    options = parse_flags()
    # Stop the processes after SIGTERM too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    options.scratch_in.mkdir(parents=True, exist_ok=True)
    folder = Path(tempfile.mkdtemp(prefix="queues-", dir=options.scratch_in)).resolve()
    scratch = Scratch(folder)
    passed = False
    try:
        cluster = Cluster(scratch, options.server.resolve())
        results = [survive_kills(name, cluster, options) for name in APPLICATIONS if name in options.only]
        if "speed" in options.only:
            compare_speed(cluster, options)
        passed = all(results)
    except (Failure, OSError, subprocess.SubprocessError, KeyboardInterrupt) as error:
        print(f"run.py: {str(error) or 'interrupted'}", file=sys.stderr)
    finally:
        scratch.kill_all()
    if passed:
        shutil.rmtree(folder)
    else:
        print(f"The logs are kept in {folder}", file=sys.stderr)
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
