//! Access to a queue through the admin API, which reads messages without receiving them.

use std::collections::VecDeque;
use std::fmt;

use admin_model::messages::{
    CountMessages, ExportMessages, ExportPage, MessageCount, MessageFilter, MessagePath, MessageQuery,
    ShowMessage,
};
use admin_model::paths::QueuePath;
use admin_model::route::Nothing;
use clap::Args;
use types::MessageId;

use crate::connection::operator::{Operator, OperatorOptions};
use crate::connection::request::{Answer, ClientRoute};
use crate::connection::session::Account;
use crate::invocation::failure::Failure;
use crate::invocation::queue_arg::queue_name;
use crate::queues::queue::pair;

/// The options that search the contents and causes of messages.
#[derive(Debug, Default, Args)]
pub(crate) struct Search {
    /// Only messages with this text in the ID, body or an attribute, ignoring case; recorded in the audit log.
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) text: Option<String>,
    /// Only messages with this exact attribute value.
    #[arg(long, value_name = "NAME=VALUE", value_parser = attribute_filter)]
    pub(crate) attr: Option<(String, String)>,
    /// Only messages that were dropped for this cause, as `holdfast messages sources` shows it.
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) cause: Option<String>,
}

impl Search {
    pub(crate) const fn is_set(&self) -> bool {
        self.text.is_some() || self.attr.is_some() || self.cause.is_some()
    }

    /// Returns the admin API filter for this search. If `from` is set, the filter matches only dead letters from that
    /// source queue.
    pub(crate) fn filter(&self, from: Option<&str>) -> MessageFilter {
        MessageFilter {
            text: self.text.clone(),
            attribute: self.attr.as_ref().map(|(name, value)| format!("{name}={value}")),
            cause: self.cause.clone(),
            source: from.map(|from| queue_name(from).to_owned()),
            ..MessageFilter::default()
        }
    }
}

/// Parses `NAME=VALUE`. Attributes cannot be empty, so an empty value is rejected as a mistake, such as an unset shell
/// variable.
fn attribute_filter(text: &str) -> Result<(String, String), String> {
    let (name, value) = pair(text)?;
    if value.is_empty() {
        return Err("the value is empty".to_owned());
    }
    Ok((name, value))
}

/// A command-line argument that identifies a message by sequence number or ID.
#[derive(Debug, Clone, Copy)]
pub(crate) enum MessageArg {
    Sequence(u64),
    Id(MessageId),
}

impl MessageArg {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let id = |_| text.to_ascii_lowercase().parse().map(Self::Id);
        let parsed = text.parse().map(Self::Sequence).or_else(id);
        parsed.map_err(|_| "expected a sequence number or a full message ID".to_owned())
    }
}

pub(crate) struct AdminQueue {
    pub(crate) operator: Operator,
    pub(crate) path: QueuePath,
}

impl AdminQueue {
    pub(crate) fn open(queue: &str, account: &Account, access: &OperatorOptions) -> Result<Self, Failure> {
        Ok(Self::new(
            Operator::open(access)?,
            &account.owner(queue, access)?,
            queue,
        ))
    }

    pub(crate) fn new(operator: Operator, account: &str, queue: &str) -> Self {
        let path = QueuePath::new(account, queue_name(queue));
        Self { operator, path }
    }

    /// Returns the path of a message, which is named by its sequence number or ID.
    pub(crate) fn message_path(&self, message: impl fmt::Display) -> MessagePath {
        MessagePath {
            tenant: self.path.tenant.clone(),
            queue: self.path.queue.clone(),
            sequence: message.to_string(),
        }
    }

    /// Calls [`Operator::fetch`].
    pub(crate) fn fetch<R: ClientRoute<Body = Nothing>>(
        &self,
        path: &R::Path,
        query: &R::Query,
    ) -> Result<Answer<R::Reply>, Failure> {
        self.operator.fetch::<R>(path, query)
    }

    /// Calls [`Operator::send`] for a route without a query.
    pub(crate) fn send<R: ClientRoute<Query = Nothing>>(
        &self,
        path: &R::Path,
        body: &R::Body,
    ) -> Result<Answer<R::Reply>, Failure> {
        self.operator.send::<R>(path, &Nothing {}, body)
    }

    /// Returns the sequence number of a message. Looks the message up on the server if it is identified by ID.
    pub(crate) fn sequence(&self, message: MessageArg) -> Result<u64, Failure> {
        match message {
            MessageArg::Sequence(sequence) => Ok(sequence),
            MessageArg::Id(id) => {
                let found = self.fetch::<ShowMessage>(&self.message_path(id), &MessageQuery::default())?;
                Ok(found.sequence)
            }
        }
    }

    /// Counts all matching messages, and pins `filter` to the current contents of the queue, so that later requests
    /// with the filter exclude new arrivals.
    pub(crate) fn count(&self, filter: &mut MessageFilter) -> Result<MessageCount, Failure> {
        let mut count = self.count_page(filter)?;
        filter.incarnation = Some(count.incarnation);
        filter.until = Some(count.until);

        while count.next.is_some() {
            let rest = MessageFilter {
                after: count.next,
                ..filter.clone()
            };
            count.add_page(self.count_page(&rest)?);
        }
        Ok(count)
    }

    /// Plans an export of the messages that match `filter`. Returns their number, and the filters to export in turn: one
    /// for the queue's own messages, and one for those that wait behind each replay.
    pub(crate) fn plan_export(
        &self,
        mut filter: MessageFilter,
    ) -> Result<(u64, VecDeque<MessageFilter>), Failure> {
        let count = self.count(&mut filter)?;
        let mut total = count.matches;
        let mut filters = VecDeque::from([filter.clone()]);

        for range in count.withheld {
            let mut withheld = MessageFilter {
                withheld: Some(range.id),
                after: Some(range.after),
                until: Some(range.until),
                ..filter.clone()
            };
            total += self.count(&mut withheld)?.matches;
            filters.push_back(withheld);
        }
        Ok((total, filters))
    }

    fn count_page(&self, filter: &MessageFilter) -> Result<MessageCount, Failure> {
        Ok(self.fetch::<CountMessages>(&self.path, filter)?.reply)
    }

    /// Fails unless the token may read the bodies of the queue's messages. Reads none.
    pub(crate) fn check_reads_bodies(&self) -> Result<(), Failure> {
        let nothing = MessageFilter {
            until: Some(0),
            ..MessageFilter::default()
        };
        self.export_page(&nothing).map(drop)
    }

    pub(crate) fn export_page(&self, filter: &MessageFilter) -> Result<ExportPage, Failure> {
        Ok(self.fetch::<ExportMessages>(&self.path, filter)?.reply)
    }
}
