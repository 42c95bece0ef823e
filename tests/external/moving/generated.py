"""Runs the plan of a move under writers on both sides, and checks the promises of the tool.

1. After the exit code 0 without a caveat, the target has all writes, also after a kill or a failover. A fenced source takes none.
2. After any end, each value that others wrote to the target is there, or the printed commands bring it back.
3. Unless the plan's ending prevents that, the move exits with 0 and without a caveat. The target refuses nobody.
4. While the tool follows, it copies a key at no more than a kB a second.
"""

import random
import time
from collections.abc import Callable
from pathlib import Path

from keyspaces import BRIEF, DATABASE, LARGE_BYTES, Contents, EtcdKeys, RedisKeys
from moves import RunningMove, expect_move, run_printed, undo_commands
from plans import CONFLICTS, Plan
from processes import HOST, Failure
from stage import Application, Stage, require
from stores import info
from switchboard import Switchboard
from terminal import copy_on_terminal

Keys = RedisKeys | EtcdKeys

PERSISTENCE = {"rdb": ["--save", "3600 1"], "aof": ["--appendonly", "yes"], "none": []}
# What the tool says if an ending makes it fail, and the caveat that an ending may cause.
ERRORS = dict.fromkeys([*CONFLICTS, "race_with_batch"], "too early") | {"fail_over": "has failed over", "break_disk": "cannot save"}
CAVEATS = {"failed_over_before": "lost a replica", "lose_replica": "lost its replica", "restart_replica": "not fenced", "evict": "evicted"}


def takes_writes(keys: Keys) -> bool:
    try:
        keys.put(f"late:{BRIEF}", "1")
    except Failure:
        return False
    return True


def lacking(found: Contents, expected: Contents) -> Contents:
    return {name: value for name, value in expected.items() if found.get(name) != value}


class GeneratedMove:
    def __init__(self, stage: Stage, plan: Plan) -> None:
        self.stage, self.plan, self.cluster = stage, plan, stage.cluster
        self.pick = random.Random(plan.seed)
        self.old: Keys
        self.new: Keys
        if plan.product == "etcd":
            etcd = stage.start_etcd(1)
            self.old_process = etcd.nodes[0]
            self.old, self.new = EtcdKeys(etcd.etcd_ports[0]), EtcdKeys(self.cluster.etcd_ports[0])
        else:
            self.start_redis()
        self.source, self.target = (self.new, self.old) if plan.is_way_back else (self.old, self.new)
        self.board = Switchboard(stage.scratch, self.old.port)
        self.url = f"{'etcd' if plan.product == 'etcd' else 'redis'}://{HOST}:{self.board.port}"
        scope = {"all": "", "prefix": " --prefix app:", "database": f"/{DATABASE}"}[plan.scope]
        self.route = f"{'--to' if plan.is_way_back else '--from'} {self.url}{scope}"
        self.runs: list[RunningMove] = []
        # The acknowledged writes that the source may lose, and the writes of others to the target.
        self.acknowledged: Contents = {}
        self.foreign: Contents = {}

    def start_redis(self) -> None:
        plan, options = self.plan, self.stage.options
        program = {"redis-7": "redis-server", "redis-8": options.redis_8, "valkey": options.valkey}[plan.product]
        has_field_ttls = plan.product != "redis-7"
        port, self.old_process = self.stage.start_redis("--repl-diskless-sync-delay", 0, *PERSISTENCE[plan.persistence], program=program)
        self.old, self.new = RedisKeys(port, has_field_ttls), RedisKeys(self.cluster.ports[0], has_field_ttls)
        if plan.has_replica:
            replica, self.replica_process = self.stage.start_redis("--replicaof", HOST, port, program=program)
            self.replica = RedisKeys(replica, has_field_ttls)
            self.old.put(BRIEF, "1")
            self.wait_for("the replica", lambda: self.replica.is_linked() and "online" in info(port).get("slave0", ""))
            self.old.delete(BRIEF)

    def wait_for(self, what: str, condition: Callable[[], object]) -> None:
        self.stage.scratch.wait_for(what, condition)

    def run(self) -> None:
        self.prepare()
        churn = random.Random(self.plan.seed)

        def write(number: int) -> None:
            self.source.churn("app:", churn, number)
            self.source.put(f"app:write:{number}", "1")
            self.acknowledged[DATABASE, f"app:write:{number}"] = ("string", "1", False)
            time.sleep(0.02)

        self.application = Application(self.stage.scratch, write)
        try:
            self.start_tool(replaces=self.plan.target_has != "nothing")
            self.check_cost()
            for event in self.plan.events:
                getattr(self, event)()
                self.catch_up()
            # Only the cut-over ends the rest of this key.
            self.source.put("app:resting", "changed")
            self.catch_up()
            # From here on, the tool may fail.
            self.stage.scratch.processes.remove(self.move.process)
            getattr(self, self.plan.ending)()
            self.check_end()
        finally:
            self.application.stop()
            for move in self.runs:
                move.process.kill()
        self.check_foreign_values()

    def prepare(self) -> None:
        plan = self.plan
        self.source.fill("app:")
        self.source.put("app:stale", "1")
        self.source.put("app:resting", "r" * LARGE_BYTES)
        if plan.target_has == "rehearsal":
            RunningMove(self.cluster, f"{self.route} {self.fence_flag()}").following().cut_over()
            expect_move(self.cluster, "unfence" if plan.is_way_back else f"unfence --from {self.url}")
            self.require_unfenced()
        self.source.delete("app:stale")
        if plan.scope == "prefix":
            self.target.fill("beside:")
        if plan.target_has == "others":
            self.target.fill("app:other:")
        if plan.target_has != "nothing":
            self.target.put("app:text", "the target's own")
        self.foreign = self.target.contents()
        if plan.target_has == "others":
            code, shown = copy_on_terminal(self.cluster, f"{self.route} --replace", ["n"])
            require(code == 1 and self.target.contents() == self.foreign, f"a declined move changes nothing: {shown}")
        if plan.ending == "failed_over_before":
            self.promote()
            self.wait_for("the replica to leave", lambda: info(self.old.port)["connected_slaves"] == "0")

    def fence_flag(self) -> str:
        if not self.plan.fences:
            return "--no-fence"
        return "--fence-by-alarm" if self.plan.product == "etcd" and not self.plan.is_way_back else ""

    def start_tool(self, replaces: bool) -> None:
        # The tool waits twelve timeouts for a lost replica.
        timeout = "1s" if self.plan.ending in ("failed_over_before", "lose_replica") else "20s"
        flags = f"{self.fence_flag()} --max-pause 1m --timeout {timeout} {'--replace' if replaces else ''}"
        self.move = RunningMove(self.cluster, f"{self.route} {flags}")
        self.runs.append(self.move)
        self.move.following()

    def printed(self) -> str:
        return self.move.process.log.read_text()

    def has_ended(self) -> bool:
        return self.move.process.child.poll() is not None

    def is_following(self) -> bool:
        return self.printed().rfind('"following"') > self.printed().rfind('"copying"')

    def catch_up(self) -> None:
        """Waits until the tool has made a whole round."""
        for _ in range(2):
            self.wait_copied(f"app:probe:{self.pick.random()}")

    def wait_copied(self, key: str) -> None:
        self.source.put(key, "1")
        self.wait_for("a round", lambda: self.target.get(key) and self.is_following())

    def write_foreign(self, key: str) -> None:
        self.target.put(key, "z")
        self.foreign[DATABASE, key] = ("string", "z", False)

    def promote(self) -> None:
        self.replica.run(["REPLICAOF", "NO", "ONE"], ["SET", "app:promoted", 1])
        if not self.plan.is_way_back:
            self.acknowledged[DATABASE, "app:promoted"] = ("string", "1", False)

    # The events.

    def kill_tool(self) -> None:
        self.move.process.kill()
        self.start_tool(replaces=True)

    def break_feed(self) -> None:
        self.board.switch(self.old.port)

    def kill_leader(self) -> None:
        node = self.cluster.nodes[self.cluster.leader()]
        node.kill()
        self.cluster.leader()
        node.start()
        self.wait_for("the cluster", self.new.contents)

    def lose_reply(self) -> None:
        self.board.hold_at(b"lost-reply")
        key = f"app:{self.pick.random()}"
        self.source.put(key if self.plan.is_way_back else f"{key}:lost-reply", "lost-reply")
        self.board.wait_holding()
        self.board.lose_reply()
        self.source.put(key, "again")

    def write_beside(self) -> None:
        """Another application writes within the scope, and the tool gets reasons to delete its keys."""
        key = f"app:neighbour:{self.pick.random()}"
        self.write_foreign(key)
        if isinstance(self.source, RedisKeys):
            self.source.run(["MULTI"], ["SET", key, 1], ["DEL", key], ["EXEC"])
        elif isinstance(self.target, EtcdKeys):
            lease = self.source.grant()
            self.source.put(f"{key}:lock", "held", lease)
            self.catch_up()
            self.target.put(f"{key}:{BRIEF}", "held", lease)
            self.source.call("lease/revoke", ID=lease)
            self.break_feed()
            self.catch_up()
            require(self.target.get(f"{key}:{BRIEF}"), "a lease stays while it holds the key of another client")

    # The endings.

    def cut_over(self) -> None:
        if not self.plan.fences:
            self.application.stop()
        if self.plan.is_way_back and self.plan.has_replica and self.plan.ending == "cut_over":
            self.replica.run(["CLIENT", "PAUSE", 4_000, "WRITE"])
            self.source.put("app:last", "1")
        self.move.file.touch()

    def write_slowly(self) -> None:
        self.application.stop()
        deletes = self.plan.seed % 3 != 0
        for number in range(8):
            self.source.put(f"app:slow:{number}", "1")
        self.catch_up()
        for number in range(8):
            if deletes:
                self.source.delete(f"app:slow:{number}")
            else:
                self.source.put(f"app:slow:{number}", "2")
            self.move.file.touch()
            time.sleep(0.5)

    def overwrite_early(self, key: str = "app:shared") -> None:
        self.wait_copied("app:shared")
        self.write_foreign(key)
        self.source.put(key, "2")
        self.cut_over()

    def create_early(self) -> None:
        self.overwrite_early("app:new")

    def consume_early(self) -> None:
        if isinstance(self.target, RedisKeys) and isinstance(self.source, RedisKeys):
            self.source.run(["RPUSH", "app:jobs", 1, 2])
            self.catch_up()
            self.target.run(["LPOP", "app:jobs", self.pick.randint(1, 2)])
            self.source.run(["RPUSH", "app:jobs", 3])
        else:
            self.wait_copied("app:jobs")
            self.target.delete("app:jobs")
            self.source.put("app:jobs", "2")
        self.cut_over()

    def race_with_batch(self) -> None:
        """The early write comes after the tool has looked at the key."""
        self.wait_copied("app:shared")
        self.board.hold_at(b"racing value")
        self.source.put("app:shared", "racing value")
        self.board.wait_holding()
        self.write_foreign("app:shared")
        self.board.is_released.set()
        self.cut_over()

    def fail_over(self) -> None:
        self.promote()
        self.cut_over()

    def failed_over_before(self) -> None:
        self.application.stop()
        self.cut_over()

    def lose_replica(self) -> None:
        self.application.stop()
        self.replica_process.kill()
        self.wait_for("the replica to leave", lambda: info(self.old.port)["connected_slaves"] == "0")
        self.cut_over()

    def restart_replica(self) -> None:
        self.lose_replica()
        self.wait_for("the cut-over", lambda: self.has_ended() or "for its return" in self.printed())
        require(not self.has_ended(), f"the cut-over waits for the replica: {self.printed()}")
        self.replica_process.start()

    def break_disk(self) -> None:
        redis = RedisKeys(self.old.port)
        redis.run(["CONFIG", "SET", "stop-writes-on-bgsave-error", self.pick.choice(["yes", "no"])])
        folder = Path(redis.run(["CONFIG", "GET", "dir"]).removeprefix("dir "), "dump.rdb")
        folder.unlink(missing_ok=True)
        folder.mkdir()
        self.cut_over()
        self.wait_for("the end of the move", self.has_ended)
        folder.rmdir()
        redis.run(["SAVE"])

    def evict(self) -> None:
        redis = RedisKeys(self.old.port)
        self.acknowledged[DATABASE, "app:session"] = ("string", "a", True)
        redis.run(["CONFIG", "SET", "maxmemory-policy", "volatile-lru", "maxmemory", 1])
        self.wait_for("an eviction", lambda: not redis.get("app:session"))
        redis.run(["CONFIG", "SET", "maxmemory", 0])
        self.cut_over()

    # The checks.

    def check_cost(self) -> None:
        before, began = self.board.metered_bytes, time.monotonic()
        for _ in range(3):
            self.application.wait_for_writes(2)
            self.catch_up()
        # A stalled application allows one more copy, for which the tool also reads the target's value.
        budget = 1000 * (time.monotonic() - began) + 2 * LARGE_BYTES
        require(self.board.metered_bytes - before <= budget, f"following costs {budget:.0f} bytes at most")

    def require_unfenced(self) -> None:
        require(takes_writes(self.source), "the source takes writes again")
        if self.plan.has_replica:
            require(self.replica.run(["CONFIG", "GET", "min-replicas-to-write"]).endswith(" 0"), "the replica is unfenced")

    def check_end(self) -> None:
        plan = self.plan
        if plan.ending in ERRORS:
            self.move.expect_end(1, ERRORS[plan.ending])
            self.require_unfenced()
            return
        caveats = self.move.expect_end(0, '"done"')["caveats"]
        self.application.stop()
        excuses = [CAVEATS[plan.ending]] if plan.ending in CAVEATS else []
        if plan.is_way_back and plan.persistence == "none":
            excuses.append("neither save points")
        require(all(any(excuse in caveat for excuse in excuses) for caveat in caveats), f"each caveat has a cause: {caveats}")
        if plan.ending in ("failed_over_before", "lose_replica"):
            require(CAVEATS[plan.ending] in str(caveats), "the lost replica is a caveat")
        expected = {name: value for name, value in self.source.contents().items() if plan.scope != "database" or name[0] == DATABASE}
        self.require_keys("the target", self.target, expected)
        if not caveats:
            self.check_after_crashes(expected | self.acknowledged)

    def require_keys(self, what: str, keys: Keys, expected: Contents) -> None:
        found = keys.contents()
        require(not lacking(found, expected), f"{what} has all writes: {list(lacking(found, expected))[:5]}")
        extra = [key for database, key in found.keys() - expected.keys() if database == DATABASE and key.startswith("app:")]
        require(all("neighbour" in key for key in extra), f"{what} has no deleted key: {extra[:5]}")

    def check_after_crashes(self, expected: Contents) -> None:
        plan = self.plan
        if plan.is_way_back and plan.has_replica:
            self.require_keys("the target's replica", self.replica, expected)
        require(takes_writes(self.source) != plan.fences, "exactly a fenced source refuses writes")
        for process in [self.old_process, *self.cluster.nodes]:
            process.kill()
        if plan.has_replica:
            self.replica.run(["REPLICAOF", "NO", "ONE"])
            require(takes_writes(self.replica) == (plan.is_way_back or not plan.fences), "the promoted replica is fenced like its primary")
        for process in [self.old_process, *self.cluster.nodes]:
            process.start()
        self.wait_for("the target", lambda: takes_writes(self.target))
        self.require_keys("the restarted target", self.target, expected)
        if plan.fences and (plan.is_way_back or plan.product == "etcd"):
            self.wait_for("the source", self.source.contents)
            require(not takes_writes(self.source), "the restarted source refuses writes")

    def check_foreign_values(self) -> None:
        missing = lacking(self.target.contents(), self.foreign)
        if self.plan.is_way_back and self.plan.has_replica and missing:
            # Otherwise each command would wait a minute for the replica.
            self.replica_process.kill()
            self.replica_process.start()
            self.wait_for("the replica", self.replica.is_linked)
        for command in undo_commands("".join(move.process.log.read_text() for move in self.runs)):
            if missing:
                run_printed(self.cluster, command)
                missing = lacking(self.target.contents(), missing)
        require(not missing, f"the values of others are there, or come back: {list(missing)[:5]}")
