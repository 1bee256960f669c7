//! Findings: problems that need attention.
//!
//! Each kind of finding has one entry, in the file of its subject in `entries/`. The server produces the findings. The
//! console, the command line and the alerts only display them.

mod code;
mod credential;
mod entries;
mod entry;
mod list;
mod numbers;
mod page;
mod phrases;
#[cfg(test)]
mod reference_tests;
mod remedy;

pub use code::FindingCode;
pub use credential::{ExpiringCredential, SuccessorOperator};
pub use entry::FindingEntry;
pub use list::{Finding, FindingLevel, FindingList, FindingSubject, FindingsQuery, ListFindings};
pub use numbers::{FindingLimit, LinkFault, Numbers, WebhookCause, seal_keys_text};
pub use page::ConsolePage;
