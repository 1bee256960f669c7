//! The fields of a job in a request, declared once for a submission and for a schedule.

use job_core::options::Metadata;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use wire::Text;

use crate::backoff::BackoffJson;

/// Declares [`Submission`] and [`ScheduleInput`], and the conversions between them. `#[serde(flatten)]` cannot share the
/// fields, because it works neither with `deny_unknown_fields` nor with `RawValue`.
///
/// The error for an unknown field lists the fields in the order of their declaration.
macro_rules! job_fields {
    (
        schedule { $($timing:tt)* }
        $(
            submission { $($own:tt)* }
            both { $($(#[$($attribute:tt)*])* pub $name:ident: $type:ty,)* }
        )+
    ) => {
        /// A job as its sender describes it.
        #[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields)]
        pub struct Submission<'a> {
            $($($own)* $($(#[$($attribute)*])* pub $name: $type,)*)+
        }

        /// A schedule as its user describes it.
        #[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields)]
        pub struct ScheduleInput<'a> {
            $($timing)*
            $($($(#[$($attribute)*])* pub $name: $type,)*)+
        }

        impl<'a> ScheduleInput<'a> {
            /// Creates a schedule without times, from the fields of `job` that a schedule can have.
            pub fn from_job(job: Submission<'a>) -> Self {
                Self { $($($name: job.$name,)*)+ ..Self::default() }
            }

            /// Moves the fields of the schedule's job into a submission.
            pub fn take_job(&mut self) -> Submission<'a> {
                Submission { $($($name: self.$name.take(),)*)+ ..Submission::default() }
            }
        }
    };
}

job_fields! {
    schedule {
        /// Five fields (minute, hour, day, month, weekday), or a name such as `@daily`; instead of `every_seconds`
        pub cron: Option<Box<str>>,
        /// From 1 second to 400 days; it ticks at the multiples of this time since 1970
        pub every_seconds: Option<u32>,
        /// The IANA name of the zone in which `cron` is read; UTC by default
        pub timezone: Option<Box<str>>,
        /// The missed ticks to run: the latest by default, all (up to 1000), or none
        #[schemars(extend("enum" = ["latest", "all", "none", null]))]
        pub missed: Option<Box<str>>,
        /// Whether a tick runs while any job of the schedule is queued, running or waiting; allow by default
        #[schemars(extend("enum" = ["allow", "skip", null]))]
        pub overlap: Option<Box<str>>,
        /// Takes effect for a new schedule, and when the value differs from the previous definition
        pub paused: Option<bool>,
    }
    submission {
        /// In a list of jobs; otherwise it must be the id in the path
        #[serde(borrow)]
        pub id: Option<Text<'a>>,
    }
    both {
        #[serde(borrow)]
        pub kind: Option<Text<'a>>,
        /// Any JSON. A schedule has up to 16 KiB, with the metadata
        #[serde(borrow)]
        #[schemars(with = "Option<serde_json::Value>")]
        pub payload: Option<&'a RawValue>,
        /// Any text, instead of `payload`
        #[serde(borrow)]
        pub body: Option<Text<'a>>,
        /// From 0 to 4294967295
        pub payload_version: Option<u32>,
        /// From 1 to 1000
        pub max_attempts: Option<u16>,
    }
    submission {
        /// RFC 3339, up to 400 days ahead; instead of `delay_seconds`
        #[serde(borrow)]
        pub run_at: Option<Text<'a>>,
        /// Up to 400 days
        pub delay_seconds: Option<u32>,
    }
    both {
        /// 1 to 128 ASCII letters, digits and punctuation marks
        #[serde(borrow)]
        pub group: Option<Text<'a>>,
    }
    submission {
        #[serde(borrow)]
        pub source: Option<Text<'a>>,
        #[serde(borrow)]
        pub created: Option<Text<'a>>,
        /// The queue of a follow-up; in other calls it must be the queue in the path
        #[serde(borrow)]
        pub queue: Option<Text<'a>>,
    }
    both {
        /// The longest time for one attempt, from 1 second to 30 days
        pub timeout_seconds: Option<u32>,
        pub backoff: Option<BackoffJson>,
        /// Up to 256 bytes. While another job of the queue holds this key, a submission returns that job, and a tick is skipped
        #[serde(borrow)]
        pub unique_key: Option<Text<'a>>,
        /// The moment at which the job frees its `unique_key`: at its end (the default), at its first delivery, or also
        /// when it is quarantined
        #[serde(borrow)]
        #[schemars(extend("enum" = ["ended", "started", "failed", null]))]
        pub unique_until: Option<Text<'a>>,
        /// Up to 7 texts for the handler, which are not empty
        pub metadata: Option<Metadata>,
    }
    submission {
        /// Only for a follow-up or a child: 32 hexadecimal digits, which stand for its queue and id in idempotency keys
        #[serde(borrow)]
        pub key: Option<Text<'a>>,
        /// Only for a child: tells the child's worker to store the output
        pub returns: Option<bool>,
    }
    both {}
}
