use super::*;

/// The names are a stored format.
#[test]
fn notes_keep_their_names_and_no_other_file_passes_for_one() {
    let id = "000000000000000000000000000000ab";
    for (note, name) in [
        (Note::RestoredFrom { cluster: 0xab, base: 255 }, format!("cluster-{id}-ff.source")),
        (Note::WaitsFor { cluster: 0xab, peer: checksum_of("a") }, format!("cluster-{id}-e8b7be43.wait")),
        (Note::ServedBeside { cluster: 0xab }, format!("cluster-{id}.met")),
    ] {
        assert_eq!(note.file_name(), name);
        assert_eq!(Note::named(&name), Some(note));
        assert_eq!(Note::named(&format!("{name}.bak")), None);
    }
    for name in ["cluster", "cluster-ab.met", &format!("cluster-{id}.wait"), &format!("cluster-{id}-1.met")] {
        assert_eq!(Note::named(name), None, "{name}");
    }
    assert_eq!(split_link(&link_key(1, 2)), Some((1, 2)));
}

#[test]
fn this_release_writes_the_links_of_0_6_0() {
    crate::runtime::fixture::assert_released_frames("0.6.0/lineage_keys", &[link_key(1, 2)]);
}
