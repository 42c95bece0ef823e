"""Runs BullMQ and Celery on a scratch cluster while its leaders are killed, and compares BullMQ's speed with that on Redis.

Start it with `make queue-tests`. It exits with 1 if the cluster has lost a job, or a worker or a node has exited.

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

from servers import TIMEOUT_SECONDS, Cluster, Failure, Process, redis, require, wait_until

HERE = Path(__file__).resolve().parent
APPLICATIONS = {"bullmq": ["node", str(HERE / "bullmq_app.js")], "celery": [sys.executable, "-B", str(HERE / "celery_app.py")]}
WORKERS = 2
# An interrupted pop is redelivered within this time.
REDELIVERY_SECONDS = 25


def count(journal: Path, event: str) -> Counter[int]:
    """Returns how often the event is recorded for each job. Ignores a line that is still being written."""
    lines = journal.read_text().split("\n")[:-1]
    return Counter(int(line.split()[1]) for line in lines if line.startswith(f"{event} "))


def survive_kills(name: str, cluster: Cluster, folder: Path, options: argparse.Namespace) -> bool:
    """Prints what became of the application's jobs. Returns whether all that were confirmed have reached a worker."""
    journal = folder / f"{name}.journal"
    journal.touch()
    sentinels = ",".join(map(str, cluster.sentinel_ports))
    environment = {"QUEUE_SENTINELS": sentinels, "QUEUE_JOURNAL": str(journal), "QUEUE_RATE": str(options.rate)}
    with contextlib.ExitStack() as stack:
        producer, *workers = (
            stack.enter_context(Process([*APPLICATIONS[name], role], folder / f"{name}-{role}-{number}.log", environment))
            for number, role in enumerate(["produce"] + ["work"] * WORKERS)
        )

        def done(processes: list[Process]) -> set[int]:
            for process in processes:
                process.check_alive()
            return set(count(journal, "done"))

        def let_jobs_flow() -> None:
            newest = max(count(journal, "sent"), default=-1)
            require(lambda: max(done([producer, *workers]), default=-1) > newest, f"{name} to send and run another job")
            time.sleep(options.interval)

        for _ in range(options.kills):
            let_jobs_flow()
            cluster.kill_leader()
        let_jobs_flow()
        producer.child.communicate(timeout=TIMEOUT_SECONDS)
        sent = set(count(journal, "sent"))
        wait_until(lambda: sent <= done(workers) | set(count(journal, "dropped")), options.patience)
        wait_until(lambda: sent <= done(workers), REDELIVERY_SECONDS)
    runs, unconfirmed = count(journal, "done"), set(count(journal, "unconfirmed"))
    lost, repeated = sent - set(runs), sum(times > 1 for times in runs.values())
    print(f"{name}: {options.kills} leaders killed; {len(sent)} jobs sent, {len(lost)} lost, {repeated} repeated", end="")
    print(f"; {len(unconfirmed)} unconfirmed, of which {len(unconfirmed & set(runs))} ran")
    dropped = lost & set(count(journal, "dropped"))
    for jobs, how in [(dropped, "dropped by the library after a worker had received them"), (lost - dropped, "LOST without explanation")]:
        if jobs:
            print(f"  {len(jobs)} {how}: {sorted(jobs)[:20]}")
    return lost == dropped


def compare_speed(cluster: Cluster, folder: Path, options: argparse.Namespace) -> None:
    """Measures both servers in turns, so that a temporary slowdown of the machine affects both."""
    rates: list[list[list[float]]] = [[], []]
    with redis(folder) as redis_port:
        for round_number in range(options.rounds):
            for side in (round_number % 2, 1 - round_number % 2):
                port = redis_port if side else cluster.client_ports[cluster.leader()]
                command = [*APPLICATIONS["bullmq"], "speed", str(port), str(options.jobs)]
                rates[side].append(json.loads(subprocess.check_output(command, timeout=TIMEOUT_SECONDS + options.jobs / 100)))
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
    passed = False
    try:
        with contextlib.ExitStack() as stack:
            cluster = Cluster(options.server, folder, stack)
            results = [survive_kills(name, cluster, folder, options) for name in APPLICATIONS if name in options.only]
            if "speed" in options.only:
                compare_speed(cluster, folder, options)
            passed = all(results)
    except (Failure, OSError, subprocess.SubprocessError, KeyboardInterrupt) as error:
        print(f"run.py: {str(error) or 'interrupted'}", file=sys.stderr)
    if passed:
        shutil.rmtree(folder)
    else:
        print(f"The logs are kept in {folder}", file=sys.stderr)
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
