//! What instances ask each other. Drawn in `docs/formats/redis.md`.

use bytes::{Buf, BufMut, Bytes, TryGetError};
use link::{HandlerError, Request};
use types::{LogIndex, Term, Timestamp};

use crate::agreement::{Hashes, Point};

/// The only partition so far. Its number is in every request, so that a later version can add others.
pub const PARTITION: u32 = 0;

/// A request for the broker.
pub(crate) const FORWARD: u16 = 512;
/// Asks for a [`Report`].
pub(crate) const REPORT: u16 = 513;
/// The lease has changed hands: look at Redis now.
pub(crate) const LOOK: u16 = 514;
/// Answered once the instance has applied all that the owner has.
pub(crate) const CATCH_UP: u16 = 515;
/// Asks for what an instance tells operators about itself.
pub(crate) const VITALS: u16 = 516;

pub(crate) fn request(kind: u16, body: &[u8]) -> Request {
    Request {
        arrival: None,
        kind,
        body: [&PARTITION.to_le_bytes(), body].concat().into(),
        has_priority: kind != FORWARD,
    }
}

/// Returns the body of a request.
pub(crate) fn open(envelope: &[u8]) -> Result<&[u8], HandlerError> {
    let body = envelope.strip_prefix(&PARTITION.to_le_bytes());
    body.ok_or_else(|| HandlerError::Failed("this instance does not serve that partition".to_owned()))
}

/// What an instance says about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Report {
    /// Its last entry.
    pub(crate) index: LogIndex,
    /// The hash of its log.
    pub(crate) chain: u64,
    /// Whether it would take over.
    pub(crate) is_candidate: bool,
    /// Whether it has stopped because it cannot use the log in Redis.
    pub(crate) has_lost: bool,
    /// Its term and state clock, if it is the owner.
    pub(crate) clock: Option<(Term, Timestamp)>,
    pub(crate) hashes: Hashes,
}

impl Report {
    pub(crate) fn encode(&self) -> Bytes {
        let (term, at) = self.clock.unwrap_or((Term(0), Timestamp::ZERO));
        let mut to = vec![self.is_candidate.into(), self.has_lost.into()];
        let head = [
            self.index.0,
            self.chain,
            term.0,
            at.as_millis(),
            self.hashes.len() as u64,
        ];
        let hashes = self
            .hashes
            .iter()
            .flat_map(|(point, hash)| [point.index, point.chain, point.since, *hash]);
        head.into_iter()
            .chain(hashes)
            .for_each(|number| to.put_u64_le(number));
        to.into()
    }

    /// Ignores what later versions add at the end.
    pub(crate) fn decode(mut from: &[u8]) -> Result<Self, TryGetError> {
        let is_candidate = from.try_get_u8()? != 0;
        let has_lost = from.try_get_u8()? != 0;
        let mut next = || from.try_get_u64_le();
        let (index, chain) = (LogIndex(next()?), next()?);
        let (term, at) = (next()?, Timestamp::from_millis(next()?));
        let mut hashes = Hashes::new();
        for _ in 0..next()? {
            hashes.insert(
                Point {
                    index: next()?,
                    chain: next()?,
                    since: next()?,
                },
                next()?,
            );
        }
        Ok(Self {
            index,
            chain,
            is_candidate,
            has_lost,
            clock: (term > 0).then_some((Term(term), at)),
            hashes,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_are_those_of_the_format() {
        let report = Report {
            index: LogIndex(2),
            chain: 9,
            is_candidate: true,
            has_lost: false,
            clock: Some((Term(3), Timestamp::from_millis(4))),
            hashes: [(
                Point {
                    index: 5,
                    chain: 6,
                    since: 7,
                },
                8,
            )]
            .into(),
        };
        let bytes = [
            &[1, 0],
            [2, 9, 3, 4, 1, 5, 6, 7, 8].map(u64::to_le_bytes).as_flattened(),
        ]
        .concat();
        assert_eq!(report.encode(), bytes);
        assert_eq!(Report::decode(&bytes), Ok(report));
        assert!((0..bytes.len()).all(|cut| Report::decode(&bytes[..cut]).is_err()));
        assert_eq!(&*request(FORWARD, b"x").body, b"\0\0\0\0x");
        assert!(open(b"\x01\0\0\0x").is_err());
    }
}
