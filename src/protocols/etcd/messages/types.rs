//! The requests and replies of all served methods. A field whose kind is an enumeration holds a number, which may be
//! unknown. `HeaderResponse` stands for the replies of several methods that have only a header.

use super::schema::{Described, Field, Kind, enumerations, field, messages};

enumerations! {
    EventType { Put as "PUT" = 0, Delete as "DELETE" = 1 }
    SortOrder { None as "NONE" = 0, Ascend as "ASCEND" = 1, Descend as "DESCEND" = 2 }
    SortTarget {
        Key as "KEY" = 0,
        Version as "VERSION" = 1,
        Create as "CREATE" = 2,
        Mod as "MOD" = 3,
        Value as "VALUE" = 4
    }
    CompareResult { Equal as "EQUAL" = 0, Greater as "GREATER" = 1, Less as "LESS" = 2, NotEqual as "NOT_EQUAL" = 3 }
    CompareTarget {
        Version as "VERSION" = 0,
        Create as "CREATE" = 1,
        Mod as "MOD" = 2,
        Value as "VALUE" = 3,
        Lease as "LEASE" = 4
    }
    FilterType { Noput as "NOPUT" = 0, Nodelete as "NODELETE" = 1 }
    AlarmType { None as "NONE" = 0, Nospace as "NOSPACE" = 1, Corrupt as "CORRUPT" = 2 }
    AlarmAction { Get as "GET" = 0, Activate as "ACTIVATE" = 1, Deactivate as "DEACTIVATE" = 2 }
}

messages! {
    ResponseHeader {
        1 cluster_id: u64 = uint64;
        2 member_id: u64 = uint64;
        3 revision: i64 = int64;
        4 raft_term: u64 = uint64;
    };
    KeyValue {
        1 key: Vec<u8> = bytes;
        2 create_revision: i64 = int64;
        3 mod_revision: i64 = int64;
        4 version: i64 = int64;
        5 value: Vec<u8> = bytes;
        6 lease: i64 = int64;
    };
    Event {
        1 r#type as "type": i32 = enumeration(EventType);
        2 kv: Option<KeyValue> = message;
        3 prev_kv: Option<KeyValue> = message;
    };
    RangeRequest {
        1 key: Vec<u8> = bytes;
        2 range_end: Vec<u8> = bytes;
        3 limit: i64 = int64;
        4 revision: i64 = int64;
        5 sort_order: i32 = enumeration(SortOrder);
        6 sort_target: i32 = enumeration(SortTarget);
        7 serializable: bool = bool;
        8 keys_only: bool = bool;
        9 count_only: bool = bool;
        10 min_mod_revision: i64 = int64;
        11 max_mod_revision: i64 = int64;
        12 min_create_revision: i64 = int64;
        13 max_create_revision: i64 = int64;
    };
    RangeResponse {
        1 header: Option<ResponseHeader> = message;
        2 kvs: Vec<KeyValue> = message, repeated;
        3 more: bool = bool;
        4 count: i64 = int64;
    };
    PutRequest {
        1 key: Vec<u8> = bytes;
        2 value: Vec<u8> = bytes;
        3 lease: i64 = int64;
        4 prev_kv: bool = bool;
        5 ignore_value: bool = bool;
        6 ignore_lease: bool = bool;
    };
    PutResponse {
        1 header: Option<ResponseHeader> = message;
        2 prev_kv: Option<KeyValue> = message;
    };
    DeleteRangeRequest {
        1 key: Vec<u8> = bytes;
        2 range_end: Vec<u8> = bytes;
        3 prev_kv: bool = bool;
    };
    DeleteRangeResponse {
        1 header: Option<ResponseHeader> = message;
        2 deleted: i64 = int64;
        3 prev_kvs: Vec<KeyValue> = message, repeated;
    };
    RequestOp {} oneof request: Request {
        1 RequestRange as "request_range": RangeRequest = message;
        2 RequestPut as "request_put": PutRequest = message;
        3 RequestDeleteRange as "request_delete_range": DeleteRangeRequest = message;
        4 RequestTxn as "request_txn": TxnRequest = message;
    };
    ResponseOp {} oneof response: Response {
        1 ResponseRange as "response_range": RangeResponse = message;
        2 ResponsePut as "response_put": PutResponse = message;
        3 ResponseDeleteRange as "response_delete_range": DeleteRangeResponse = message;
        4 ResponseTxn as "response_txn": TxnResponse = message;
    };
    Compare {
        1 result: i32 = enumeration(CompareResult);
        2 target: i32 = enumeration(CompareTarget);
        3 key: Vec<u8> = bytes;
        64 range_end: Vec<u8> = bytes;
    } oneof target_union: TargetUnion {
        4 Version as "version": i64 = int64;
        5 CreateRevision as "create_revision": i64 = int64;
        6 ModRevision as "mod_revision": i64 = int64;
        7 Value as "value": Vec<u8> = bytes;
        8 Lease as "lease": i64 = int64;
    };
    TxnRequest {
        1 compare: Vec<Compare> = message, repeated;
        2 success: Vec<RequestOp> = message, repeated;
        3 failure: Vec<RequestOp> = message, repeated;
    };
    TxnResponse {
        1 header: Option<ResponseHeader> = message;
        2 succeeded: bool = bool;
        3 responses: Vec<ResponseOp> = message, repeated;
    };
    CompactionRequest {
        1 revision: i64 = int64;
        2 physical: bool = bool;
        // Not in etcd: `apexkv-client move` marks the earlier revisions as those of another cluster.
        1000 raises_watch_floor: bool = bool;
    };
    CompactionResponse {
        1 header: Option<ResponseHeader> = message;
    };
    WatchRequest {} oneof request_union: RequestUnion {
        1 CreateRequest as "create_request": WatchCreateRequest = message;
        2 CancelRequest as "cancel_request": WatchCancelRequest = message;
        3 ProgressRequest as "progress_request": WatchProgressRequest = message;
    };
    WatchCreateRequest {
        1 key: Vec<u8> = bytes;
        2 range_end: Vec<u8> = bytes;
        3 start_revision: i64 = int64;
        4 progress_notify: bool = bool;
        5 filters: Vec<i32> = enumeration(FilterType), repeated;
        6 prev_kv: bool = bool;
        7 watch_id: i64 = int64;
        8 fragment: bool = bool;
    };
    WatchCancelRequest {
        1 watch_id: i64 = int64;
    };
    WatchProgressRequest {};
    WatchResponse {
        1 header: Option<ResponseHeader> = message;
        2 watch_id: i64 = int64;
        3 created: bool = bool;
        4 canceled: bool = bool;
        5 compact_revision: i64 = int64;
        6 cancel_reason: String = string;
        7 fragment: bool = bool;
        11 events: Vec<Event> = message, repeated;
    };
    LeaseGrantRequest {
        1 ttl as "TTL": i64 = int64;
        2 id as "ID": i64 = int64;
        // Not in etcd: `apexkv-client move` grants the leases of other users.
        1000 without_owner: bool = bool;
    };
    LeaseGrantResponse {
        1 header: Option<ResponseHeader> = message;
        2 id as "ID": i64 = int64;
        3 ttl as "TTL": i64 = int64;
        4 error: String = string;
    };
    LeaseRevokeRequest {
        1 id as "ID": i64 = int64;
    };
    LeaseRevokeResponse {
        1 header: Option<ResponseHeader> = message;
    };
    LeaseKeepAliveRequest {
        1 id as "ID": i64 = int64;
    };
    LeaseKeepAliveResponse {
        1 header: Option<ResponseHeader> = message;
        2 id as "ID": i64 = int64;
        3 ttl as "TTL": i64 = int64;
    };
    LeaseTimeToLiveRequest {
        1 id as "ID": i64 = int64;
        2 keys: bool = bool;
    };
    LeaseTimeToLiveResponse {
        1 header: Option<ResponseHeader> = message;
        2 id as "ID": i64 = int64;
        3 ttl as "TTL": i64 = int64;
        4 granted_ttl as "grantedTTL": i64 = int64;
        5 keys: Vec<Vec<u8>> = bytes, repeated;
    };
    LeaseLeasesRequest {};
    LeaseStatus {
        1 id as "ID": i64 = int64;
    };
    LeaseLeasesResponse {
        1 header: Option<ResponseHeader> = message;
        2 leases: Vec<LeaseStatus> = message, repeated;
    };
    Member {
        1 id as "ID": u64 = uint64;
        2 name: String = string;
        3 peer_urls as "peerURLs": Vec<String> = string, repeated;
        4 client_urls as "clientURLs": Vec<String> = string, repeated;
        5 is_learner as "isLearner": bool = bool;
    };
    MemberListRequest {
        1 linearizable: bool = bool;
    };
    MemberListResponse {
        1 header: Option<ResponseHeader> = message;
        2 members: Vec<Member> = message, repeated;
    };
    AlarmRequest {
        1 action: i32 = enumeration(AlarmAction);
        2 member_id as "memberID": u64 = uint64;
        3 alarm: i32 = enumeration(AlarmType);
    };
    AlarmMember {
        1 member_id as "memberID": u64 = uint64;
        2 alarm: i32 = enumeration(AlarmType);
    };
    AlarmResponse {
        1 header: Option<ResponseHeader> = message;
        2 alarms: Vec<AlarmMember> = message, repeated;
    };
    StatusRequest {};
    StatusResponse {
        1 header: Option<ResponseHeader> = message;
        2 version: String = string;
        3 db_size as "dbSize": i64 = int64;
        4 leader: u64 = uint64;
        5 raft_index as "raftIndex": u64 = uint64;
        6 raft_term as "raftTerm": u64 = uint64;
        7 raft_applied_index as "raftAppliedIndex": u64 = uint64;
        8 errors: Vec<String> = string, repeated;
        9 db_size_in_use as "dbSizeInUse": i64 = int64;
        10 is_learner as "isLearner": bool = bool;
        11 storage_version as "storageVersion": String = string;
        12 db_size_quota as "dbSizeQuota": i64 = int64;
        13 downgrade_info as "downgradeInfo": Option<DowngradeInfo> = message;
    };
    DowngradeInfo {
        1 enabled: bool = bool;
        2 target_version as "targetVersion": String = string;
    };
    AuthenticateRequest {
        1 name: String = string;
        2 password: String = string;
    };
    AuthenticateResponse {
        1 header: Option<ResponseHeader> = message;
        2 token: String = string;
    };
    HeaderResponse {
        1 header: Option<ResponseHeader> = message;
    };
    MoveLeaderRequest {
        1 target_id as "targetID": u64 = uint64;
    };
    HashKvRequest {
        1 revision: i64 = int64;
    };
    HashKvResponse {
        1 header: Option<ResponseHeader> = message;
        2 hash: u32 = uint32;
        3 compact_revision: i64 = int64;
        4 hash_revision: i64 = int64;
    };
    DefragmentRequest {};
    SnapshotRequest {};
    SnapshotResponse {
        1 header: Option<ResponseHeader> = message;
        2 remaining_bytes: u64 = uint64;
        3 blob: Vec<u8> = bytes;
    };
    LockRequest {
        1 name: Vec<u8> = bytes;
        2 lease: i64 = int64;
    };
    LockResponse {
        1 header: Option<ResponseHeader> = message;
        2 key: Vec<u8> = bytes;
    };
    UnlockRequest {
        1 key: Vec<u8> = bytes;
    };
    LeaderKey {
        1 name: Vec<u8> = bytes;
        2 key: Vec<u8> = bytes;
        3 rev: i64 = int64;
        4 lease: i64 = int64;
    };
    CampaignRequest {
        1 name: Vec<u8> = bytes;
        2 lease: i64 = int64;
        3 value: Vec<u8> = bytes;
    };
    CampaignResponse {
        1 header: Option<ResponseHeader> = message;
        2 leader: Option<LeaderKey> = message;
    };
    ProclaimRequest {
        1 leader: Option<LeaderKey> = message;
        2 value: Vec<u8> = bytes;
    };
    LeaderRequest {
        1 name: Vec<u8> = bytes;
    };
    LeaderResponse {
        1 header: Option<ResponseHeader> = message;
        2 kv: Option<KeyValue> = message;
    };
    ResignRequest {
        1 leader: Option<LeaderKey> = message;
    };
}
