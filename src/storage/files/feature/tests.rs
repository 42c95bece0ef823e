use super::*;

#[test]
fn a_feature_is_refused_with_the_remedy_below_its_level_and_allowed_from_there_on() {
    let refusal = Feature::Etcd.require(1).expect_err("level 1 has no etcd API");
    assert_eq!(
        refusal.to_string(),
        "the etcd API needs feature level 2, and this cluster is at level 1. When all nodes run this release, run \
         `apexkv-client upgrade`; after that, older releases cannot open the data"
    );
    assert_eq!(Feature::Etcd.require(2), Ok(()));
    assert_eq!(Feature::Etcd.require(3), Ok(()));
}
