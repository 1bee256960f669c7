//! Partitions and their accounts as text, also for `status` and `top`.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::accounts::activity::bytes;
use crate::connection::operator::{Operator, items, text};
use crate::display::output::counted;
use crate::display::table::Table;
use crate::display::terminal::escape;

/// Returns the server's list of partitions if it has several. Whoever shows it beside other things goes on without it.
pub(crate) fn several(operator: &Operator) -> Option<Value> {
    let list = operator.get("/partitions").ok()?;
    (items(&list, "partitions").count() > 1).then_some(list)
}

/// Returns a line that counts the partitions of a list, and one for each that is unavailable.
pub(crate) fn summary(list: &Value) -> String {
    let all = || items(list, "partitions");
    let owners = BTreeSet::from_iter(all().filter_map(|partition| partition["owner"].as_str()));
    let (total, owners) = (all().count(), counted(owners.len(), "instance"));
    format!("partitions: {total}, owned by {owners}\n{}", reasons(list))
}

/// Returns the column of partitions if the queues of a list name none, as those of a server with one partition.
pub(crate) fn unused_column(queues: &Value) -> Option<&'static str> {
    let is_unused = items(queues, "queues").all(|queue| queue["partition"].is_null());
    is_unused.then_some("PARTITION")
}

pub(super) fn partitions(list: &Value) -> String {
    let row = |partition: &Value| {
        let state = match partition["available"] == true {
            true => "available",
            false => "unavailable",
        };
        let standbys = Vec::from_iter(items(partition, "standbys").filter_map(Value::as_str));
        [
            text(partition, "partition"),
            state.to_owned(),
            text(partition, "owner"),
            match standbys.is_empty() {
                true => "-".to_owned(),
                false => standbys.join(","),
            },
            text(partition, "shard"),
            text(partition, "accounts"),
            text(partition, "queues"),
            text(partition, "messages"),
            bytes(text(partition, "bytes")),
            bytes(text(partition, "redis_bytes")),
        ]
    };
    let rows = Vec::from_iter(items(list, "partitions").map(row));
    let header = [
        "PARTITION",
        "STATE",
        "OWNER",
        "STANDBYS",
        "SHARD",
        "ACCOUNTS",
        "QUEUES",
        "MESSAGES",
        "BYTES",
        "IN-REDIS",
    ];
    let optional = ["ACCOUNTS", "BYTES", "SHARD", "STANDBYS", "IN-REDIS", "QUEUES"];
    Table::new(header, &rows).optional(&optional).text() + &reasons(list)
}

pub(super) fn accounts(list: &Value) -> String {
    let row = |account: &Value| {
        [
            text(account, "account"),
            text(account, "name"),
            text(account, "partition"),
            text(account, "messages"),
            bytes(text(account, "bytes")),
        ]
    };
    let rows = Vec::from_iter(items(list, "accounts").map(row));
    Table::new(["ACCOUNT", "NAME", "PARTITION", "MESSAGES", "BYTES"], &rows).text()
}

fn reasons(list: &Value) -> String {
    let line = |partition: &Value| {
        let reason = partition["reason"].as_str();
        let reason = reason.map_or_else(String::new, |reason| format!(": {}", escape(reason)));
        format!("partition {} is unavailable{reason}\n", partition["partition"])
    };
    let unavailable = items(list, "partitions").filter(|partition| partition["available"] == false);
    unavailable.map(line).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_summary_counts_owners_once_and_says_what_is_unavailable() {
        let list = json!({ "partitions": [
            { "partition": 0, "available": true, "owner": "a" },
            { "partition": 1, "available": false, "reason": "connection\nrefused" },
            { "partition": 2, "available": true, "owner": "a" },
        ] });
        assert_eq!(
            summary(&list),
            "partitions: 3, owned by 1 instance\npartition 1 is unavailable: connection\\nrefused\n"
        );
    }
}
