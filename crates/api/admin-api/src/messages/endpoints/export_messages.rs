//! `GET /api/v1/queues/{tenant}/{queue}/messages/export`.
//!
//! An export is a series of pages, not one long response. Permissions are checked for each page, any node can serve the
//! next page, and the last page is marked, so a client can detect an incomplete export.

use std::time::{Duration, Instant};

pub(crate) use admin_model::messages::ExportMessages;
use admin_model::messages::ExportPage;
use broker::Broker;
use serde_json::Value;

use crate::messages::export_notes::ExportNotes;
use crate::messages::message::MessageReader;
use crate::messages::scan::Scan;
use crate::protocol::refusals::invalid;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::audit_log::AuditLog;
use crate::state::resolver::Resolver;

/// Maximum number of messages in a page. A page ends after the batch that reaches this limit, [`BYTES_MAX`] or
/// [`TIME_MAX`].
const MESSAGES_MAX: usize = 2_000;
const BYTES_MAX: u64 = 1 << 20;
const TIME_MAX: Duration = Duration::from_millis(500);

impl Endpoint for ExportMessages {
    const SUMMARY: &'static str =
        "Exports the messages that match a search, page by page, without receiving them";
    const ACCESS: Access = Access::Viewer;
    type Services = (MessageReader, ExportNotes, Resolver, AuditLog, Broker);

    async fn run(
        (reader, notes, resolver, audit, broker): &Self::Services,
        call: Call<Self>,
    ) -> Result<ExportPage, AdminAnswer> {
        let context = &call.context;
        context.caller.require_bodies()?;
        if call.query.by.is_some() {
            return Err(invalid(
                "an export cannot be grouped",
                "by applies only to a count",
                "remove by",
            ));
        }

        let key = resolver
            .message_queue_key(context, &call.path.tenant, &call.path.queue)
            .await?;
        let mut scan = Scan::open(resolver, broker, context, &key, &call.query).await?;

        let began = Instant::now();
        let mut messages: Vec<Value> = Vec::new();
        let mut bytes = 0;
        let mut undecodable = 0;
        while scan.position().is_some()
            && messages.len() < MESSAGES_MAX
            && bytes < BYTES_MAX
            && began.elapsed() < TIME_MAX
        {
            for one in scan.batch(broker, true).await? {
                bytes += u64::from(one.message.content_bytes);
                match reader.message_record(context, &key, &one) {
                    Some(record) => messages.push(record),
                    None => undecodable += 1,
                }
            }
        }

        scan.check_still_withheld(broker).await?;
        if call.query.withheld.is_some() {
            // A withheld message gets its sequence number only when it joins the queue.
            for attributes in messages
                .iter_mut()
                .filter_map(|one| one["Attributes"].as_object_mut())
            {
                attributes.remove("SequenceNumber");
            }
        }

        scan.note_search(audit, &context.caller).await?;
        notes.note_page(&context.caller, &scan, messages.len()).await?;

        Ok(ExportPage {
            incarnation: scan.queue.0,
            until: scan.until.0,
            next: scan.position(),
            messages,
            unreadable: undecodable + scan.unreadable(broker).await?,
            withheld: scan.withheld,
        })
    }
}
