//! `GET /api/v1/queues/{tenant}/{queue}/messages`: lists messages without receiving them, so receive counts and
//! visibility do not change.

use std::sync::Arc;

pub(crate) use admin_model::messages::PeekMessages;
use admin_model::messages::{MessageList, MessagesQuery};
use broker::{Broker, BrokerError, PEEK_BYTES_MAX, PeekedMessage};
use queue_core::{LossCause, MessageView, Origins, Page, PartitionSnapshot, PeekOptions};
use types::{QueueId, QueueKey, Sequence};

use crate::messages::message::{Detail, MessageReader, origins_of};
use crate::messages::search::{SEARCHED_MAX, Search, parse_cause, parse_state};
use crate::protocol::refusals::refused;
use crate::protocol::request_context::RequestContext;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::audit_log::AuditLog;
use crate::state::recent::RecentResults;
use crate::state::resolver::Resolver;

/// Default number of messages in a page.
const PAGE: usize = 10;
/// Maximum number of messages in a page.
const PAGE_MAX: usize = 100;
/// Number of messages to read from the queue's own lists when filtering by source queue. If the queue has more messages
/// and the matches do not fill a page, the whole partition is scanned instead.
const FILTERED_MAX: usize = 2_000;

impl Endpoint for PeekMessages {
    const SUMMARY: &'static str =
        "Shows and searches messages in the order they were sent, without receiving them";
    const ACCESS: Access = Access::Viewer;
    type Services = (MessageReader, Resolver, AuditLog, Broker, Arc<RecentResults>);

    async fn run(
        (reader, resolver, audit, broker, recent): &Self::Services,
        call: Call<Self>,
    ) -> Result<MessageList, AdminAnswer> {
        let context = &call.context;
        let path = call.path;
        let query = call.query;
        if query.reveal {
            context.caller.require_bodies()?;
        }

        let key = resolver
            .message_queue_key(context, &path.tenant, &path.queue)
            .await?;
        let asked = PageQuery::new(resolver, context, &key, &query).await?;
        let list = asked
            .answer(reader, broker, recent, context, query.max_age)
            .await?;

        if list.searched_bodies {
            let searched = list.searched.unwrap_or_default();
            audit
                .note_reading(&context.caller, "messages.search", &key, searched)
                .await?;
        }
        if query.reveal {
            audit
                .note_reading(&context.caller, "messages.reveal", &key, list.messages.len())
                .await?;
        }

        Ok(list)
    }
}

/// A validated query for a page of messages.
#[derive(Debug)]
struct PageQuery<'a> {
    key: &'a QueueKey,
    options: PeekOptions,
    origins: Origins,
    cause: Option<LossCause>,
    search: Option<Search>,
    detail: Detail,
}

/// A queue's incarnation (an id that changes if the queue is recreated), and a page of its messages without contents.
type HeaderPage = (QueueId, Vec<MessageView>);

impl<'a> PageQuery<'a> {
    async fn new(
        resolver: &Resolver,
        context: &RequestContext,
        key: &'a QueueKey,
        query: &MessagesQuery,
    ) -> Result<Self, AdminAnswer> {
        // No list is ordered by cause, so a cause needs a search. An empty text matches all messages.
        let cause = parse_cause(query.cause.as_deref())?;
        let search =
            Search::from_request(&context.caller, query.text.as_deref(), query.attribute.as_deref())?;
        let search = search.or_else(|| cause.is_some().then(|| Search::new("", false)));

        Ok(Self {
            key,
            options: PeekOptions {
                state: parse_state(query.state.as_deref())?,
                page: if query.newest {
                    Page::Newest
                } else {
                    Page::After(Sequence(query.after))
                },
                max: query.max.unwrap_or(PAGE).clamp(1, PAGE_MAX),
            },
            origins: origins_of(resolver, context, key, query.source.as_deref()).await?,
            cause,
            search,
            detail: match (query.reveal, query.cut) {
                (false, _) => Detail::Hidden,
                (true, true) => Detail::Cut,
                (true, false) => Detail::Texts,
            },
        })
    }

    async fn answer(
        &self,
        reader: &MessageReader,
        broker: &Broker,
        recent: &RecentResults,
        context: &RequestContext,
        max_age: Option<u32>,
    ) -> Result<MessageList, AdminAnswer> {
        let failed = |error: BrokerError| refused(&error);
        if self.search.is_none()
            && let Some(found) = self.listed(broker, self.options).await.map_err(failed)?
        {
            return self.page(reader, broker, context, found).await.map_err(failed);
        }

        let make = async {
            let list = match &self.search {
                Some(search) => self.searched(reader, broker, context, search).await,
                None => {
                    self.page(
                        reader,
                        broker,
                        context,
                        self.scanned(broker, self.options).await.map_err(failed)?,
                    )
                    .await
                }
            };
            list.map_err(failed)
        };

        // Pages with full bodies would take too much memory, so they bypass the cache.
        let max_age = if self.detail == Detail::Texts {
            None
        } else {
            max_age
        };
        let asked = format!("{self:?} {}", context.caller.role);
        let shared = recent
            .pages
            .get(asked, max_age, |is_young, _| is_young, Box::pin(make));
        Ok(Arc::unwrap_or_clone(shared.await?.1))
    }

    /// Reads a page from the queue's own message lists, which avoids scanning the partition.
    ///
    /// Returns `None` if the page is too far into the lists to be found cheaply, or if too few of the listed messages
    /// pass the source filter.
    async fn listed(&self, broker: &Broker, options: PeekOptions) -> Result<Option<HeaderPage>, BrokerError> {
        let max = if self.origins == Origins::Any {
            options.max
        } else {
            options.max.max(FILTERED_MAX)
        };
        let listed = broker.list_messages(self.key.clone(), PeekOptions { max, ..options });
        let Some((queue, mut messages)) = listed.await? else {
            return Ok(None);
        };

        let has_all = messages.len() < max;
        messages.retain(|message| self.origins.admit(message.dead_letter_source.as_ref()));
        match options.page {
            Page::After(_) => messages.truncate(options.max),
            Page::Newest => drop(messages.drain(..messages.len().saturating_sub(options.max))),
        }
        Ok((has_all || messages.len() == options.max).then_some((queue, messages)))
    }

    async fn scanned(&self, broker: &Broker, options: PeekOptions) -> Result<HeaderPage, BrokerError> {
        let scan = |state: &PartitionSnapshot, queue| state.messages_from(queue, options, &self.origins);
        broker.scan_queue(self.key, scan).await
    }

    async fn page(
        &self,
        reader: &MessageReader,
        broker: &Broker,
        context: &RequestContext,
        (queue, messages): HeaderPage,
    ) -> Result<MessageList, BrokerError> {
        let peeked = broker.read_messages(queue, messages, self.options.page).await?;
        let bytes = peeked.iter().map(|one| u64::from(one.message.content_bytes));
        let has_more = peeked.len() == self.options.max || bytes.sum::<u64>() >= PEEK_BYTES_MAX;
        let last = if has_more {
            peeked.last().map(|last| &last.message)
        } else {
            None
        };
        Ok(self.list(reader, context, queue, &peeked, last))
    }

    async fn searched(
        &self,
        reader: &MessageReader,
        broker: &Broker,
        context: &RequestContext,
        search: &Search,
    ) -> Result<MessageList, BrokerError> {
        let options = PeekOptions {
            max: SEARCHED_MAX,
            ..self.options
        };
        let (queue, mut messages) = match self.listed(broker, options).await? {
            Some(found) => found,
            None => self.scanned(broker, options).await?,
        };

        if options.page == Page::Newest {
            messages.reverse();
        }
        let last_of_full_list = messages.get(SEARCHED_MAX - 1).cloned();
        if self.cause.is_some() {
            messages.retain(|message| message.drop_cause == self.cause);
        }

        let (mut peeked, searched) = search.run(broker, queue, &messages, self.options.max).await?;
        peeked.sort_unstable_by_key(|one| one.message.sequence);

        let last = if searched < messages.len() {
            messages[..searched].last()
        } else {
            last_of_full_list.as_ref()
        };
        Ok(MessageList {
            searched: Some(searched),
            searched_bodies: search.in_bodies,
            ..self.list(reader, context, queue, &peeked, last)
        })
    }

    /// Builds the response for a page. `last` is the message after which the next page starts, or `None` if there is no
    /// next page. `last` is ignored for the page of the newest messages.
    fn list(
        &self,
        reader: &MessageReader,
        context: &RequestContext,
        queue: QueueId,
        page: &[PeekedMessage],
        last: Option<&MessageView>,
    ) -> MessageList {
        let last = if self.options.page == Page::Newest {
            None
        } else {
            last
        };
        MessageList {
            messages: page
                .iter()
                .map(|one| reader.message(context, self.key, one, self.detail))
                .collect(),
            next: last.map(|last| last.sequence.0),
            incarnation: queue.0,
            searched: None,
            searched_bodies: false,
        }
    }
}
