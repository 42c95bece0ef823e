use super::*;
use apexkv_client::testing::MemoryNode;

fn settings(node: &MemoryNode) -> LoadSettings {
    LoadSettings {
        endpoints: vec![node.endpoint()],
        prefix: "test".to_owned(),
        writers: 0,
        mixed: 1,
        redis: false,
        coordination: false,
        queues: false,
        etcd_endpoints: Vec::new(),
        proxy: None,
        scratch_admin_ports: Vec::new(),
        keys: 1,
        rate: None,
        depth: 1,
        value_bytes: 0,
        attempt_timeout: Duration::from_secs(5),
        patience: Duration::from_secs(5),
        seed: 1,
        show_events: false,
    }
}

#[test]
fn vanished_money_and_lost_increments_are_violations() {
    let node = MemoryNode::start().expect("a free port");
    let settings = settings(&node);
    let mut client = Client::builder().endpoints([node.endpoint()]).build().expect("good settings");
    let mut violations = |mut ledger: BankLedger| {
        ledger.verify(&mut client, &settings).expect("an answer");
        ledger.violations.len()
    };
    assert_eq!(violations(BankLedger::default()), 0, "the accounts were never created");
    assert_eq!(violations(BankLedger { unknown: 1, ..BankLedger::default() }), 0, "the increment had no effect");
    assert_eq!(violations(BankLedger { transfers: 1, ..BankLedger::default() }), 1, "all accounts have vanished");
    assert_eq!(violations(BankLedger { added: 1, ..BankLedger::default() }), 1, "the increment is lost");
    let mut client = Client::builder().endpoints([node.endpoint()]).build().expect("good settings");
    client.transact(&create_accounts(&settings)).expect("written");
    let mut ledger = BankLedger::default();
    ledger.verify(&mut client, &settings).expect("an answer");
    assert_eq!((ledger.snapshots, ledger.violations.len()), (1, 0));
    let mut later = BankLedger { seen: [0, 0, 1_000, 0, 0], ..BankLedger::default() };
    later.verify(&mut client, &settings).expect("an answer");
    assert_eq!(later.violations.len(), 1, "the sum is right, but a transfer is lost: {:?}", later.violations);
    client.set(&account(&settings, 2), b"99").expect("written");
    ledger.verify(&mut client, &settings).expect("an answer");
    assert_eq!(ledger.violations.len(), 1, "{:?}", ledger.violations);
}

#[test]
fn a_key_that_expires_too_early_is_a_violation() {
    let node = MemoryNode::start().expect("a free port");
    let settings = settings(&node);
    let mut ledger = BankLedger::default();
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut client = Client::builder().endpoints([node.endpoint()]).build().expect("good settings");
    let (key, _) = ledger.check_expiry(&mut client, None, &settings, &mut rng).expect("written");
    let soon = Instant::now();
    let expiring = (key.clone(), soon + Duration::from_secs(3600));
    client.delete(&key).expect("an answer");
    assert_eq!(ledger.check_expiry(&mut client, Some((key, soon)), &settings, &mut rng), None);
    assert_eq!((ledger.expired, ledger.violations.len()), (1, 0), "its TTL had elapsed");
    ledger.check_expiry(&mut client, Some(expiring), &settings, &mut rng);
    assert_eq!(ledger.violations.len(), 1);
}
