//! The formats stored in Redis and in the data directory, and the in-memory tail of the log. This module does no Redis
//! I/O.

pub(crate) mod excerpt;
pub(crate) mod key;
pub(crate) mod manifest;
pub(crate) mod marker;
pub(crate) mod marks;
pub(crate) mod record;
pub(crate) mod ring;
pub(crate) mod tail;
pub(crate) mod term_starts;
pub(crate) mod voucher;
