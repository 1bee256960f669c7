//! What all accounts use together, and how much of it one may take: never more than stays free for the others. So there is room
//! for the next account however much the others take, and nobody has to say how many there will be.

/// Something that all accounts use together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pool {
    /// Deduplication ids, and receives that can be repeated.
    DeduplicationIds,
    /// Receives that wait for a message.
    Polls,
    /// Requests that wait for their commit.
    Requests,
    /// Bytes of message contents that come in or go out.
    Contents,
    /// Memory for queues and messages.
    Memory,
}

impl Pool {
    /// Returns what it is made of, for people.
    pub const fn noun(self) -> &'static str {
        match self {
            Self::DeduplicationIds => "deduplication ids",
            Self::Polls => "receives that wait",
            Self::Requests => "requests at a time",
            Self::Contents => "message contents in flight",
            Self::Memory => "memory for queues and messages",
        }
    }

    /// Returns what its clients can do, for people.
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::DeduplicationIds | Self::Polls | Self::Requests | Self::Contents => {
                "Try again in a moment."
            }
            Self::Memory => "Delete messages or queues, or wait until its consumers have caught up.",
        }
    }
}

pub(crate) use admission::Shortage;

/// Says whether an account that has `own` of a pool of `max` may take `more` while all accounts together have `all`.
/// What is alone is never too much.
pub(crate) const fn check(max: u64, all: u64, own: u64, more: u64) -> Result<(), Shortage> {
    let free = max.saturating_sub(all + more);
    if all == 0 {
        Ok(())
    } else if own > 0 && own + more > free {
        Err(Shortage::Own)
    } else if all + more > max {
        Err(Shortage::All)
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn one_account_gets_half_and_the_next_half_of_the_rest() {
        let taken = |all| {
            (0..)
                .take_while(|own| check(100, all + own, *own, 1).is_ok())
                .count()
        };
        assert_eq!((taken(0), taken(50), taken(75)), (50, 25, 12));
        assert_eq!(check(100, 50, 50, 1), Err(Shortage::Own));
        assert_eq!(check(100, 100, 0, 1), Err(Shortage::All));
        assert_eq!(check(100, 0, 0, 1_000), Ok(()), "alone");
    }

    proptest! {
        /// Whatever some accounts take and give back, one that has nothing gets something.
        #[test]
        fn there_is_room_for_whoever_has_nothing(
            steps in prop::collection::vec((0_usize..8, any::<bool>()), 0..3_000),
        ) {
            let mut held = [0_u64; 8];
            for (account, takes) in steps {
                let all = held.iter().sum();
                if !takes {
                    held[account] = held[account].saturating_sub(7);
                } else if check(1_000, all, held[account], 1).is_ok() {
                    held[account] += 1;
                }
                let all: u64 = held.iter().sum();
                prop_assert_eq!(check(1_000, all, 0, 1), Ok(()));
            }
        }
    }
}
