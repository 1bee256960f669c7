//! Webhooks from end to end: the real binary sends, and the test is the endpoint.

mod addresses;
mod delivery;
mod load;
mod model;
mod plain;
pub(super) mod receiver;
mod reporting;
mod sns;
mod states;
mod waiting;

use anyhow::Result;
use harness::cluster::LIMIT;
use harness::{Server, wait_for};

const OK: &str = "200 OK";
const BROKEN: &str = "500 Broken";

/// Waits until a counter of webhooks has a value.
fn counted(server: &Server, name: &str, result: &str, count: u64) -> Result<()> {
    let series = format!("holdfast_webhook_{name}_total{{result=\"{result}\"}}");
    wait_for(&format!("{series} {count}"), LIMIT, || {
        Ok((server.try_metric(&series)? == Some(count)).then_some(()))
    })
}

fn logged(server: &Server, text: &str) -> Result<()> {
    wait_for(text, LIMIT, || Ok(server.logged(text).then_some(())))
}
