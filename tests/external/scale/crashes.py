"""Kills the leader, or cuts the power, in each phase of a large entry. It takes effect wholly or not at all."""

import contextlib
import itertools
import random
import time
from collections.abc import Iterator
from enum import Enum

from observed import executor_seconds, node_status, poll, repeating
from power import PoweredCluster
from processes import Failure, scratch_in
from resp import REPLY_TIMEOUT_SECONDS, Connection, array, ask, bulk, command, expect_equal, script, strings
from suite import Suite, expect

RESEND_SECONDS = 1.0
# Only the first attempt that takes effect does the work, so a later one cannot complete a partial entry.
SCRIPT = """
    local attempt = ARGV[1]
    redis.call('RPUSH', 'attempts', attempt)
    if redis.call('SETNX', 'winner', attempt) == 1 then
        for i = 0, ARGV[2] - 1 do
            redis.call('SET', 'key:' .. i, attempt .. ':' .. i)
            redis.call('RPUSH', 'list', attempt .. ':' .. i)
        end
    end
    return redis.call('GET', 'winner')"""


class Phase(Enum):
    RUN = "while the script runs"
    TRANSFER = "during the transfer"
    SYNC = "during the sync"
    APPLY = "during apply"
    ACKNOWLEDGED = "after the reply"

    def is_committed(self) -> bool:
        return self in (Phase.APPLY, Phase.ACKNOWLEDGED)


class Trial:
    """One large script, sent to a follower."""

    def __init__(self, cluster: PoweredCluster, size: int) -> None:
        self.cluster = cluster
        self.count = size // 2
        self.leader = cluster.leader()
        self.port = cluster.ports[cluster.follower()]

    def request(self, attempt: int) -> bytes:
        return script(SCRIPT, attempt, self.count)

    def advance_to(self, phase: Phase, connection: Connection) -> None:
        """Sends the first attempt, and returns while it is in `phase`."""
        cluster = self.cluster
        leader = cluster.nodes[self.leader]
        idle_seconds = executor_seconds(leader)
        if phase == Phase.TRANSFER:
            # Less than half of the entry.
            cluster.network.isolate_after(self.leader, 40 * self.count)
        if phase in (Phase.SYNC, Phase.APPLY):
            cluster.hold_large_syncs()
        connection.send(self.request(1))
        if phase == Phase.RUN:
            poll("the run", lambda: executor_seconds(leader) > idle_seconds + self.count * 1e-6)
        elif phase == Phase.TRANSFER:
            poll("the transfer", lambda: cluster.network.isolated is not None)
        elif phase == Phase.ACKNOWLEDGED:
            expect_equal(connection.replies(), bulk(1), "the reply")
        else:
            poll("the syncs", cluster.all_syncs_are_held)
        if phase == Phase.APPLY:
            cluster.release_syncs()
            poll("apply", self.leader_applies)

    def leader_applies(self) -> bool:
        status = node_status(self.cluster, self.leader)
        return bool(status["commit_index"] > status["applied_index"])

    def end_holds(self) -> None:
        self.cluster.release_syncs()
        self.cluster.network.heal(breaks_connections=True)

    def resend(self) -> int:
        """Like a library that reconnects after a second. Returns the attempt that was acknowledged."""
        deadline = time.monotonic() + REPLY_TIMEOUT_SECONDS
        attempts = itertools.count(2)
        while time.monotonic() < deadline:
            attempt = next(attempts)
            with contextlib.suppress(TimeoutError):
                ask(self.port, self.request(attempt), RESEND_SECONDS)
                return attempt
        raise Failure("no attempt was acknowledged")

    def read_sample(self) -> None:
        keys = ["winner", *(f"key:{index}" for index in range(0, self.count, self.count // 50))]
        found = len(strings(ask(self.port, command("MGET", *keys))))
        expect(found in (0, len(keys)), f"a reader saw {found} of {len(keys)} keys")

    def effective_attempts(self) -> list[int]:
        """Checks that the first of them has done all the work, and that none has taken effect twice."""
        attempts = list(map(int, strings(ask(self.port, command("LRANGE attempts 0 -1")))))
        expect(len(set(attempts)) == len(attempts), f"these attempts took effect: {attempts}")
        if not attempts:
            expect_equal(ask(self.port, command("KEYS *")), array(["ready"]), "the keys")
            return attempts
        values = array([f"{attempts[0]}:{index}" for index in range(self.count)])
        keys = [f"key:{index}" for index in range(self.count)]
        expect_equal(ask(self.port, command("LRANGE list 0 -1")), values, "the list")
        expect_equal(ask(self.port, command("MGET", *keys)), values, "the keys")
        return attempts

    def check_all_nodes(self, phase: Phase, acknowledged: int) -> str:
        """Only a leader answers reads from its own data, so each node leads in turn."""
        self.cluster.wait_ready()
        winners = set()
        for node in range(len(self.cluster.nodes)):
            self.cluster.make_leader(node)
            attempts = self.effective_attempts()
            expect(acknowledged in attempts, f"attempt {acknowledged} was acknowledged, but only {attempts} are there")
            winners.add(attempts[0])
        expect(len(winners) == 1, f"the nodes hold the work of different attempts: {winners}")
        expect(winners == {1} or not phase.is_committed(), "the committed entry was lost")
        return f"attempt {winners.pop()} of {acknowledged} did the work"


@contextlib.contextmanager
def new_trial(suite: Suite) -> Iterator[Trial]:
    with scratch_in(suite.scratch_in) as scratch:
        yield Trial(PoweredCluster(scratch, suite.new), suite.size)


def kill_leaders(suite: Suite) -> None:
    for phase in (Phase.RUN, Phase.TRANSFER, Phase.SYNC, Phase.APPLY):
        with suite.case(phase.value) as case, new_trial(suite) as trial:
            leader = trial.cluster.nodes[trial.leader]
            with repeating(trial.read_sample, 0.01):
                with Connection(trial.port) as first:
                    gives_up = time.monotonic() + RESEND_SECONDS
                    trial.advance_to(phase, first)
                    leader.kill()
                    trial.end_holds()
                    time.sleep(max(0, gives_up - time.monotonic()))
                acknowledged = trial.resend()
            leader.start()
            case.note = trial.check_all_nodes(phase, acknowledged)


def cut_power(suite: Suite) -> None:
    chance = random.Random(suite.seed)
    for phase in (Phase.TRANSFER, Phase.SYNC, Phase.APPLY, Phase.ACKNOWLEDGED):
        with suite.case(phase.value) as case, new_trial(suite) as trial:
            with Connection(trial.port) as first:
                trial.advance_to(phase, first)
                lost = trial.cluster.cut_power(chance)
            expect(lost or phase != Phase.SYNC, "the cut has torn no write")
            trial.end_holds()
            for node in trial.cluster.nodes:
                node.start()
            trial.cluster.wait_ready()
            trial.effective_attempts()
            case.note = f"{lost:,} pages lost; {trial.check_all_nodes(phase, trial.resend())}"
