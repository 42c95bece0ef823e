"""The client of the last release backs up a full entry, which is longer than any reply that it accepts."""

from observed import observed_cluster
from processes import HOST, Failure, output
from resp import array, ask, command, expect_equal
from suite import MIB, Suite
from timings import Size


def old_backup(suite: Suite) -> None:
    if not suite.old:
        raise Failure("name the programs of the last release with --old")
    items = Size(suite.scaled(1_000_000), 34).values()
    with suite.case(f"one RPUSH of {len(items):,} items") as case, observed_cluster(suite) as cluster:
        scratch = cluster.scratch
        backup = scratch.folder / "state.backup"
        with cluster.undisturbed():
            ask(cluster.follower_port(), command("RPUSH list", *items))
            output([suite.old / "apexkv-client", *cluster.client_flags, "backup", backup])
        scratch.kill_all()

        port = scratch.port()
        flags = ["--id", f"{HOST}:{scratch.port()}", "--data-dir", scratch.new_folder("restored")]
        flags += ["--listen-client", f"{HOST}:{port}", "--listen-admin", f"{HOST}:{scratch.port()}"]
        output([suite.new / "apexkv", "restore", backup, *flags])
        scratch.start([suite.new / "apexkv", *flags])
        scratch.wait_for("the restored node", lambda: ask(port, command("LLEN list")))
        expect_equal(ask(port, command("LRANGE list 0 -1")), array(items), "the restored list")
        case.note = f"restored from {backup.stat().st_size // MIB} MiB"
