//! Sends a query to the partitions and collects their results. A partition held by this instance is queried locally,
//! any other through an instance that holds it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::body::to_bytes;
use broker::{Broker, BrokerError};
use futures_util::future::{BoxFuture, join_all};
use tokio::time::{MissedTickBehavior, interval, timeout};
use types::{PartitionId, TenantId};

use super::question::{DatedPart, Part, Question, answer_here, own_part};
use super::relay::{EPOCH, RelayedCall, Retry, pause, relay};
use crate::protocol::answer::{AdminAnswer, encode};
use crate::protocol::refusals::refused;
use crate::protocol::request_context::RequestContext;
use crate::sampler::Sampler;
use crate::state::deployment::Deployment;
use crate::state::server_state::{FromState, ServerState};
use crate::state::views::Views;

/// Maximum number of times that a query is sent while instances disagree on the epoch (version) of the placement table.
const ROUNDS_MAX: usize = 8;
/// Interval at which an instance checks which partitions it holds, and which partitions are available.
const FOLLOW_EVERY: Duration = Duration::from_millis(500);

/// Service that queries partitions, whichever instance holds them.
#[derive(Debug, Clone)]
pub(crate) struct Partitions {
    state: ServerState,
    broker: Broker,
    deployment: Deployment,
    views: Arc<Views>,
}

impl FromState for Partitions {
    fn from_state(state: &ServerState) -> Self {
        Self {
            state: state.clone(),
            broker: state.service(),
            deployment: state.service(),
            views: state.service(),
        }
    }
}

/// The results of one query to several partitions.
#[derive(Debug)]
pub(crate) struct PartitionAnswers<T> {
    /// The results, sorted by partition.
    pub(crate) parts: Vec<(PartitionId, T)>,
    pub(crate) missing: Vec<PartitionId>,
}

impl<T> PartitionAnswers<T> {
    /// Fails if no queried partition returned a result.
    pub(crate) fn require_any(self) -> Result<Self, AdminAnswer> {
        if self.parts.is_empty() {
            self.require_all()
        } else {
            Ok(self)
        }
    }

    pub(crate) fn require_all(self) -> Result<Self, AdminAnswer> {
        match self.missing.first() {
            Some(partition) => Err(refused(&BrokerError::Unavailable(*partition))),
            None => Ok(self),
        }
    }
}

/// Returns the partition numbers, as used in API responses.
pub(crate) fn numbers(partitions: &[PartitionId]) -> Vec<u32> {
    partitions.iter().map(|partition| partition.0).collect()
}

impl Partitions {
    /// Queries the partitions of all the caller's accounts, or only the partition of the account `only`. In a
    /// deployment with a single partition, that partition's error is returned directly.
    pub(crate) fn gather<'a, Q: Question>(
        &'a self,
        context: &'a RequestContext,
        question: &'a Q,
        only: Option<TenantId>,
    ) -> BoxFuture<'a, Result<PartitionAnswers<Q::Part>, AdminAnswer>> {
        Box::pin(async move {
            if !self.broker.is_partitioned() {
                return Ok(PartitionAnswers {
                    parts: vec![(
                        PartitionId::FIRST,
                        answer_here(&self.state, context, question).await?,
                    )],
                    missing: Vec::new(),
                });
            }

            self.note_availability();
            let mut rounds = 1;
            loop {
                let (gathered, agree) = self.round(context, question, only).await?;
                if agree || rounds == ROUNDS_MAX {
                    return Ok(gathered);
                }
                rounds += 1;
                pause().await;
            }
        })
    }

    /// Queries each relevant partition once. Also returns whether all partitions used the same epoch (version) of the
    /// placement table; if not, a moving account may appear in two results or in none.
    async fn round<Q: Question>(
        &self,
        context: &RequestContext,
        question: &Q,
        only: Option<TenantId>,
    ) -> Result<(PartitionAnswers<Q::Part>, bool), AdminAnswer> {
        let placement = self.broker.placement();
        let asked: BTreeSet<PartitionId> = match (only, context.caller.accounts()) {
            (Some(account), _) => [placement.home(account)].into(),
            (None, Some(own)) => own.iter().map(|account| placement.home(*account)).collect(),
            (None, None) => placement.ids().filter(|id| placement.is_ready(*id)).collect(),
        };

        let mut asking = Vec::new();
        for partition in &asked {
            asking.push(self.part_unless_away(context, *partition, question));
        }
        let answers = join_all(asking).await;

        let mut parts = Vec::new();
        let mut missing = Vec::new();
        let mut agree = true;
        for (partition, answer) in asked.into_iter().zip(answers) {
            match answer {
                Some(Ok((part, epoch))) => {
                    agree &= epoch == Some(placement.epoch);
                    parts.push((partition, part));
                }
                Some(Err(refusal)) if refusal.status.is_client_error() => return Err(refusal),
                Some(Err(_)) | None => missing.push(partition),
            }
        }

        Ok((PartitionAnswers { parts, missing }, agree))
    }

    /// Queries one partition. Returns `None` if the query times out or the partition is away (unavailable for longer
    /// than a change of leader takes). Instances keep the last state of an unavailable partition, and that stale state
    /// must not be reported as current.
    async fn part_unless_away<Q: Question>(
        &self,
        context: &RequestContext,
        partition: PartitionId,
        question: &Q,
    ) -> Option<Result<DatedPart<Q::Part>, AdminAnswer>> {
        tokio::select! {
            biased;
            () = self.views.went_away(partition) => None,
            answer = timeout(Q::WITHIN, self.ask(context, partition, question)) => answer.ok(),
        }
    }

    /// Queries one partition. The query is retried only if it certainly has not been executed.
    pub(crate) fn ask<'a, Q: Question>(
        &'a self,
        context: &'a RequestContext,
        partition: PartitionId,
        question: &'a Q,
    ) -> BoxFuture<'a, Result<DatedPart<Q::Part>, AdminAnswer>> {
        Box::pin(async move {
            let asked = RelayedCall::Part {
                partition,
                question: Q::NAME.to_owned(),
            };

            let mut retry = Retry::default();
            let response = loop {
                if let Some(state) = self.state.within_if_complete(partition) {
                    return own_part(&state, context, question).await;
                }
                let relayed = relay(
                    &self.deployment,
                    context,
                    partition,
                    &asked,
                    encode(question).as_bytes(),
                )
                .await;
                if let Some(response) = relayed.map_err(|error| refused(&error))? {
                    break response;
                }
                retry.wait(partition).await.map_err(|error| refused(&error))?;
            };

            let (head, body) = response.into_parts();
            if !head.status.is_success() {
                let body = to_bytes(body, usize::MAX)
                    .await
                    .map_err(|_| refused(&BrokerError::Unknown))?;
                return Err(AdminAnswer {
                    status: head.status,
                    body: String::from_utf8_lossy(&body).into_owned(),
                    header: None,
                });
            }

            let epoch: Option<u64> = head
                .headers
                .get(EPOCH)
                .and_then(|epoch| epoch.to_str().ok()?.parse().ok());
            let part = <Q::Part as Part>::from_body(body).await;
            Ok((part.ok_or_else(|| refused(&BrokerError::Unknown))?, epoch))
        })
    }

    /// Returns the partitions that are currently away: unavailable for longer than a change of leader takes.
    pub(crate) fn away(&self) -> BTreeSet<PartitionId> {
        self.note_availability();
        self.views.away()
    }

    /// Updates the set of unavailable partitions. A partition that is still being created is ignored, because it has no
    /// accounts yet.
    fn note_availability(&self) {
        let Some(instance) = self.deployment.instance() else {
            return;
        };
        if !self.broker.is_partitioned() {
            return;
        }

        let placement = self.broker.placement();
        let all = instance.partitions();
        let unavailable = all
            .iter()
            .filter(|one| !one.is_available && placement.is_ready(one.id));
        self.views.note_unavailable(unavailable.map(|one| one.id));
    }

    /// Keeps a queue sampler running for each partition that this instance holds, so that queue history is recorded
    /// even without requests, and divides the history's memory budget among those partitions. Also tracks which
    /// partitions are unavailable.
    pub(crate) async fn follow(&self) {
        let mut ticks = interval(FOLLOW_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while self.deployment.instance().is_some() {
            ticks.tick().await;
            if self.broker.is_partitioned() {
                self.note_availability();
                self.views.keep(&self.broker.held());
                let held = self.state.held();
                for state in &held {
                    state.service::<Arc<Sampler>>().share_history(held.len());
                }
            }
        }
    }
}
