//! One sample of all queues for everybody who looks, and what follows from a series of samples: rates, outlooks and history.
//!
//! `sampler.rs` takes the samples. Everything else is a pure function of them, and goes by the state clock. Each node keeps its own, in
//! memory.

mod course;
mod history;
mod outlook;
mod ring;
mod sample;
mod sampler;
mod selection;
mod track;

pub(crate) use history::{Point, Window};
pub(crate) use outlook::{Outlook, OutlookLevel, OutlookState};
pub(crate) use sample::{Sample, SampledQueue, Subscriber};
pub use sampler::Sampler;
pub(crate) use selection::{Filter, Order, PageEnd, QueueCounts, QueueSums, Show, Sort, is_of_webhook};
pub(crate) use track::rounded;
