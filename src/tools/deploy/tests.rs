use super::*;

/// Returns the lines of a file, without comments.
fn settings(name: &str) -> Vec<&'static str> {
    let (_, _, text) = FILES.iter().find(|(known, ..)| *known == name).expect("a known file");
    text.lines().map(str::trim).filter(|line| !line.starts_with('#')).collect()
}

#[test]
fn the_image_is_built_with_the_compiler_that_the_source_needs_and_its_user_owns_the_volume() {
    let lines = settings("docker");
    let compiler = format!("FROM docker.io/library/rust:{}-trixie AS build", env!("CARGO_PKG_RUST_VERSION"));
    let at = |line: &str| lines.iter().position(|other| *other == line).unwrap_or_else(|| panic!("there is no {line}"));
    let order = [
        &compiler,
        "COPY --from=build --chown=10001:10001 /out/state /var/lib/apexkv",
        "USER 10001:10001",
        "VOLUME /var/lib/apexkv",
    ];
    assert!(order.map(at).is_sorted());
}

#[test]
fn no_file_listens_on_ipv4_only() {
    for (name, _, text) in FILES {
        assert!(!text.contains("0.0.0.0"), "{name}");
    }
}

#[test]
fn pods_see_a_changed_secret_and_are_not_restarted_past_their_disruption_budget() {
    let lines = settings("kubernetes");
    assert!(!lines.iter().any(|line| line.contains("subPath") || line.contains("failure-tolerance")));
    assert!(
        lines.contains(&"updateStrategy: {type: OnDelete, rollingUpdate: null}")
            && lines.contains(&"maxUnavailable: 1")
    );
}

#[test]
fn a_service_never_runs_a_program_that_it_cannot_see() {
    for (own, expected) in [("/home/me/apexkv/target/release/apexkv", INSTALLED), ("/opt/apexkv", "/opt/apexkv")] {
        assert_eq!(installed(Path::new(own)), Path::new(expected));
    }
}

#[test]
fn the_backup_pod_reaches_every_node_and_is_not_taken_for_one() {
    let value_of = |name: &str, variable: &str| {
        settings(name).into_iter().find_map(|line| line.split_once(variable)).expect("it is set").1
    };
    for name in ["kubernetes-archive", "kubernetes-backup"] {
        assert_eq!(
            value_of(name, "APEXKV_ENDPOINTS"),
            value_of("kubernetes", "APEXKV_PEERS").replace(":8001", ":9001")
        );
        assert_ne!(value_of(name, "labels:"), value_of("kubernetes", "matchLabels:"));
    }
}
