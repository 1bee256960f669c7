//! Compares the version and the feature level of the server with those of this binary.

use admin_model::deployment::server::{ServerMode, ServerQuery, ShowServer};
use admin_model::route::Nothing;

use super::check::Check;
use crate::connection::operator::Operator;
use crate::connection::session::SessionOptions;

/// Returns the highest feature level that the server supports. Returns `None` without an operator token, or for a
/// deployment with several nodes.
///
/// A server reports only its active feature level. That equals the highest supported level only on a single server,
/// because a deployment with several nodes stays at the level of its oldest version.
pub(super) fn supported_level(common: &SessionOptions) -> Option<u64> {
    let operator = Operator::find(&common.target, None).ok()?;
    let server = operator
        .fetch::<ShowServer>(&Nothing {}, &ServerQuery::default())
        .ok()?;
    (server.mode == ServerMode::Single).then(|| server.feature_level.into())
}

pub(super) fn compare(server: &str, server_level: Option<u64>, our_level: u32) -> Check {
    let ours = env!("CARGO_PKG_VERSION");
    let found = match server_level.filter(|level| *level != u64::from(our_level)) {
        Some(level) => format!(
            "the server is version {server} at feature level {level}, the client {ours} at feature level {our_level}"
        ),
        None if server != ours => format!("the server is version {server}, the client {ours}"),
        None => return Check::ok("version", format!("client and server are version {ours}")),
    };
    Check::warning("version", found, "install the same version on both")
}
