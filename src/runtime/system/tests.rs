use super::*;

/// Names and contents.
type Files = [(&'static str, &'static str)];

/// A machine with 8 GiB and 5,000 threads, of which 900 run, and these files.
fn machine(files: &Files) -> tempfile::TempDir {
    let root = tempfile::tempdir().expect("a scratch directory");
    let usual = [
        ("proc/meminfo", "MemTotal:        8388608 kB\nMemFree:          123456 kB\n"),
        ("proc/loadavg", "0.20 0.18 0.12 1/900 11206\n"),
        ("proc/sys/kernel/threads-max", "5000\n"),
    ];
    for (name, content) in usual.iter().chain(files) {
        let path = root.path().join(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("the scratch directory is writable");
        fs::write(path, content).expect("the scratch directory is writable");
    }
    root
}

fn memory_plan_in(root: &Path) -> MemoryPlan {
    memory_limits_in(root, u64::MAX).plan
}

#[test]
fn a_hidden_parent_limits_the_memory_but_does_not_stop_an_index_that_has_outgrown_its_share() {
    let machine = machine(&[
        ("proc/self/cgroup", "4:memory:/ecs/task/container\n"),
        ("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n"),
        ("sys/fs/cgroup/memory/memory.stat", "rss 5\nhierarchical_memory_limit 1000000\n"),
    ]);
    let plan = memory_plan_in(machine.path());
    assert_eq!((plan.physical, plan.physical_max), (1_000_000, 1_000_000));
    assert_eq!([500_000, 700_000].map(|loaded| plan.index_bytes(loaded)), [600_000, 1_000_000]);
}

#[test]
fn the_flag_only_lowers_the_limit() {
    let machine = machine(&[("proc/self/cgroup", "0::/\n"), ("sys/fs/cgroup/memory.max", "2000\n")]);
    let found = [1_000, 3_000].map(|stated| memory_limits_in(machine.path(), stated));
    assert_eq!(found.map(|limits| limits.plan.physical), [1_000, 2_000]);
    assert_eq!(found.map(|limits| limits.source), [MemorySource::Flag, MemorySource::Group("memory.max")]);
}

#[test]
fn an_unreadable_limit_is_not_taken_for_no_limit() {
    let cases = [
        ("sys/fs/cgroup/memory.max", "max\n", true),
        ("sys/fs/cgroup/memory.max", "", false),
        ("sys/fs/cgroup/memory.max/is-a-directory", "", false),
        ("proc/meminfo", "", false),
    ];
    for (name, content, is_complete) in cases {
        let machine = machine(&[("proc/self/cgroup", "0::/\n"), (name, content)]);
        assert_eq!(memory_limits_in(machine.path(), u64::MAX).is_complete, is_complete, "{name}: {content:?}");
    }
}

#[test]
fn the_sockets_of_a_shared_group_count_only_against_its_limit() {
    let cases = [
        ("1\n", MemorySource::Flag, Some(4_096)),
        ("1\n2\n", MemorySource::Flag, None),
        ("1\n2\n", MemorySource::Group("memory.max"), Some(4_096)),
    ];
    for (processes, source, expected) in cases {
        let machine = machine(&[
            ("proc/self/cgroup", "0::/kv\n"),
            ("sys/fs/cgroup/memory.stat", "sock 999999\n"),
            ("sys/fs/cgroup/kv/memory.stat", "sock_throttled 7\nsock 4096\n"),
            ("sys/fs/cgroup/kv/cgroup.procs", processes),
        ]);
        assert_eq!(socket_bytes_in(machine.path(), source), expected, "{processes:?}, {source}");
    }
}

#[test]
fn memory_is_the_smallest_limit_of_all_groups() {
    const GROUP: &str = "0::/apps.slice/kv.service\n";
    let cases: [(&str, &Files, u64); 6] = [
        ("no groups", &[], 8 << 30),
        (
            "no limit",
            &[("proc/self/cgroup", GROUP), ("sys/fs/cgroup/apps.slice/kv.service/memory.max", "max\n")],
            8 << 30,
        ),
        (
            "own limit",
            &[("proc/self/cgroup", GROUP), ("sys/fs/cgroup/apps.slice/kv.service/memory.max", "268435456\n")],
            256 << 20,
        ),
        (
            "limit of the group around it",
            &[("proc/self/cgroup", GROUP), ("sys/fs/cgroup/apps.slice/memory.max", "1048576\n")],
            1 << 20,
        ),
        ("a container", &[("proc/self/cgroup", "0::/\n"), ("sys/fs/cgroup/memory.max", "1048576\n")], 1 << 20),
        (
            "a container of version 1",
            &[
                ("proc/self/cgroup", "5:pids:/docker/1\n4:memory:/docker/1\n"),
                ("sys/fs/cgroup/memory/memory.limit_in_bytes", "1048576\n"),
            ],
            1 << 20,
        ),
    ];
    for (case, files, expected) in cases {
        assert_eq!(memory_plan_in(machine(files).path()).physical, expected, "{case}");
    }
}

#[test]
fn keys_get_six_tenths_of_a_small_group() {
    let group = [("proc/self/cgroup", "0::/\n"), ("sys/fs/cgroup/memory.max", "1000000\n")];
    assert_eq!(memory_plan_in(machine(&group).path()).index_bytes(0), 600_000);
    assert_eq!(memory_plan_in(machine(&group).path()).index_bytes(700_000), 600_000);
}

#[test]
fn memory_high_lowers_the_budgets_but_does_not_stop_an_index_that_has_outgrown_its_share() {
    let machine = machine(&[
        ("proc/self/cgroup", "0::/apps/kv\n"),
        ("sys/fs/cgroup/apps/kv/memory.high", "max\n"),
        ("sys/fs/cgroup/apps/kv/memory.max", "268435456\n"),
        ("sys/fs/cgroup/apps/memory.high", "1000000\n"),
    ]);
    assert_eq!(memory_plan_in(machine.path()).physical, 1_000_000);
    assert_eq!(memory_plan_in(machine.path()).index_bytes(500_000), 600_000);
    assert_eq!(memory_plan_in(machine.path()).index_bytes(700_000), 1_000_000);
    assert_eq!(memory_for_clients(&memory_plan_in(machine.path())).0, 1_506);
}

#[test]
fn a_small_group_has_memory_for_few_connections() {
    let group = [("proc/self/cgroup", "0::/\n"), ("sys/fs/cgroup/memory.max", "268435456\n")];
    assert_eq!(memory_for_clients(&memory_plan_in(machine(&group).path())).0, 1_506);
}

#[test]
fn clients_leave_a_node_the_threads_that_it_needs() {
    // free threads, peers, for clients
    let cases = [
        (usize::MAX, 2, usize::MAX - 132),
        (10_000, 2, 9_868),
        (10_000, 6, 9_828),
        (264, 2, 132),
        (263, 2, 132),
        (100, 2, 50),
        (100, 6, 50),
        (3, 0, 2),
        (1, 0, 1),
        (0, 0, 1),
    ];
    for (free, peers, expected) in cases {
        assert_eq!(share_of_clients(free, peers), expected, "{free} free threads, {peers} peers");
    }
}

#[test]
fn threads_are_those_that_the_tightest_limit_leaves() {
    let group = [
        ("proc/self/cgroup", "0::/kv\n"),
        ("sys/fs/cgroup/kv/pids.max", "400"),
        ("sys/fs/cgroup/kv/pids.current", "3"),
    ];
    let processes = [("proc/17/task/17/comm", "a"), ("proc/17/task/18/comm", "b"), ("proc/20/task/20/comm", "c")];
    assert_eq!(free_threads(machine(&[]).path(), None), (4100, "kernel.threads-max"));
    assert_eq!(free_threads(machine(&group).path(), None).0, 397);
    let machine = machine(&processes);
    let user = fs::metadata(machine.path()).expect("it is there").uid();
    assert_eq!(free_threads(machine.path(), Some((150, user))), (147, "ulimit -u"));
    assert_eq!(free_threads(machine.path(), Some((150, user + 1))), (150, "ulimit -u"));
}
