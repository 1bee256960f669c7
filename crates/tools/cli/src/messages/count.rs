//! `holdfast messages count`: counts matching messages, in total or grouped by the value of an attribute.

use std::cmp::Reverse;

use clap::Args;
use serde_json::json;

use crate::connection::operator::with_schema;
use crate::display::output::counted;
use crate::display::table::table;
use crate::invocation::failure::{Failure, Kind};
use crate::messages::peek::{needs_bodies, report_id_search};
use crate::transfer::{AdminQueue, Search};

#[derive(Debug, Args)]
pub(super) struct Count {
    /// The queue.
    pub(super) queue: String,
    #[command(flatten)]
    search: Search,
    /// Only messages that were dead-lettered or dropped from this queue; "" for those without a source queue.
    #[arg(long, value_name = "QUEUE")]
    from: Option<String>,
    /// Only messages in this state.
    #[arg(long, value_parser = ["any", "visible", "delayed", "in-flight"])]
    state: Option<String>,
    /// Groups the count by the value of this attribute; recorded in the audit log.
    #[arg(long, value_name = "ATTRIBUTE")]
    by: Option<String>,
}

impl Count {
    pub(super) fn run(&self, queue: &AdminQueue, as_json: bool) -> Result<String, Failure> {
        let shown = self.report(queue, as_json)?;
        if !self.search.text.as_deref().is_some_and(needs_bodies) {
            return Ok(shown);
        }

        match queue.check_reads_bodies() {
            Err(failure) if failure.kind == Kind::Auth => Err(report_id_search(&shown)),
            checked => checked.map(|()| shown),
        }
    }

    fn report(&self, queue: &AdminQueue, as_json: bool) -> Result<String, Failure> {
        let mut filter = self.search.filter(self.from.as_deref());
        filter.state = self.state.clone();
        filter.by = self.by.clone();
        let count = queue.count(&mut filter)?;

        if as_json {
            return Ok(with_schema("messages.count", json!(count)));
        }

        let mut shown = String::new();
        if self.by.is_some() && count.matches > 0 {
            let mut groups: Vec<_> = count.values.into_iter().collect();
            groups.sort_by_key(|(_, messages)| Reverse(*messages));
            groups.extend([
                ("(other values)".to_owned(), count.other),
                ("(not set)".to_owned(), count.missing),
            ]);
            groups.retain(|(_, messages)| *messages > 0);

            let rows: Vec<_> = groups
                .into_iter()
                .map(|(value, messages)| [value, messages.to_string()])
                .collect();
            shown = table(["VALUE", "MESSAGES"], &rows);
            if count.missing == count.matches && !count.attribute_names.is_empty() {
                shown += &format!(
                    "attributes found: {}\n",
                    count.attribute_names.into_iter().collect::<Vec<_>>().join(", ")
                );
            }
        }

        Ok(format!(
            "{shown}{}; to exclude later arrivals: --until {}\n",
            counted(count.matches, "message"),
            count.until
        ))
    }
}
