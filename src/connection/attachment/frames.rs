//! The frames between `apexkv proxy` and a node's client port. The proxy begins each link with [`OPENING`], a Redis
//! command that an older node refuses. A frame is its kind (1 byte), its length (4, little-endian), and its payload.

use crate::raft::NodeId;
use crate::storage::files::fields::{Fields, Malformed, Put};
use crate::storage::files::origin::ATTACHMENTS_MAX;

/// The last argument is the version of the frames. Nodes must keep speaking every released version.
pub(crate) const OPENING: &[u8] = b"*3\r\n$6\r\nAPEXKV\r\n$5\r\nPROXY\r\n$1\r\n1\r\n";
pub(crate) const HEADER_BYTES: usize = 5;
/// The longest payload of any frame.
pub(crate) const PAYLOAD_BYTES_MAX: usize = 256 << 10;
/// The longest payload that a node accepts before a login.
pub(crate) const SMALL_PAYLOAD_BYTES: usize = 16 << 10;
/// A cursor must fit into a greeting.
pub(crate) const CURSOR_BYTES_MAX: usize = SMALL_PAYLOAD_BYTES - 2 * TEXT_BYTES_MAX;
/// The longest name, address or reason.
pub(crate) const TEXT_BYTES_MAX: usize = 512;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FrameKind {
    /// From the proxy: begins a status link.
    StatusRequest,
    /// From a node: a [`Report`].
    Report,
    /// From the proxy: a [`Greeting`], which begins an attachment.
    Greeting,
    /// From the leader: accepts the greeting at once, and asks for the preamble. No other node sees the login.
    Welcome,
    /// From the proxy: a part of the preamble. From the leader: a change, which counts from the next checkpoint on.
    Preamble,
    /// From the proxy: input. It confirms the checkpoint that has asked for it.
    Batch,
    /// From the proxy: it has the checkpoint that has asked for a confirmation.
    Confirmation,
    /// From the proxy: the application has closed its side, so a waiting pop must take nothing.
    HangUp,
    /// From the leader: bytes for the application. The proxy holds them back until the next checkpoint.
    Output,
    /// From the leader: a [`Checkpoint`].
    Checkpoint,
    /// From the leader: the connection ends after all output so far, as after QUIT.
    Quit,
    /// From the leader: the connection ends at the last checkpoint. The payload is the reason.
    End,
}

impl FrameKind {
    /// Appends a frame with the payload that `write` appends.
    fn put_with(self, out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
        out.extend([self as u8, 0, 0, 0, 0]);
        let start = out.len();
        write(out);
        let length = (out.len() - start) as u32;
        out[start - size_of::<u32>()..start].copy_from_slice(&length.to_le_bytes());
    }

    pub(crate) fn put(self, payload: &[u8], out: &mut Vec<u8>) {
        self.put_with(out, |out| out.extend_from_slice(payload));
    }
}

/// Returns the kind and the payload length of the frame at the start of `bytes`, or `None` without a whole header.
pub(crate) fn read_header(bytes: &[u8]) -> Result<Option<(FrameKind, usize)>, Malformed> {
    use FrameKind::*;
    let Some(&[kind, ref length @ ..]) = bytes.first_chunk::<HEADER_BYTES>() else { return Ok(None) };
    let kinds = [
        StatusRequest,
        Report,
        Greeting,
        Welcome,
        Preamble,
        Batch,
        Confirmation,
        HangUp,
        Output,
        Checkpoint,
        Quit,
        End,
    ];
    let length = u32::from_le_bytes(*length) as usize;
    match kinds.get(usize::from(kind)) {
        Some(kind) if length <= PAYLOAD_BYTES_MAX => Ok(Some((*kind, length))),
        _ => Err(Malformed(format!("a frame of kind {kind} with {length} bytes"))),
    }
}

/// Returns the kind and the payload of the frame at the start of `bytes`, or `None` while that frame is incomplete.
pub(crate) fn read_frame(bytes: &[u8]) -> Result<Option<(FrameKind, &[u8])>, Malformed> {
    let Some((kind, length)) = read_header(bytes)? else { return Ok(None) };
    Ok(bytes.get(HEADER_BYTES..HEADER_BYTES + length).map(|payload| (kind, payload)))
}

fn read_choice<T: Copy>(fields: &mut Fields<'_>, choices: &[T]) -> Result<T, Malformed> {
    let number = fields.u8()?;
    choices.get(usize::from(number)).copied().ok_or_else(|| Malformed(format!("the unknown choice {number}")))
}

/// What a node offers to proxies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Service {
    None,
    /// The node leads, and accepts attachments.
    Attachments,
    /// The leader's release or the feature level allows only ordinary connections.
    Plain,
}

/// A node's state, which it sends on a status link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Report {
    pub(crate) cluster: u128,
    pub(crate) node: NodeId,
    /// A random number that changes with each start of the node.
    pub(crate) process: u64,
    pub(crate) term: u64,
    pub(crate) applied: u64,
    pub(crate) service: Service,
    /// Each with its client address, which is empty if the node does not know it.
    pub(crate) members: Vec<(NodeId, String)>,
}

impl Report {
    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        FrameKind::Report.put_with(out, |out| {
            out.put_u128(self.cluster);
            out.put_u32(self.node.0);
            out.put_u64(self.process);
            out.put_u64(self.term);
            out.put_u64(self.applied);
            let count = u8::try_from(self.members.len()).unwrap_or(u8::MAX);
            out.extend([self.service as u8, count]);
            for (node, address) in &self.members[..count.into()] {
                out.put_u32(node.0);
                out.put_blob(address.as_bytes());
            }
        });
    }

    pub(crate) fn read(payload: &[u8]) -> Result<Report, Malformed> {
        let mut fields = Fields::new(payload);
        let mut report = Report {
            cluster: fields.u128()?,
            node: NodeId(fields.u32()?),
            process: fields.u64()?,
            term: fields.number()?,
            applied: fields.number()?,
            service: read_choice(&mut fields, &[Service::None, Service::Attachments, Service::Plain])?,
            members: Vec::new(),
        };
        for _ in 0..fields.u8()? {
            report.members.push((NodeId(fields.u32()?), fields.text(TEXT_BYTES_MAX)?));
        }
        fields.end()?;
        Ok(report)
    }
}

/// The first frame of an attachment. It has the connection's secret, so it must not be logged.
pub(crate) struct Greeting {
    pub(crate) cluster: u128,
    pub(crate) term: u64,
    pub(crate) secret: u128,
    /// Counts the connection's attachments, from 1.
    pub(crate) attachment: u32,
    /// The term of the last attachment that got a batch.
    pub(crate) last_term: u64,
    /// A committed index before all entries of unanswered requests. `None` if no such request can have run.
    pub(crate) floor: Option<u64>,
    /// How much of the proxy's input earlier attachments have got.
    pub(crate) resent_bytes: u64,
    pub(crate) preamble_bytes: u64,
    /// The proxy's name, for CLIENT LIST.
    pub(crate) proxy: String,
    /// Empty before the first checkpoint.
    pub(crate) cursor: Vec<u8>,
}

impl Greeting {
    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        FrameKind::Greeting.put_with(out, |out| {
            out.put_u128(self.cluster);
            out.put_u64(self.term);
            out.put_u128(self.secret);
            out.put_u32(self.attachment);
            out.put_u64(self.last_term);
            out.push(self.floor.is_some().into());
            out.put_u64(self.floor.unwrap_or(0));
            out.put_u64(self.resent_bytes);
            out.put_u64(self.preamble_bytes);
            out.put_blob(self.proxy.as_bytes());
            out.put_blob(&self.cursor);
        });
    }

    pub(crate) fn read(payload: &[u8]) -> Result<Greeting, Malformed> {
        let mut fields = Fields::new(payload);
        let greeting = Greeting {
            cluster: fields.u128()?,
            term: fields.number()?,
            secret: fields.u128()?,
            attachment: fields.u32()?,
            last_term: fields.number()?,
            floor: fields.flag()?.then_some(fields.number()?),
            resent_bytes: fields.number()?,
            preamble_bytes: fields.number()?,
            proxy: fields.text(TEXT_BYTES_MAX)?,
            cursor: fields.blob(CURSOR_BYTES_MAX)?.to_vec(),
        };
        fields.end()?;
        let has_valid_term = greeting.term > 0 && greeting.last_term <= greeting.term;
        let has_valid_name = greeting.proxy.bytes().all(|byte| byte.is_ascii_graphic());
        if !has_valid_term || !has_valid_name || !(1..=ATTACHMENTS_MAX).contains(&greeting.attachment) {
            return Err(Malformed("a greeting with an invalid term, name or number".to_owned()));
        }
        Ok(greeting)
    }
}

/// What the leader waits for after a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Demand {
    /// Nothing new. An earlier demand for a batch still stands.
    Nothing,
    Confirmation,
    Batch,
    /// A batch of at most [`SMALL_PAYLOAD_BYTES`].
    SmallBatch,
}

/// A point from which any leader can continue a connection. It releases the output before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Checkpoint<'a> {
    /// How much more of its input the proxy may drop.
    pub(crate) consumed: u64,
    /// A committed index before all entries of unanswered requests.
    pub(crate) floor: u64,
    pub(crate) demand: Demand,
    /// No unanswered request has run, and none can run before the next batch.
    pub(crate) is_settled: bool,
    /// A request was answered, or waits as a blocking command should.
    pub(crate) has_advanced: bool,
    /// The connection needs an attachment even without input.
    pub(crate) awaits_pushes: bool,
    /// The changes since the last checkpoint are the whole preamble.
    pub(crate) replaces_preamble: bool,
    pub(crate) cursor: &'a [u8],
}

impl<'a> Checkpoint<'a> {
    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        FrameKind::Checkpoint.put_with(out, |out| {
            out.put_u64(self.consumed);
            out.put_u64(self.floor);
            out.push(self.demand as u8);
            out.extend([self.is_settled, self.has_advanced, self.awaits_pushes, self.replaces_preamble].map(u8::from));
            out.put_blob(self.cursor);
        });
    }

    pub(crate) fn read(payload: &'a [u8]) -> Result<Checkpoint<'a>, Malformed> {
        let mut fields = Fields::new(payload);
        let demands = [Demand::Nothing, Demand::Confirmation, Demand::Batch, Demand::SmallBatch];
        let checkpoint = Checkpoint {
            consumed: fields.number()?,
            floor: fields.number()?,
            demand: read_choice(&mut fields, &demands)?,
            is_settled: fields.flag()?,
            has_advanced: fields.flag()?,
            awaits_pushes: fields.flag()?,
            replaces_preamble: fields.flag()?,
            cursor: fields.blob(CURSOR_BYTES_MAX)?,
        };
        fields.end()?;
        Ok(checkpoint)
    }
}

#[cfg(test)]
mod tests;
