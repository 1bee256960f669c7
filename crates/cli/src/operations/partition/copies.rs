//! Choosing among the copies that an account has after a loss in Redis.

use serde_json::{Value, json};

use super::moves;
use crate::connection::operator::{Operator, items, text};
use crate::connection::session::confirm;
use crate::invocation::failure::Failure;

/// Asks, keeps the copy in one partition, and returns when the others are deleted.
pub(super) fn keep(operator: &Operator, account: &str, partition: u32, yes: bool) -> Result<Value, Failure> {
    let question = format!(
        "This will delete the queues, topics and messages that account {account} has outside partition {partition}"
    );
    confirm(&question, yes)?;
    let choice = json!({ "tenant": account, "partition": partition });
    let mut kept = operator.post("/partitions/keep-copy", choice)?;
    if !kept["switch"].is_null() {
        kept["switch"] = moves::watch(operator, kept["switch"].take(), true)?;
    }
    Ok(kept)
}

/// Says which copy is left.
pub(super) fn line(kept: &Value) -> String {
    let deleted = Vec::from_iter(items(kept, "deleted").map(Value::to_string));
    format!(
        "kept account {} in partition {}, and deleted its copy in {}\n",
        text(kept, "account"),
        kept["partition"],
        deleted.join(" and ")
    )
}
