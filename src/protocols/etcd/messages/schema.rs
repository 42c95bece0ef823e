//! Declares each message once, as a prost struct and as a table of its fields.

/// The type of a field's values.
#[derive(Clone, Copy)]
pub(crate) enum Kind {
    Bool,
    Int64,
    Uint32,
    Uint64,
    Bytes,
    String,
    /// The names of the values, which count from 0.
    Enum(&'static [&'static str]),
    /// A function, because transactions contain transactions.
    Message(fn() -> &'static [Field]),
}

/// A field of a message, or an alternative of its `oneof`.
pub(crate) struct Field {
    pub(super) tag: u32,
    /// As in the `.proto` file.
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    pub(super) is_repeated: bool,
}

/// A message, or a type that holds messages of one kind.
pub(crate) trait Described {
    fn fields() -> &'static [Field];
}

impl<M: Described> Described for Option<M> {
    fn fields() -> &'static [Field] {
        M::fields()
    }
}

impl<M: Described> Described for Vec<M> {
    fn fields() -> &'static [Field] {
        M::fields()
    }
}

/// The [`Field`] for a Rust type and the attributes that prost gets for it.
macro_rules! field {
    (@kind $type:ty, bool) => { Kind::Bool };
    (@kind $type:ty, int64) => { Kind::Int64 };
    (@kind $type:ty, uint32) => { Kind::Uint32 };
    (@kind $type:ty, uint64) => { Kind::Uint64 };
    (@kind $type:ty, bytes) => { Kind::Bytes };
    (@kind $type:ty, string) => { Kind::String };
    (@kind $type:ty, enumeration($name:ident)) => { Kind::Enum($name::NAMES) };
    (@kind $type:ty, message) => { Kind::Message(<$type as Described>::fields) };
    ($tag:tt, [$name:expr $(, $unused:expr)?], $type:ty, $kind:ident $(($of:ident))? $(, $label:ident)?) => {
        Field {
            tag: $tag,
            name: $name,
            kind: field!(@kind $type, $kind $(($of))?),
            is_repeated: !stringify!($($label)?).is_empty(),
        }
    };
}

/// Declares messages. A field is `TAG name: Type = KIND;`, with `as "Name"` after the name if etcd spells it
/// differently, and with `, repeated` after the kind if it is a list.
macro_rules! messages {
    ($(
        $name:ident {
            $($tag:literal $field:ident $(as $spelling:literal)?: $type:ty
                = $kind:ident $(($of:ident))? $(, $label:ident)?;)*
        } $(oneof $choice:ident: $union:ident {
            $($case_tag:literal $case:ident as $case_name:literal: $case_type:ty = $case_kind:ident;)+
        })?;
    )*) => {$(
        #[derive(Clone, PartialEq, prost::Message)]
        pub(crate) struct $name {
            $(#[prost($kind $(($of))? $(, $label)?, tag($tag))] pub(crate) $field: $type,)*
            $(#[prost(oneof($union), tags($($case_tag),+))] pub(crate) $choice: Option<$union>,)?
        }

        $(
            #[derive(Clone, PartialEq, prost::Oneof)]
            #[allow(clippy::enum_variant_names, reason = "the names are etcd's")]
            pub(crate) enum $union {
                $(#[prost($case_kind, tag($case_tag))] $case($case_type),)+
            }
        )?

        impl Described for $name {
            fn fields() -> &'static [Field] {
                const FIELDS: &[Field] = &[
                    $(field!($tag, [$($spelling,)? stringify!($field)], $type, $kind $(($of))? $(, $label)?),)*
                    $($(field!($case_tag, [$case_name], $case_type, $case_kind),)+)?
                ];
                FIELDS
            }
        }
    )*};
}

/// Declares enumerations. Their values must count from 0.
macro_rules! enumerations {
    ($($name:ident { $($case:ident as $case_name:literal = $number:tt),+ })*) => {$(
        #[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
        #[repr(i32)]
        pub(crate) enum $name {
            $($case = $number),+
        }

        impl $name {
            const NAMES: &[&str] = &[$($case_name),+];
        }
    )*};
}

pub(super) use {enumerations, field, messages};
