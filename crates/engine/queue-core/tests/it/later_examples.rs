//! Golden-file commands that are defined next to the tests of their rules.

use queue_core::Command;

pub(crate) fn all() -> Vec<(&'static str, Command)> {
    let mut all = Vec::new();
    all.extend(crate::job_calls::examples());
    all.extend(crate::personal_tokens::examples());
    all.extend(crate::disposals::examples());
    all.extend(crate::successes::examples());
    all.extend(crate::job_limits::examples());
    all.extend(crate::tenants::stored::examples());
    all.extend(crate::job_extras::examples());
    all.extend(crate::job_workers::examples());
    all.extend(crate::placement::examples());
    all.extend(crate::bulk_actions::examples());
    all.extend(crate::marks::examples());
    all.extend(crate::recovery::examples());
    all.extend(crate::queue_restores::examples());
    all.extend(crate::sealing::examples());
    all.extend(crate::losses::examples());
    all.extend(crate::key_details::examples());
    all.extend(crate::retention_pauses::examples());
    all.extend(crate::roles::examples());
    all.extend(crate::origins::examples());
    all.extend(crate::sign_outs::examples());
    all.extend(crate::confirmed_actions::examples());
    all.extend(crate::client_notes::examples());
    all.extend(crate::rewinds::examples());
    all.extend(crate::lease_changes::examples());
    all.extend(crate::archives::stored::examples());
    all.extend(crate::dropped::examples());
    all
}
