//! The fields of a job in a request, declared once for a submission, a schedule, and the responses that show them.
//!
//! The server reads `Seconds` as `u32`. The command line sends `u64`, so that the server checks every duration.

use std::borrow::Cow;

use job_core::Extras;
use job_core::options::{Metadata, Options};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use types::WallTime;
use wire::Text;

use crate::backoff::BackoffJson;

/// Declares [`Submission`], [`ScheduleInput`] and [`StoredOptions`], and their conversions. `#[serde(flatten)]` cannot
/// share the fields of a request, because it works neither with `deny_unknown_fields` nor with `RawValue`.
///
/// An option that is stored in [`Extras`] continues with two expressions, in which the option's name is a variable:
///
/// - `check` converts the field of the request into the field of [`Options`].
/// - `show` converts the field of [`Extras`] into the field of a response. The first argument names a variable for
///   it that is true if the job has a unique key.
///
/// Responses, and the error for an unknown field, have the fields in the order of their declaration.
macro_rules! job_fields {
    (
        $has_key:ident;
        schedule { $($timing:tt)* }
        $(
            submission { $($own:tt)* }
            both {
                $(
                    $(#[$($attribute:tt)*])*
                    pub $name:ident: $type:ty $(=> {
                        check: $check:expr,
                        $(#[$($shown_attribute:tt)*])*
                        show: $shown_type:ty = $show:expr,
                    })?,
                )*
            }
        )+
    ) => {
        /// A job as its sender describes it.
        #[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields)]
        pub struct Submission<'a, Seconds = u32> {
            $($($own)* $($(#[$($attribute)*])* pub $name: $type,)*)+
        }

        /// A schedule as its user describes it.
        #[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields)]
        pub struct ScheduleInput<'a, Seconds = u32> {
            $($timing)*
            $($($(#[$($attribute)*])* pub $name: $type,)*)+
        }

        /// The options that are set for a job, or for the jobs of a schedule.
        #[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
        #[serde(default)]
        #[schemars(!default)]
        pub struct StoredOptions<'a> {
            $($($(
                $(#[$($shown_attribute)*])*
                #[serde(skip_serializing_if = "Option::is_none")]
                pub $name: $shown_type,
            )?)*)+
        }

        impl Submission<'_> {
            /// Returns the unvalidated options. `run_at` is the parsed field of that name.
            #[inline]
            pub fn options<'a>(&'a self, id: &'a str, run_at: Option<WallTime>) -> Options<'a> {
                Options {
                    id,
                    run_at,
                    kind: self.kind.as_deref(),
                    max_attempts: self.max_attempts,
                    delay_seconds: self.delay_seconds,
                    replace: self.replace,
                    metadata: self.metadata.as_ref(),
                    group: self.group.as_deref(),
                    $($($($name: { let $name = &self.$name; $check },)?)*)+
                }
            }
        }

        impl<'a, Seconds: Default> ScheduleInput<'a, Seconds> {
            /// Creates a schedule without times, from the fields of `job` that a schedule can have.
            pub fn from_job(job: Submission<'a, Seconds>) -> Self {
                Self { $($($name: job.$name,)*)+ ..Self::default() }
            }

            /// Moves the fields of the schedule's job into a submission.
            pub fn take_job(&mut self) -> Submission<'a, Seconds> {
                Submission { $($($name: self.$name.take(),)*)+ ..Submission::default() }
            }
        }

        impl<'a> From<&'a Extras> for StoredOptions<'a> {
            #[inline]
            fn from(extras: &'a Extras) -> Self {
                let $has_key = extras.unique_key.is_some();
                Self { $($($($name: { let $name = &extras.$name; $show },)?)*)+ }
            }
        }
    };
}

job_fields! {
    has_key;
    schedule {
        /// Five fields (minute, hour, day, month, weekday), or a name such as `@daily`; instead of `every_seconds`
        pub cron: Option<Box<str>>,
        /// From 1 second to 400 days; it ticks at the multiples of this time since 1970
        pub every_seconds: Option<Seconds>,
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
        /// From 0 to 400 days
        pub delay_seconds: Option<Seconds>,
    }
    both {
        /// 1 to 128 ASCII letters, digits and punctuation marks. A follow-up or a child without this field has the
        /// group of its job, and one with `null` has none
        #[serde(borrow)]
        pub group: Option<Text<'a>>,
    }
    submission {
        /// The sender's name, which the timeline shows
        #[serde(borrow)]
        pub source: Option<Text<'a>>,
        /// RFC 3339; the start of the timeline, such as the time at which the job was written to an outbox
        #[serde(borrow)]
        pub created: Option<Text<'a>>,
        /// The queue of a follow-up; in other calls it must be the queue in the path
        #[serde(borrow)]
        pub queue: Option<Text<'a>>,
    }
    both {
        /// The longest time for one attempt, from 1 second to 30 days
        pub timeout_seconds: Option<Seconds> => {
            check: *timeout_seconds,
            show: Option<u32> = *timeout_seconds,
        },
        pub backoff: Option<BackoffJson> => {
            check: backoff.map(Into::into),
            #[serde(deserialize_with = "crate::known_fields::deserialize")]
            show: Option<BackoffJson> = backoff.map(Into::into),
        },
        /// 1 to 256 bytes. While another job of the queue holds this key, a submission returns that job, and a tick is
        /// skipped
        #[serde(borrow)]
        pub unique_key: Option<Text<'a>> => {
            check: unique_key.as_deref(),
            show: Option<Cow<'a, str>> = unique_key.as_ref().map(|key| (&*key.0).into()),
        },
        /// The moment at which the job frees its `unique_key`: at its end or its quarantine (`failed`, the default), at
        /// its first delivery (`started`), or only at its end (`ended`)
        #[serde(borrow)]
        #[schemars(extend("enum" = ["ended", "started", "failed", null]))]
        pub unique_until: Option<Text<'a>> => {
            check: unique_until.as_deref(),
            /// Present with a `unique_key`
            show: Option<Cow<'static, str>> = has_key.then(|| unique_until.name().into()),
        },
        /// No attempt starts later than this after the job is first due, from 1 second to 400 days. The job is then
        /// discarded as `expired`
        pub expires_seconds: Option<Seconds> => {
            check: *expires_seconds,
            show: Option<u32> = *expires_seconds,
        },
        /// Up to 7 texts for the handler, which are not empty
        pub metadata: Option<Metadata>,
    }
    submission {
        /// With `unique_until` `started`: gives the queued holder of the `unique_key` this payload, start time and
        /// options. Not for a follow-up or a child
        pub replace: Option<bool>,
        /// Makes a job that expires wait for its failure hook, although no worker has declared the hook yet
        pub on_failure: Option<bool>,
        /// Only for a follow-up or a child: 32 hexadecimal digits, which stand for its queue and id in idempotency keys
        #[serde(borrow)]
        pub key: Option<Text<'a>>,
        /// Only for a child: tells the child's worker to store the output
        pub returns: Option<bool>,
    }
    both {}
}
