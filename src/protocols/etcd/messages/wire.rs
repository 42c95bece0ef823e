//! Walks encoded messages without decoding them.

use super::schema::{Described, Field, Kind};
use crate::protocols::etcd::call::Method;
use crate::protocols::etcd::status::{Code, Status};
use crate::service::limits::{
    ETCD_FIELDS_PER_ITEM, ETCD_LIST_ITEMS_MAX, ETCD_NESTING_MAX, ETCD_TXN_LIST_ITEMS_MIN, Limits,
};
use prost::encoding::{WireType, decode_key, decode_varint};

/// The value of a field, as far as the encoding tells.
#[derive(Clone, Copy)]
pub(super) enum Encoded<'a> {
    Varint(u64),
    /// Bytes, a string, a message or packed numbers.
    Delimited(&'a [u8]),
    /// No field of the API has a fixed width.
    Fixed,
}

/// Takes the first field off `bytes`, and returns its tag and value. Groups, which proto3 does not have, count as
/// malformed.
pub(super) fn take_field<'a>(bytes: &mut &'a [u8]) -> Option<(u32, Encoded<'a>)> {
    let (tag, wire_type) = decode_key(bytes).ok()?;
    let value = match wire_type {
        WireType::Varint => Encoded::Varint(decode_varint(bytes).ok()?),
        WireType::LengthDelimited => {
            let length = usize::try_from(decode_varint(bytes).ok()?).ok()?;
            Encoded::Delimited(bytes.split_off(..length)?)
        }
        WireType::ThirtyTwoBit => bytes.split_off(..4).map(|_| Encoded::Fixed)?,
        WireType::SixtyFourBit => bytes.split_off(..8).map(|_| Encoded::Fixed)?,
        WireType::StartGroup | WireType::EndGroup => return None,
    };
    Some((tag, value))
}

/// Returns how many items all lists of a request may have.
pub(crate) fn items_max(method: Method, limits: &Limits) -> usize {
    // A transaction has three lists, whose items may have four times the average number of fields.
    if method == Method::Txn { ETCD_TXN_LIST_ITEMS_MIN.max(3 * 4 * limits.txn_ops_max) } else { ETCD_LIST_ITEMS_MAX }
}

/// Decodes a request other than a Txn.
pub(crate) fn decode<M: prost::Message + Default + Described>(bytes: &[u8]) -> Result<M, Status> {
    decode_within(bytes, ETCD_LIST_ITEMS_MAX)
}

/// Decodes a request. Its fields, its lists and its nesting are measured first, because an item of two bytes decodes to
/// over a hundred.
pub(crate) fn decode_within<M: prost::Message + Default + Described>(
    bytes: &[u8],
    items_max: usize,
) -> Result<M, Status> {
    measure(M::fields(), bytes, 1, &mut Allowance { fields: items_max * ETCD_FIELDS_PER_ITEM, items: items_max })?;
    M::decode(bytes).map_err(|error| malformed(&error.to_string()))
}

/// What the rest of a request may have.
struct Allowance {
    fields: usize,
    items: usize,
}

fn measure(fields: &[Field], mut bytes: &[u8], depth: usize, left: &mut Allowance) -> Result<(), Status> {
    if depth > ETCD_NESTING_MAX {
        return Err(too_deep());
    }
    while !bytes.is_empty() {
        let (tag, value) =
            take_field(&mut bytes).ok_or_else(|| malformed("a field is incomplete or has an unknown wire type"))?;
        left.fields = left.fields.checked_sub(1).ok_or(Status::TOO_LARGE)?;
        let Some(field) = fields.iter().find(|field| field.tag == tag) else { continue };
        let items = match (field.kind, value) {
            (Kind::Enum(_), Encoded::Delimited(packed)) => packed.len(),
            _ => usize::from(field.is_repeated),
        };
        left.items = left.items.checked_sub(items).ok_or(Status::TOO_MANY_OPERATIONS)?;
        if let (Kind::Message(inner), Encoded::Delimited(message)) = (field.kind, value) {
            measure(inner(), message, depth + 1, left)?;
        }
    }
    Ok(())
}

pub(super) fn too_deep() -> Status {
    Status::new(
        Code::InvalidArgument,
        format!("the request nests more than {ETCD_NESTING_MAX} messages; nest fewer transactions"),
    )
}

/// The code and the first words are those of gRPC for Go.
fn malformed(cause: &str) -> Status {
    Status::new(Code::Internal, format!("grpc: error unmarshalling request: {cause}"))
}
