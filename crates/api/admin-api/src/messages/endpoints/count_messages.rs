//! `GET /api/v1/queues/{tenant}/{queue}/messages/count`.

use std::time::{Duration, Instant};

pub(crate) use admin_model::messages::CountMessages;
use admin_model::messages::{COUNTED_VALUES_MAX, MessageCount};
use broker::{Broker, PeekedMessage};
use queue_core::content::{AttributeValue, Content};

use crate::messages::scan::Scan;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::audit_log::AuditLog;
use crate::state::resolver::Resolver;

/// Time limit for counting one page.
const TIME_MAX: Duration = Duration::from_millis(500);
/// Maximum length of an attribute value that is listed with its own count.
const VALUE_BYTES_MAX: usize = 256;
/// Maximum number of attribute names in the response.
const NAMES_MAX: usize = 100;

impl Endpoint for CountMessages {
    const SUMMARY: &'static str =
        "Counts the messages that match a search, optionally by the value of an attribute";
    const ACCESS: Access = Access::Viewer;
    type Services = (Resolver, AuditLog, Broker);

    async fn run(
        (resolver, audit, broker): &Self::Services,
        call: Call<Self>,
    ) -> Result<MessageCount, AdminAnswer> {
        let context = &call.context;
        let by = call.query.by.as_deref();
        if by.is_some() {
            context.caller.require_bodies()?;
        }

        let key = resolver
            .message_queue_key(context, &call.path.tenant, &call.path.queue)
            .await?;
        let mut scan = Scan::open(resolver, broker, context, &key, &call.query).await?;
        let count = count_page(broker, &mut scan, by).await?;

        scan.note_search(audit, &context.caller).await?;
        if by.is_some() {
            audit
                .note_reading(&context.caller, "messages.reveal", &key, scan.read)
                .await?;
        }
        Ok(count)
    }
}

async fn count_page(broker: &Broker, scan: &mut Scan, by: Option<&str>) -> Result<MessageCount, AdminAnswer> {
    let began = Instant::now();
    let mut count = MessageCount {
        incarnation: scan.queue.0,
        until: scan.until.0,
        withheld: scan.withheld.clone(),
        ..MessageCount::default()
    };

    loop {
        for one in scan.batch(broker, by.is_some()).await? {
            count.matches += 1;
            count.with_source += u64::from(one.message.dead_letter_source.is_some());
            if let Some(name) = by {
                count_value(&mut count, &one, name);
            }
            if count.values.len() == COUNTED_VALUES_MAX {
                count.next = Some(one.message.sequence.0);
                return Ok(count);
            }
        }

        count.next = scan.position();
        if count.next.is_none() || began.elapsed() > TIME_MAX {
            return Ok(count);
        }
    }
}

fn count_value(count: &mut MessageCount, message: &PeekedMessage, name: &str) {
    let content = message
        .content
        .as_deref()
        .and_then(|bytes| Content::decode(bytes).ok());
    let attributes = content.map(|content| content.attributes).unwrap_or_default();

    for attribute in &attributes {
        if count.attribute_names.len() < NAMES_MAX && !count.attribute_names.contains(attribute.name) {
            count.attribute_names.insert(attribute.name.to_owned());
        }
    }

    match attributes
        .iter()
        .find(|one| one.name == name)
        .map(|one| one.value)
    {
        Some(AttributeValue::Text(value)) if value.len() <= VALUE_BYTES_MAX => {
            *count.values.entry(value.to_owned()).or_default() += 1;
        }
        Some(_) => count.other += 1,
        None => count.missing += 1,
    }
}
