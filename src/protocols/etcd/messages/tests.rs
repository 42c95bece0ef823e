use super::*;
use crate::protocols::etcd::call::Method;
use crate::protocols::etcd::status::{Code, Status};
use crate::service::limits::{ETCD_FIELDS_PER_ITEM, ETCD_LIST_ITEMS_MAX};
use proptest::prelude::*;
use prost::Message;

const FIELDS_MAX: usize = ETCD_LIST_ITEMS_MAX * ETCD_FIELDS_PER_ITEM;

fn parse<M: Message + Default + schema::Described>(method: Method, text: &str) -> Result<M, Status> {
    decode(&request_from_json(method, text.as_bytes())?)
}

fn printed(method: Method, reply: &impl Message) -> String {
    JsonReply::new(method, reply.encode_to_vec(), ["", ""]).collect()
}

#[test]
fn requests_may_use_every_json_form() {
    let expected = RangeRequest {
        key: b"a".to_vec(),
        range_end: vec![0xff, 0xef],
        limit: -5,
        sort_order: 2,
        keys_only: true,
        ..RangeRequest::default()
    };
    for text in [
        r#"{"key":"YQ==","range_end":"/+8=","limit":"-5","sort_order":"DESCEND","keys_only":true}"#,
        r#"{"key":"YQ","rangeEnd":"_-8","limit":-5,"sortOrder":2,"keysOnly":true,"revision":null,"Key":[3]} trailing"#,
        r#"{"key":"YQ\n==\n","range_end":"/+8=","limit":-5.0,"sort_order":2,"keys_only":true}"#,
    ] {
        assert_eq!(parse(Method::Range, text), Ok(expected.clone()), "{text}");
    }
    for text in ["", " ", "null", "{}"] {
        assert_eq!(parse(Method::Range, text), Ok(RangeRequest::default()));
    }
    assert_eq!(
        parse(Method::LeaseGrant, r#"{"TTL":5,"id":7}"#),
        Ok(LeaseGrantRequest { ttl: 5, id: 0, without_owner: false })
    );
}

#[test]
fn a_default_selects_its_alternative() {
    let txn: TxnRequest =
        parse(Method::Txn, r#"{"compare":[{"target":"MOD","mod_revision":0,"range_end":"AA=="}]}"#).expect("valid");
    let target_union = Some(TargetUnion::ModRevision(0));
    assert_eq!(txn.compare, [Compare { target: 2, range_end: vec![0], target_union, ..Compare::default() }]);
    let request_union = Some(RequestUnion::ProgressRequest(WatchProgressRequest {}));
    assert_eq!(parse(Method::Watch, r#"{"progress_request":{}}"#), Ok(WatchRequest { request_union }));
    let request_union =
        Some(RequestUnion::CreateRequest(WatchCreateRequest { filters: vec![0, 1], ..WatchCreateRequest::default() }));
    assert_eq!(
        parse(Method::Watch, r#"{"create_request":{"filters":["NOPUT",1]}}"#),
        Ok(WatchRequest { request_union })
    );
}

#[test]
fn bad_json_names_the_field() {
    for (method, text, expected) in [
        (Method::Range, "[]", "JSON object"),
        (Method::Range, "{\"key\":", "not valid JSON"),
        (Method::Range, r#"{"key":"!"}"#, "\"key\": expected a string in base64"),
        (Method::Range, r#"{"limit":"9223372036854775808"}"#, "\"limit\""),
        (Method::Range, r#"{"limit":1.5}"#, "\"limit\""),
        (Method::Range, r#"{"keys_only":"true"}"#, "\"keys_only\""),
        (Method::Range, r#"{"sort_order":"1"}"#, "NONE, ASCEND, DESCEND"),
        (Method::Txn, r#"{"compare":{}}"#, "a list"),
        (Method::Txn, r#"{"compare":[null]}"#, "an object"),
    ] {
        let status = request_from_json(method, text.as_bytes()).expect_err(text);
        assert!(status.code == Code::InvalidArgument && status.message.contains(expected), "{text}: {status:?}");
    }
}

#[test]
fn replies_look_like_those_of_etcd() {
    let header = Some(ResponseHeader { cluster_id: u64::MAX, member_id: 1, revision: 0, raft_term: 2 });
    let kv = Some(KeyValue { key: b"a".to_vec(), mod_revision: 7, ..KeyValue::default() });
    let events = vec![Event { r#type: 0, kv: kv.clone(), prev_kv: None }, Event { r#type: 1, kv, prev_kv: None }];
    let reply = WatchResponse {
        header,
        watch_id: -1,
        canceled: true,
        cancel_reason: "\"\n".into(),
        events,
        ..WatchResponse::default()
    };
    let expected = concat!(
        r#"{"header":{"cluster_id":"18446744073709551615","member_id":"1","raft_term":"2"},"watch_id":"-1","canceled":true,"#,
        r#""cancel_reason":"\"\n","events":[{"kv":{"key":"YQ==","mod_revision":"7"}},"#,
        r#"{"type":"DELETE","kv":{"key":"YQ==","mod_revision":"7"}}]}"#
    );
    assert_eq!(printed(Method::Watch, &reply), expected);
    let responses = vec![ResponseOp { response: Some(Response::ResponsePut(PutResponse::default())) }];
    assert_eq!(
        printed(Method::Txn, &TxnResponse { responses, ..TxnResponse::default() }),
        r#"{"responses":[{"response_put":{}}]}"#
    );
    let reply =
        LeaseTimeToLiveResponse { header: None, id: 1, ttl: -1, granted_ttl: 3, keys: vec![vec![], b"a".to_vec()] };
    assert_eq!(
        printed(Method::LeaseTimeToLive, &reply),
        r#"{"ID":"1","TTL":"-1","grantedTTL":"3","keys":["","YQ=="]}"#
    );
}

#[test]
fn a_long_reply_is_translated_in_short_pieces() {
    let lengths = [0, 1, 12 << 10, 100_001].into_iter().chain([2; 2_000]);
    let kvs: Vec<_> = lengths
        .map(|length| KeyValue { key: b"a".to_vec(), value: vec![0xfb; length], ..KeyValue::default() })
        .collect();
    let reply = RangeResponse { kvs: kvs.clone(), count: 3, ..RangeResponse::default() }.encode_to_vec();
    let pieces: Vec<String> = JsonReply::new(Method::Range, reply, ["[", "]"]).collect();
    assert!(pieces.iter().all(|piece| (1..=JsonReply::BYTES + 128).contains(&piece.len())));
    let object = |kv: &KeyValue| match &kv.value[..] {
        [] => r#"{"key":"YQ=="}"#.to_owned(),
        value => format!(r#"{{"key":"YQ==","value":"{}"}}"#, apexkv_client::text::base64(value)),
    };
    assert!(
        pieces.concat()
            == format!(r#"[{{"kvs":[{}],"count":"3"}}]"#, kvs.iter().map(object).collect::<Vec<_>>().join(","))
    );
}

#[test]
fn nesting_is_limited() {
    let wrap = |txn| TxnRequest {
        success: vec![RequestOp { request: Some(Request::RequestTxn(txn)) }],
        ..TxnRequest::default()
    };
    for (levels, is_valid) in [(7, true), (8, false)] {
        let txn = (0..levels).fold(TxnRequest::default(), |txn, _| wrap(txn));
        assert_eq!(decode::<TxnRequest>(&txn.encode_to_vec()).is_ok(), is_valid);
        let text = format!("{}{{}}{}", r#"{"success":[{"request_txn":"#.repeat(levels), "}]}".repeat(levels));
        assert_eq!(request_from_json(Method::Txn, text.as_bytes()).ok(), is_valid.then(|| txn.encode_to_vec()));
    }
    assert!(request_from_json(Method::Txn, &[b'['; 10_000]).is_err());
}

#[test]
fn long_lists_are_refused_before_they_are_decoded() {
    let operations = |count| TxnRequest { failure: vec![RequestOp::default(); count], ..TxnRequest::default() };
    assert!(decode::<TxnRequest>(&operations(ETCD_LIST_ITEMS_MAX).encode_to_vec()).is_ok());
    let half = RequestOp { request: Some(Request::RequestTxn(operations(ETCD_LIST_ITEMS_MAX / 2))) };
    let nested = TxnRequest { success: vec![half.clone(), half], ..TxnRequest::default() };
    assert_eq!(decode::<TxnRequest>(&nested.encode_to_vec()), Err(Status::TOO_MANY_OPERATIONS));
    let filters = WatchCreateRequest { filters: vec![0; ETCD_LIST_ITEMS_MAX + 1], ..WatchCreateRequest::default() };
    assert!(decode::<WatchCreateRequest>(&filters.encode_to_vec()).is_err());

    let commas = "0,".repeat(FIELDS_MAX);
    assert_eq!(
        request_from_json(Method::Put, format!(r#"{{"a":"\\","b":[{commas}0]}}"#).as_bytes()),
        Err(Status::TOO_LARGE)
    );
    assert_eq!(request_from_json(Method::Put, format!(r#"{{"a":"\"[{commas}0]"}}"#).as_bytes()), Ok(Vec::new()));
}

#[test]
fn unknown_and_overwritten_fields_count_against_a_limit() {
    for field in [b"\x0a\x00", b"\x78\x00"] {
        assert!(decode::<RangeRequest>(&field.repeat(FIELDS_MAX)).is_ok());
        let mut nested = Vec::new();
        prost::encoding::bytes::encode(1, &field.repeat(FIELDS_MAX / 2), &mut nested);
        assert_eq!(decode::<RequestOp>(&nested.repeat(2)), Err(Status::TOO_LARGE));
    }
}

proptest! {
    /// Small bytes are likely to be known tags and plausible lengths.
    #[test]
    fn the_limits_refuse_nothing_that_is_small_and_valid(
        bytes in prop::collection::vec(prop_oneof![0..3u8, 8..27u8], 0..12)
    ) {
        if let Ok(txn) = TxnRequest::decode(bytes.as_slice()) {
            prop_assert_eq!(decode(&txn.encode_to_vec()), Ok(txn));
        } else {
            prop_assert_eq!(decode::<TxnRequest>(&bytes).map_err(|status| status.code), Err(Code::Internal));
        }
    }
}
