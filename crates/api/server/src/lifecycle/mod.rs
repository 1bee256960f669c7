//! The order in which a server starts and stops, and the checks before it starts.

mod declared_limits;
mod faults;
mod observer;
mod preflight;
mod purpose;
mod rhythms;
mod serve;
mod service;
mod webhook_sender;
mod writable;

pub use declared_limits::check_declared;
pub use preflight::{check_start, issuer_warnings, load_options, schedule_warnings};
pub use serve::serve;
pub use writable::check_writable;
