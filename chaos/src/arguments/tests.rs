use super::*;

#[test]
fn the_command_line_is_consistent() {
    Arguments::command().debug_assert();
}

#[test]
fn every_writer_has_a_key() {
    let arguments = Arguments::try_parse_from(["apexkv-chaos", "--writers", "8", "--keys", "3"]).expect("good flags");
    assert_eq!(arguments.attach.load.settings(vec!["localhost:1".to_owned()], 1).keys, 8);
}

fn kinds(arguments: &[&str]) -> Result<Vec<FaultType>, Error> {
    let argv = ["apexkv-chaos", "run"].iter().chain(arguments);
    match Arguments::try_parse_from(argv).expect("good flags").command {
        Some(Command::Run(run)) => run.kinds(),
        other => panic!("{other:?} is not the command `run`"),
    }
}

#[test]
fn faults_are_the_named_ones_that_the_cluster_allows() {
    assert_eq!(kinds(&[]).expect("the default"), [FaultType::Kill]);
    assert_eq!(kinds(&["--faults", "one-way,kill"]).expect("good kinds"), [FaultType::OneWay, FaultType::Kill]);
    assert_eq!(kinds(&["--faults", "all"]).expect("good kinds"), FaultType::ALL);
    assert_eq!(kinds(&["--faults", "all,members"]).expect("good kinds").len(), FaultType::ALL.len() + 1);
    assert_eq!(kinds(&["--faults", "stop,all"]).expect("good kinds").last(), Some(&FaultType::Stop));
    assert_eq!(kinds(&["--faults", "all", "--nodes", "1"]).expect("good kinds"), [FaultType::Kill, FaultType::Pause]);
    assert!(!kinds(&["--faults", "kill,all", "--nodes", "2"]).expect("good kinds").contains(&FaultType::Bridge));
    for (fault, nodes, minimum) in [("bridge", "2", "at least 3"), ("slow", "1", "at least 2")] {
        let error = kinds(&["--faults", fault, "--nodes", nodes]).expect_err("too few nodes");
        assert!(error.exit_code() == 2 && error.to_string().contains(minimum), "{error}");
    }
}
