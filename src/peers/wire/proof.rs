//! Proofs that a node knows a member's uuid, without revealing it. The uuids are the cluster's secrets, and the process
//! that listens at a member's address may be an impostor. Each proof covers the dialer's hello, whose nonce and attempt
//! number are unique, so it is useless in any other handshake.

use crate::peers::wire::handshake::{Hello, Proof};
use crate::raft::EntryId;
use crate::storage::files::fields::Put;
use sha2::{Digest, Sha256};

/// What is proved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProofPurpose {
    /// In a hello: the dialer belongs to the cluster and wants to reach the node with this uuid.
    Introduction,
    /// In a refusal: a member says that the dialer was removed by this entry.
    Removal(EntryId),
    /// In a refusal: the node with this uuid, which has no cluster yet, is listening at this address.
    Presence,
}

/// Computes the proof of knowing `secret`, the acceptor's uuid, for the handshake that `hello` opens.
pub fn prove(purpose: ProofPurpose, secret: u128, hello: &Hello) -> Proof {
    let mut covered = b"apexkv".to_vec();
    match purpose {
        ProofPurpose::Introduction => covered.push(1),
        ProofPurpose::Removal(entry) => {
            covered.push(2);
            covered.put_entry_id(entry);
        }
        ProofPurpose::Presence => covered.push(3),
    }
    covered.put_u128(secret);
    covered.put_u64(hello.nonce);
    covered.put_u64(hello.attempt);
    covered.put_u128(hello.uuid);
    covered.put_u32(hello.number.0);
    *Sha256::digest(&covered).first_chunk().expect("a SHA-256 has 32 bytes")
}

// The name in release 0.1.0.
#[doc(hidden)]
pub use self::ProofPurpose as Purpose;
