//! What both ports need below the meaning of a request: listeners, TLS, HTTP/1.1, the connection table, and the ranks of addresses.

mod addresses;
mod admission;
mod connection;
mod connection_rates;
mod cpu_share;
pub(crate) mod http1;
mod listener;
mod open_files;
mod proxies;
mod record_pace;
mod refused;
pub(crate) mod tls;
mod tries;
mod visits;

pub(crate) use addresses::{Addresses, ByRank, Rank};
pub(crate) use admission::{Admission, Admitted, ForwardedPlace, counted_as};
pub(crate) use connection::{Connection, Connections, Order, WATCHDOG};
pub(crate) use cpu_share::{CpuShares, Payer, note_idle, wait_for_idle};
#[cfg(all(test, target_os = "linux"))]
pub(crate) use listener::tests as listener_tests;
pub(crate) use listener::{BoundPort, CONTROL_RECEIVE_BUFFER_BYTES, Listener, RECEIVE_BUFFER_BYTES};
pub(crate) use open_files::OpenFiles;
pub(crate) use proxies::{Origin, Proxies};
pub(crate) use refused::Refused;
pub(crate) use tls::Tls;
pub use tls::TlsError;
pub(crate) use tries::Tries;
pub(crate) use visits::{Visit, Visits};
