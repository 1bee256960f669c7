//! The pages that `holdfast docs` prints. They are embedded here, so that editing one does not rebuild the much larger crate `cli`.

use cli::invocation::docs::Page;

/// Every page that a hint or a log line names.
pub(crate) static PAGES: &[Page] = &[
    Page {
        name: "runbooks",
        text: include_str!("../../../docs/operations/runbooks.md"),
    },
    Page {
        name: "redis",
        text: include_str!("../../../docs/operations/redis.md"),
    },
    Page {
        name: "disaster-recovery",
        text: include_str!("../../../docs/operations/disaster-recovery.md"),
    },
    Page {
        name: "secrets",
        text: include_str!("../../../docs/operations/secrets.md"),
    },
    Page {
        name: "encryption",
        text: include_str!("../../../docs/operations/encryption.md"),
    },
    Page {
        name: "identity",
        text: include_str!("../../../docs/operations/identity.md"),
    },
    Page {
        name: "jobs",
        text: include_str!("../../../docs/reference/jobs.md"),
    },
    Page {
        name: "rest",
        text: include_str!("../../../docs/reference/rest.md"),
    },
    Page {
        name: "shared-sqs",
        text: include_str!("../../../docs/migrate/shared-sqs.md"),
    },
];
