"""The part of run.py in which two copies of each application share a cluster, with equal names for keys and channels."""

from argparse import Namespace
from collections.abc import Sequence
from pathlib import Path

import redis  # type: ignore[import-not-found]
from deployment import Access, Deployment
from processes import HOST, Failure, Scratch, output
from restarts import RECOVERY_SECONDS, report
from workload import HERE, PYTHON, Workload

DATABASES = {"leaving": 3, "staying": 4}
FLOW_SECONDS = 5


def add_confined_user(cluster: Deployment, user: str, port: int) -> str:
    """Returns the URL of the manual's recipe."""
    secret: Path = cluster.certs / f"{user}.secret"
    output([*cluster.client, "user", "add", user, "--database", DATABASES[user], "--secret-to", secret])
    return f"redis://{user}:{secret.read_text().strip()}@{HOST}:{port}/{DATABASES[user]}"


def shut_celery_down(workload: Workload) -> None:
    """Celery broadcasts the command to all workers that hear its channel."""
    for app in workload.applications:
        if app.name == "celery":
            variables = [f"{name}={value}" for name, value in app.environment.items()]
            output(["env", "--chdir", HERE, *variables, *PYTHON, "-c", "from celery_app import app; app.control.shutdown()"])
    workload.wait_for("Celery to shut down", lambda app: app.name != "celery" or app.exits >= len(app.workers))


def flush(urls: dict[str, str]) -> None:
    clients = {user: redis.from_url(url) for user, url in urls.items()}
    for user, client in clients.items():
        client.set("marker", user)
    clients["leaving"].flushall()
    clients["leaving"].script_flush()
    markers = [client.get("marker") for client in clients.values()]
    if markers != [None, b"staying"]:
        raise Failure(f"after the first user's FLUSHALL, the users have the markers {markers}")


def side_by_side(scratch: Scratch, names: Sequence[str], options: Namespace) -> bool:
    """Each copy has its own payload, so a job that reaches the other copy fails there, and is lost here."""
    cluster = Deployment(scratch, options.server, Access.TLS_AND_LOGIN, has_slow_disks=False)
    port = scratch.port()
    cluster.start_proxy(port)
    urls = {user: add_confined_user(cluster, user, port) for user in DATABASES}
    leaving, staying = (
        Workload(scratch, names, options.rate, {"QUEUE_URL": url, "QUEUE_SENTINELS": "", "QUEUE_PADDING": user}, copy=f"-{user}")
        for user, url in urls.items()
    )
    leaving.flow(FLOW_SECONDS)
    leaving.finish(options.patience)
    report("The first copy, beside the second", leaving, [])
    is_flawless = all(app.tally().is_flawless() for app in leaving.applications)
    shut_celery_down(leaving)
    flush(urls)
    staying.flow(FLOW_SECONDS)
    stuck = staying.wait_for_progress(RECOVERY_SECONDS)
    staying.finish(options.patience)
    report("The second copy, while the first works, shuts down and flushes", staying, stuck)
    return is_flawless and not stuck and all(app.tally().is_flawless() for app in staying.applications)
