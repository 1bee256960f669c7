//! The network layer of both ports: listeners, TLS, HTTP/1.1, the connection table, and the ranks of addresses.

mod addresses;
mod certificate_watch;
mod connection;
mod connection_table;
mod cpu_share;
mod eviction;
mod first_attempts;
pub(crate) mod http1;
mod listener;
mod open_files;
mod proxies;
mod record_pace;
mod throttle;
pub(crate) mod tls;

pub(crate) use addresses::{Addresses, ByRank};
pub(crate) use certificate_watch::{CertificateWatch, Pem};
pub(crate) use connection::{Connection, Order};
pub(crate) use connection_table::{ConnectionTable, WATCHDOG, watch_interval};
pub(crate) use cpu_share::{CpuShares, Meter, note_idle, wait_for_idle};
pub(crate) use eviction::{evict_from_control_port, evict_from_data_port};
pub(crate) use first_attempts::FirstAttempts;
#[cfg(all(test, target_os = "linux"))]
pub(crate) use listener::tests as listener_tests;
pub(crate) use listener::{BoundPort, CONTROL_RECEIVE_BUFFER_BYTES, Listener, RECEIVE_BUFFER_BYTES};
pub(crate) use open_files::OpenFiles;
pub(crate) use proxies::{Origin, Proxies, is_forwarded, reports_plain_hop};
pub(crate) use throttle::{Step, Throttle};
pub(crate) use tls::Tls;
pub use tls::TlsError;
