"""Turns a seed into the plan of a move. Consecutive seeds try each ending with each product, in both directions."""

import random
from dataclasses import dataclass

PRODUCTS = ["redis-7", "redis-8", "valkey", "etcd"]
# Events and endings are methods of GeneratedMove. A move survives all events.
EVENTS = ["kill_tool", "break_feed", "kill_leader", "lose_reply", "write_beside", "write_beside"]
CONFLICTS = ["overwrite_early", "create_early", "consume_early"]
REPLICA_FAULTS = ["fail_over", "failed_over_before", "restart_replica", "lose_replica"]


@dataclass(frozen=True)
class Plan:
    seed: int
    product: str
    is_way_back: bool
    scope: str
    # What the target has within the scope: "nothing", a "rehearsal", or the keys of "others", as after a mistyped command.
    target_has: str
    fences: bool
    persistence: str
    has_replica: bool
    events: list[str]
    ending: str


def make_plan(seed: int) -> Plan:
    pick = random.Random(seed)
    turn, place = divmod(seed, 2 * len(PRODUCTS))
    product, is_way_back = PRODUCTS[place // 2], place % 2 == 1
    is_redis = product != "etcd"
    endings = ["cut_over", "write_slowly", *CONFLICTS, "race_with_batch" if is_way_back else "cut_over"]
    if is_redis:
        endings += [*REPLICA_FAULTS, "break_disk" if is_way_back else "evict"]
    ending = endings[turn % len(endings)]
    events = pick.choices(EVENTS, k=pick.randrange(4))
    return Plan(
        seed=seed,
        product=product,
        is_way_back=is_way_back,
        scope=pick.choice(["all", "all", "prefix", "database" if is_redis else "prefix"]),
        target_has=pick.choice(["nothing", "rehearsal", "others"]),
        fences=ending != "write_slowly" and pick.random() < 0.85,
        persistence="rdb" if ending == "break_disk" else pick.choice(["rdb", "rdb", "aof", "aof", "none"]),
        has_replica=is_redis and (ending in REPLICA_FAULTS or pick.random() < 0.7),
        # These endings shorten --timeout, which an election may outlast.
        events=[event for event in events if event != "kill_leader" or ending not in ("failed_over_before", "lose_replica")],
        ending=ending,
    )
