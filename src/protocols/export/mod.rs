//! The text of an export, for the native protocol and for `apexkv export`.

mod lines;
mod reader;

pub(crate) use lines::header;
pub(crate) use reader::ExportReader;
