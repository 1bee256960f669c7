//! One sample of all queues for everybody who looks, and what follows from a series of samples: rates, outlooks and history.
//!
//! `sampler.rs` takes the samples. Everything else is a pure function of them, and goes by the state clock. Each node keeps its own, in
//! memory.

mod course;
mod filter;
mod history;
mod outlook;
mod ring;
mod sample;
mod sampler;
mod selection;
mod track;

pub(crate) use filter::{Filter, Order, QueueCounts, QueueSums, Show, Sort};
pub(crate) use history::{Point, Window};
pub(crate) use outlook::{Outlook, OutlookLevel, OutlookState};
pub(crate) use sample::{Sample, SampledQueue, Subscriber};
pub use sampler::Sampler;
pub(crate) use selection::{PageEnd, is_of_webhook};
pub(crate) use track::rounded;
