use super::*;
use crate::storage::files::origin::append_direct;
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::lease_key;

#[test]
fn a_summary_answers_like_a_search_without_reading_the_operations() {
    let lease = lease_key(1);
    let answers = |record: &[u8]| (may_add_values(record), may_grow_index(record), Vec::from_iter(origins_of(record)));
    let endings = [
        Operation::Remove { key: b"k" },
        Operation::Set { key: b"k", value: b"" },
        Operation::Set { key: &lease, value: b"" },
    ];
    for (origins, last) in (0..).zip(endings) {
        let mut operations = vec![Operation::Check { key: &lease, version: 1 }; 5_000];
        operations.push(last);
        let mut record = Vec::new();
        record::encode_operations(&mut record, &operations);
        for source in 0..origins {
            assert!(append_direct(&mut record, 0, RequestId { source, number: 7 }));
        }
        let searched = answers(&record);
        write(&mut record);
        // A search would end at this unknown operation.
        record[HEADER_BYTES] = 0;
        assert_eq!(answers(&record), searched, "{last:?}");
    }
}
