//! The marks in the head of a log, which decide which instances may join the log.

/// The marks of a log. A mark is absent if only releases up to 0.4.0 have written the log. Instances only ever raise a
/// mark, so any instance may write marks without holding the lease.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Marks {
    /// The kind of instances that use the log.
    pub purpose: Option<Purpose>,
    /// The protection with which the log has passed the durability check.
    pub safeguard: Option<Safeguard>,
}

/// The kind of instances that use a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Purpose {
    /// Instances that run with `--dev`.
    Development,
    /// All other instances.
    Production,
}

/// A protection that keeps acknowledged writes when the primary is killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Safeguard {
    /// The primary syncs each write before it replies.
    Sync,
    /// A replica confirms each write.
    Replica,
}

impl Marks {
    /// Parses the fields of a head. An unknown purpose counts as production, so that `--dev` stays out.
    pub(crate) fn parse(purpose: &str, safeguard: &str) -> Self {
        Self {
            purpose: match purpose {
                "" => None,
                "development" => Some(Purpose::Development),
                _ => Some(Purpose::Production),
            },
            safeguard: match safeguard {
                "sync" => Some(Safeguard::Sync),
                "replica" => Some(Safeguard::Replica),
                _ => None,
            },
        }
    }

    /// Returns the stored words for the purpose and the safeguard. An absent mark is empty.
    pub(crate) const fn words(self) -> [&'static str; 2] {
        let purpose = match self.purpose {
            None => "",
            Some(Purpose::Development) => "development",
            Some(Purpose::Production) => "production",
        };
        let safeguard = match self.safeguard {
            None => "",
            Some(Safeguard::Sync) => "sync",
            Some(Safeguard::Replica) => "replica",
        };
        [purpose, safeguard]
    }

    /// Returns the higher value of each mark.
    pub(crate) fn merged(self, other: Self) -> Self {
        Self {
            purpose: self.purpose.max(other.purpose),
            safeguard: self.safeguard.max(other.safeguard),
        }
    }
}
