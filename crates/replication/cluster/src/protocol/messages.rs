//! Request kinds, and the messages between nodes other than Raft's own, such as discovery and joining. Integers are
//! little-endian. The layouts are in `docs/internals/formats/raft.md`.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::protocol::codec::{ADDRESS_BYTES_MAX, CodecError, NODES_MAX};

const VERSION: u8 = 1;

// A journal record of any format version, and the broker's longest response, must fit in one link message.
const _: () = assert!(journal::RECORD_BYTES_MAX + (1 << 20) <= link::BODY_BYTES_MAX);
const _: () = assert!(broker::ANSWER_BYTES_MAX <= link::BODY_BYTES_MAX);

/// Wire numbers of the request kinds. Kinds below 256 are also accepted from nodes that have no cluster yet.
pub(crate) const DISCOVER: u16 = 1;
pub(crate) const ADOPT: u16 = 2;
pub(crate) const DESCRIBE: u16 = 3;
pub(crate) const VERIFY: u16 = 4;
pub(crate) const PURPOSE: u16 = 5;
pub(crate) const FORWARD: u16 = 272;
pub(crate) const TELL: u16 = 273;
pub(crate) const COMPARE: u16 = 274;
pub(crate) const ROOM: u16 = 275;
pub(crate) const STATUS: u16 = 276;
pub(crate) const REVERTED: u16 = 277;
pub(crate) const CLOCK: u16 = 278;
pub(crate) const VITALS: u16 = 279;
pub(crate) const CONDITION: u16 = 280;
pub(crate) const MEMBERSHIP: u16 = 281;
pub(crate) const FULL: u16 = 282;
pub(crate) const JOIN: u16 = 288;
pub(crate) const CHANGE: u16 = 289;

/// Kind of a Raft request between nodes of one cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Log entries, or the leader's heartbeat.
    Append,
    /// A candidate's request for a vote.
    Vote,
    /// A node's check of whether it would be granted a vote.
    PreVote,
    /// The leader's request that its successor start an election.
    TransferLeader,
    /// The start of a full state transfer.
    SyncBegin,
    /// One part of a full state transfer.
    SyncPart,
    /// The size of the message contents in the state transfer that is about to begin.
    SyncSize,
}

/// Returns the wire number of a Raft request kind.
pub(crate) fn number(kind: Kind) -> u16 {
    match kind {
        Kind::Append => 256,
        Kind::Vote => 257,
        Kind::PreVote => 258,
        Kind::TransferLeader => 259,
        Kind::SyncBegin => 260,
        Kind::SyncPart => 261,
        Kind::SyncSize => 262,
    }
}

/// Returns the Raft request kind with this wire number.
pub(crate) fn kind(number: u16) -> Option<Kind> {
    Some(match number {
        256 => Kind::Append,
        257 => Kind::Vote,
        258 => Kind::PreVote,
        259 => Kind::TransferLeader,
        260 => Kind::SyncBegin,
        261 => Kind::SyncPart,
        262 => Kind::SyncSize,
        _ => return None,
    })
}

/// A node's random id and address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NodeAddress {
    pub(crate) node: u64,
    pub(crate) address: String,
}

/// A number of bytes that belongs to a position in the Raft log: the contents of a state (`SyncSize`), or the capacity of
/// a follower's disk (`FULL`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BytesAt {
    pub(crate) index: u64,
    pub(crate) bytes: u64,
}

/// A node's response to `DISCOVER`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NodeStanding {
    /// The node belongs to no cluster.
    Fresh { node: u64 },
    /// The node belongs to the given cluster.
    Member { cluster: [u8; 16] },
}

/// A node's description of its cluster, for a peer that may belong to another cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Description {
    pub(crate) cluster: Option<[u8; 16]>,
    /// The cluster that this node was recovered from.
    pub(crate) former: Option<[u8; 16]>,
    pub(crate) has_leader: bool,
    pub(crate) name: String,
    /// The members' addresses.
    pub(crate) addresses: Vec<String>,
}

/// Response to `VERIFY`: whether the requesting process is the genuine member or a clone of that member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Undecided,
    /// The process responds at the address that the membership has for its id.
    Found,
    /// The process does not respond at that address, and is rejected.
    Copy,
}

/// A cluster that is being formed: its id and all its nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NewCluster {
    pub(crate) cluster: [u8; 16],
    pub(crate) nodes: Vec<NodeAddress>,
}

/// Response to a `JOIN`, `ADOPT`, `CHANGE` or `MEMBERSHIP` request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Answer {
    Done,
    /// This node is not the leader. Holds the leader's address, if known.
    Elsewhere(Option<String>),
    Refused(String),
}

type Result<T> = std::result::Result<T, CodecError>;

pub(crate) fn begin() -> BytesMut {
    let mut to = BytesMut::new();
    to.put_u8(VERSION);
    to
}

pub(crate) fn check_version(from: &mut Bytes) -> Result<()> {
    match from.try_get_u8()? {
        VERSION => Ok(()),
        other => Err(CodecError::Version(other)),
    }
}

pub(crate) fn check_end(from: &Bytes) -> Result<()> {
    if from.has_remaining() {
        return Err(CodecError::Invalid("data after the end of the message"));
    }
    Ok(())
}

pub(crate) fn put_text(to: &mut BytesMut, text: &str) {
    let mut end = text.len().min(ADDRESS_BYTES_MAX);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    to.put_u16_le(u16::try_from(end).unwrap_or(0));
    to.put_slice(&text.as_bytes()[..end]);
}

pub(crate) fn text(from: &mut Bytes) -> Result<String> {
    let len = usize::from(from.try_get_u16_le()?);
    if len > ADDRESS_BYTES_MAX {
        return Err(CodecError::Invalid("the length of a text"));
    }
    if from.remaining() < len {
        return Err(CodecError::Short);
    }
    let bytes = from.split_to(len);
    String::from_utf8(bytes.into()).map_err(|_| CodecError::Invalid("a text"))
}

fn cluster(from: &mut Bytes) -> Result<[u8; 16]> {
    let mut id = [0; 16];
    from.try_copy_to_slice(&mut id)?;
    Ok(id)
}

fn put_node_address(to: &mut BytesMut, place: &NodeAddress) {
    to.put_u64_le(place.node);
    put_text(to, &place.address);
}

fn node_address(from: &mut Bytes) -> Result<NodeAddress> {
    Ok(NodeAddress {
        node: from.try_get_u64_le()?,
        address: text(from)?,
    })
}

impl NodeAddress {
    pub(crate) fn encode(&self) -> Bytes {
        let mut to = begin();
        put_node_address(&mut to, self);
        to.freeze()
    }

    pub(crate) fn decode(mut from: Bytes) -> Result<Self> {
        check_version(&mut from)?;
        let found = node_address(&mut from)?;
        check_end(&from)?;
        Ok(found)
    }
}

impl BytesAt {
    pub(crate) fn encode(self) -> Bytes {
        let mut to = begin();
        to.put_u64_le(self.index);
        to.put_u64_le(self.bytes);
        to.freeze()
    }

    pub(crate) fn decode(mut from: Bytes) -> Result<Self> {
        check_version(&mut from)?;
        let found = Self {
            index: from.try_get_u64_le()?,
            bytes: from.try_get_u64_le()?,
        };
        check_end(&from)?;
        Ok(found)
    }
}

impl NodeStanding {
    pub(crate) fn encode(&self) -> Bytes {
        let mut to = begin();
        match self {
            Self::Fresh { node } => {
                to.put_u8(0);
                to.put_u64_le(*node);
            }
            Self::Member { cluster } => {
                to.put_u8(1);
                to.put_slice(cluster);
            }
        }
        to.freeze()
    }

    pub(crate) fn decode(mut from: Bytes) -> Result<Self> {
        check_version(&mut from)?;
        let found = match from.try_get_u8()? {
            0 => Self::Fresh {
                node: from.try_get_u64_le()?,
            },
            1 => Self::Member {
                cluster: cluster(&mut from)?,
            },
            _ => return Err(CodecError::Invalid("the standing of a node")),
        };
        check_end(&from)?;
        Ok(found)
    }
}

impl Description {
    /// Returns whether the described node was recovered from the cluster of `other`.
    pub(crate) fn supersedes(&self, other: &Self) -> bool {
        self.former.is_some() && self.former == other.cluster
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut to = begin();
        to.put_slice(&self.cluster.unwrap_or_default());
        to.put_slice(&self.former.unwrap_or_default());
        to.put_u8(u8::from(self.has_leader));
        put_text(&mut to, &self.name);
        let count = u8::try_from(self.addresses.len()).unwrap_or(u8::MAX);
        to.put_u8(count);
        for address in self.addresses.iter().take(count.into()) {
            put_text(&mut to, address);
        }
        to.freeze()
    }

    pub(crate) fn decode(mut from: Bytes) -> Result<Self> {
        check_version(&mut from)?;

        let mut id = || Ok::<_, CodecError>(Some(cluster(&mut from)?).filter(|id| *id != [0; 16]));
        let cluster = id()?;
        let former = id()?;
        let has_leader = from.try_get_u8()? != 0;
        let name = text(&mut from)?;
        let count = from.try_get_u8()?;
        let addresses = (0..count).map(|_| text(&mut from)).collect::<Result<_>>()?;

        check_end(&from)?;
        Ok(Self {
            cluster,
            former,
            has_leader,
            name,
            addresses,
        })
    }
}

impl Verdict {
    pub(crate) fn encode(self) -> Bytes {
        let mut to = begin();
        to.put_u8(match self {
            Self::Undecided => 0,
            Self::Found => 1,
            Self::Copy => 2,
        });
        to.freeze()
    }

    pub(crate) fn decode(mut from: Bytes) -> Result<Self> {
        check_version(&mut from)?;
        let verdict = match from.try_get_u8()? {
            0 => Self::Undecided,
            1 => Self::Found,
            2 => Self::Copy,
            _ => return Err(CodecError::Invalid("a verdict")),
        };
        check_end(&from)?;
        Ok(verdict)
    }
}

impl NewCluster {
    pub(crate) fn encode(&self) -> Bytes {
        let mut to = begin();
        to.put_slice(&self.cluster);
        to.put_u8(u8::try_from(self.nodes.len()).unwrap_or(0));
        self.nodes
            .iter()
            .for_each(|place| put_node_address(&mut to, place));
        to.freeze()
    }

    pub(crate) fn decode(mut from: Bytes) -> Result<Self> {
        check_version(&mut from)?;
        let cluster = cluster(&mut from)?;
        let count = usize::from(from.try_get_u8()?);
        if count > NODES_MAX {
            return Err(CodecError::Invalid("the number of nodes"));
        }
        let nodes = (0..count)
            .map(|_| node_address(&mut from))
            .collect::<Result<_>>()?;
        check_end(&from)?;
        Ok(Self { cluster, nodes })
    }
}

impl Answer {
    pub(crate) fn encode(&self) -> Bytes {
        let mut to = begin();
        match self {
            Self::Done => to.put_u8(0),
            Self::Elsewhere(None) => to.put_u8(1),
            Self::Elsewhere(Some(address)) => {
                to.put_u8(2);
                put_text(&mut to, address);
            }
            Self::Refused(reason) => {
                to.put_u8(3);
                put_text(&mut to, reason);
            }
        }
        to.freeze()
    }

    pub(crate) fn decode(mut from: Bytes) -> Result<Self> {
        check_version(&mut from)?;
        let answer = match from.try_get_u8()? {
            0 => Self::Done,
            1 => Self::Elsewhere(None),
            2 => Self::Elsewhere(Some(text(&mut from)?)),
            3 => Self::Refused(text(&mut from)?),
            _ => return Err(CodecError::Invalid("an answer")),
        };
        check_end(&from)?;
        Ok(answer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_round_trip_and_truncation_is_rejected() {
        let place = |node, address: &str| NodeAddress {
            node,
            address: address.to_owned(),
        };
        let founding = NewCluster {
            cluster: [7; 16],
            nodes: vec![place(1, "a:7901"), place(u64::MAX, "b:7901")],
        };
        assert_eq!(NewCluster::decode(founding.encode()), Ok(founding.clone()));
        let founding = founding.encode();
        for end in 0..founding.len() {
            assert!(NewCluster::decode(founding.slice(..end)).is_err(), "{end}");
        }
        for found in [
            NodeStanding::Fresh { node: 3 },
            NodeStanding::Member { cluster: [9; 16] },
        ] {
            assert_eq!(NodeStanding::decode(found.encode()), Ok(found));
        }
        for answer in [
            Answer::Done,
            Answer::Elsewhere(None),
            Answer::Elsewhere(Some("c:7901".to_owned())),
            Answer::Refused("no".to_owned()),
        ] {
            assert_eq!(Answer::decode(answer.encode()), Ok(answer));
        }
        assert_eq!(NodeAddress::decode(place(5, "é").encode()), Ok(place(5, "é")));
        assert!(NodeAddress::decode(Bytes::from_static(&[2])).is_err());
    }

    #[test]
    fn sizes_keep_their_bytes() {
        let size = BytesAt { index: 7, bytes: 9 };
        let bytes = Bytes::from_static(&[1, 7, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(size.encode(), bytes);
        assert!((0..bytes.len()).all(|end| BytesAt::decode(bytes.slice(..end)).is_err()));
        assert_eq!(BytesAt::decode(bytes), Ok(size));
    }

    #[test]
    fn descriptions_and_verdicts_keep_their_bytes() {
        let description = Description {
            cluster: Some([7; 16]),
            former: None,
            has_leader: true,
            name: "n".to_owned(),
            addresses: vec!["a:1".to_owned()],
        };
        let bytes = Bytes::from([&[1][..], &[7; 16], &[0; 16], b"\x01\x01\0n\x01\x03\0a:1"].concat());
        assert_eq!(description.encode(), bytes);
        assert!((0..bytes.len()).all(|end| Description::decode(bytes.slice(..end)).is_err()));
        assert_eq!(Description::decode(bytes), Ok(description));
        for (code, verdict) in (0..).zip([Verdict::Undecided, Verdict::Found, Verdict::Copy]) {
            assert_eq!(verdict.encode(), [1_u8, code][..]);
            assert_eq!(Verdict::decode(verdict.encode()), Ok(verdict));
        }
    }
}
