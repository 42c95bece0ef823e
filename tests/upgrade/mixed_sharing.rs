//! A confined user in a cluster with nodes of the last release, which knows no confinement. Any command may be refused
//! there, but none may show or change another database.

use crate::harness::programs::{FIXTURES, Form, Sender, Step, program, words};
use crate::harness::redis::{Redis, Reply};
use crate::harness::tool::run;
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, STEADY};
use crate::nodes::{client_command, new, old};
use apexkv_kit::resp::Value;
use apexkv_kit::seed;
use rand::SeedableRng;
use rand::rngs::StdRng;

/// Every value of the other databases has this text.
const BYSTANDER: &str = "bystander";
const TENANT: Sender<'_> = Sender { owner: "tenant", home: 3, neighbour: "root", neighbours_home: 0 };
const SECRET: &str = "0f3c9a7e51d24b68a0c7e3f19b5d8246";
const OLD_NODE: usize = 0;

fn log_in(address: &str, user: &str, secret: &[u8]) -> Option<Redis> {
    let mut redis = Redis::connect(address).expect("the port is open");
    let reply = redis.value(vec!["AUTH".into(), user.into(), secret.into()]);
    (!reply.is_error()).then_some(redis)
}

fn other_databases() -> impl Iterator<Item = u8> {
    (0..16).filter(|database| *database != TENANT.home)
}

fn read_other_databases(root: &mut Redis) -> Vec<Value> {
    let mut contents = Vec::new();
    for database in other_databases() {
        assert_eq!(root.run(&format!("SELECT {database}")), Reply::ok());
        let names = root.value(words("KEYS *"));
        let dumps: Vec<_> = names.items().iter().map(|name| vec!["DUMP".into(), name.bytes()]).collect();
        contents.extend(root.values(&dumps));
        contents.push(names);
    }
    contents
}

fn commands_of(step: &Step) -> Vec<Vec<Vec<u8>>> {
    let select = words(&format!("SELECT {}", step.database));
    match step.form {
        Form::Plain => vec![select, step.args.clone()],
        Form::Multi => vec![select, words("MULTI"), step.args.clone(), words("EXEC")],
        Form::Script => {
            let script = format!("redis.call('SELECT', {}) return redis.call(unpack(ARGV))", step.database);
            vec![[vec!["EVAL".into(), script.into(), "0".into()], step.args.clone()].concat()]
        }
    }
}

/// Returns the number of steps that have succeeded.
fn run_program(address: &str, steps: &[Step]) -> usize {
    let Some(mut tenant) = log_in(address, TENANT.owner, SECRET.as_bytes()) else { return 0 };
    let keeps_connection = |step: &&Step| {
        !matches!(step.group, "connection" | "transactions")
            && !step.name.ends_with("subscribe")
            && step.name != "monitor"
    };
    let mut successes = 0;
    for step in steps.iter().filter(keeps_connection) {
        let reply = tenant.values(&commands_of(step)).pop().expect("it has a reply");
        let leaves = reply.leaves();
        let leak = leaves.iter().find(|leaf| format!("{leaf:?}").contains(BYSTANDER));
        assert_eq!(leak, None, "{step:?} at {address}");
        successes += usize::from(!leaves.iter().any(Value::is_error));
    }
    successes
}

#[test]
fn a_confined_user_stays_in_its_database_at_nodes_and_under_leaders_of_either_version() {
    let mut cluster = Cluster::new(3).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS);
    cluster = cluster.with_flags(&["--tls-mode", "allow"]);
    cluster.certify(&new());
    cluster.nodes[OLD_NODE].binary = old();
    cluster.start_all();
    cluster.wait_all_upgraded();
    cluster.transfer_to(1);
    let secret_file = cluster.scratch().join("tenant.secret");
    std::fs::write(&secret_file, SECRET).expect("the scratch directory is writable");
    let mut add = client_command(&cluster, &cluster.nodes[1], &new());
    let added = run(add.args(["user", "add", TENANT.owner, "--database", "3", "--secret-from"]).arg(&secret_file));
    assert_eq!(added.code, Some(0), "{}", added.output());

    let root_secret = cluster.nodes[1].root.clone().expect("the cluster has users");
    let as_root = || log_in(&cluster.nodes[1].client_address, "root", &root_secret).expect("root may log in");
    let mut root = as_root();
    for database in other_databases() {
        root.run(&format!("SELECT {database}"));
        root.pipeline(&FIXTURES.replace("OWNER", BYSTANDER).split("; ").collect::<Vec<_>>());
    }
    assert!(format!("{:?}", root.value(words("GET string2"))).contains(BYSTANDER), "a leak would show");
    let before = read_other_databases(&mut root);

    let rng = &mut StdRng::seed_from_u64(seed());
    for leader in [1, OLD_NODE] {
        cluster.transfer_to(leader);
        for (number, node) in cluster.nodes.iter().enumerate() {
            let steps = program(rng, TENANT);
            let successes = run_program(&node.client_address, &steps);
            let is_all_new = leader != OLD_NODE && number != OLD_NODE;
            assert!(!is_all_new || 4 * successes > steps.len(), "only {successes} calls have succeeded");
            assert!(read_other_databases(&mut as_root()) == before, "changed through node {number} under {leader}");
        }
    }
}
