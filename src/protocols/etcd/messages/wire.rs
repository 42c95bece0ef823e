//! Walks encoded messages without decoding them.

use super::schema::{Described, Field, Kind};
use crate::protocols::etcd::status::{Code, Status};
use crate::service::limits::{ETCD_FIELDS_MAX, ETCD_LIST_ITEMS_MAX, ETCD_NESTING_MAX};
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

/// Decodes a request. Its fields, its lists and its nesting are measured first, because an item of two bytes decodes to
/// over a hundred.
pub(crate) fn decode<M: prost::Message + Default + Described>(bytes: &[u8]) -> Result<M, Status> {
    measure(M::fields(), bytes, 1, &mut 0, &mut 0)?;
    M::decode(bytes).map_err(|error| malformed(&error.to_string()))
}

fn measure(
    fields: &[Field],
    mut bytes: &[u8],
    depth: usize,
    seen: &mut usize,
    items: &mut usize,
) -> Result<(), Status> {
    if depth > ETCD_NESTING_MAX {
        return Err(too_deep());
    }
    while !bytes.is_empty() {
        let (tag, value) =
            take_field(&mut bytes).ok_or_else(|| malformed("a field is incomplete or has an unknown wire type"))?;
        *seen += 1;
        if *seen > ETCD_FIELDS_MAX {
            return Err(Status::TOO_LARGE);
        }
        let Some(field) = fields.iter().find(|field| field.tag == tag) else { continue };
        *items += match (field.kind, value) {
            (Kind::Enum(_), Encoded::Delimited(packed)) => packed.len(),
            _ => usize::from(field.is_repeated),
        };
        if *items > ETCD_LIST_ITEMS_MAX {
            return Err(Status::TOO_MANY_OPERATIONS);
        }
        if let (Kind::Message(inner), Encoded::Delimited(message)) = (field.kind, value) {
            measure(inner(), message, depth + 1, seen, items)?;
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
