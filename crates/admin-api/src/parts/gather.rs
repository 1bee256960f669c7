//! Asks the partitions for their parts: its own state if this instance holds one, and otherwise a holder.

use std::collections::BTreeSet;

use axum::body::to_bytes;
use broker::BrokerError;
use futures_util::future::{BoxFuture, join_all};
use tokio::time::timeout;
use types::{PartitionId, TenantId};

use super::question::{Part, Question};
use super::relay::{Asked, EPOCH, Tries, pause};
use crate::protocol::answer::{AdminAnswer, encode};
use crate::protocol::refusals::refused;
use crate::state::api::AdminApi;

/// How often the partitions are asked while their holders disagree on where the accounts are.
const ROUNDS_MAX: usize = 8;

/// What the partitions have answered.
#[derive(Debug)]
pub(crate) struct Gathered<T> {
    /// In the order of their partitions.
    pub(crate) parts: Vec<(PartitionId, T)>,
    pub(crate) missing: Vec<PartitionId>,
}

/// A part, and the epoch of the placement table if that stayed the same while it was made.
type Dated<T> = (T, Option<u64>);

impl<T> Gathered<T> {
    /// Refuses an answer that would have nothing but missing parts.
    pub(crate) fn require_any(self) -> Result<Self, AdminAnswer> {
        match self.parts.is_empty() {
            true => self.require_all(),
            false => Ok(self),
        }
    }

    pub(crate) fn require_all(self) -> Result<Self, AdminAnswer> {
        match self.missing.first() {
            Some(partition) => Err(refused(&BrokerError::Unavailable(*partition))),
            None => Ok(self),
        }
    }
}

/// Returns partitions as documents name them.
pub(crate) fn numbers(partitions: &[PartitionId]) -> Vec<u32> {
    partitions.iter().map(|partition| partition.0).collect()
}

impl AdminApi {
    /// Asks the partitions of the caller's accounts, or that of one of them. With one partition, its failure is the answer.
    pub(crate) fn gather<'a, Q: Question>(
        &'a self,
        question: &'a Q,
        only: Option<TenantId>,
    ) -> BoxFuture<'a, Result<Gathered<Q::Part>, AdminAnswer>> {
        Box::pin(async move {
            if !self.broker.is_partitioned() {
                return Ok(Gathered {
                    parts: vec![(PartitionId::FIRST, Box::pin(question.answer(self)).await?)],
                    missing: Vec::new(),
                });
            }
            self.note_availability();
            let mut rounds = 1;
            loop {
                let (gathered, agree) = self.round(question, only).await?;
                if agree || rounds == ROUNDS_MAX {
                    return Ok(gathered);
                }
                rounds += 1;
                pause().await;
            }
        })
    }

    /// Also returns whether all have gone by the same table. Otherwise an account that moves may be in two parts, or in none.
    async fn round<Q: Question>(
        &self,
        question: &Q,
        only: Option<TenantId>,
    ) -> Result<(Gathered<Q::Part>, bool), AdminAnswer> {
        let placement = self.broker.placement();
        let asked: BTreeSet<PartitionId> = match (only, self.caller.accounts()) {
            (Some(account), _) => [placement.home(account)].into(),
            (None, Some(own)) => own.iter().map(|account| placement.home(*account)).collect(),
            (None, None) => placement.ids().filter(|id| placement.is_ready(*id)).collect(),
        };
        let mut asking = Vec::new();
        for partition in &asked {
            asking.push(self.part_unless_away(*partition, question));
        }
        let answers = join_all(asking).await;
        let (mut parts, mut missing, mut agree) = (Vec::new(), Vec::new(), true);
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
        Ok((Gathered { parts, missing }, agree))
    }

    /// The holders of a partition that is away still have its last state, which must not pass for the present.
    async fn part_unless_away<Q: Question>(
        &self,
        partition: PartitionId,
        question: &Q,
    ) -> Option<Result<Dated<Q::Part>, AdminAnswer>> {
        tokio::select! {
            biased;
            () = self.views.went_away(partition) => None,
            answer = timeout(Q::WITHIN, self.ask(partition, question)) => answer.ok(),
        }
    }

    /// Asks one partition. The question is repeated only if it has surely not been carried out.
    pub(crate) fn ask<'a, Q: Question>(
        &'a self,
        partition: PartitionId,
        question: &'a Q,
    ) -> BoxFuture<'a, Result<Dated<Q::Part>, AdminAnswer>> {
        Box::pin(async move {
            let asked = Asked::Part {
                partition,
                question: Q::NAME.to_owned(),
            };
            let mut tries = Tries::default();
            let response = loop {
                if let Some(api) = self.following_part(partition) {
                    return api.own_part(question).await;
                }
                let relayed = self.relay(partition, &asked, encode(question).as_bytes()).await;
                if let Some(response) = relayed.map_err(|error| refused(&error))? {
                    break response;
                }
                tries.wait(partition).await.map_err(|error| refused(&error))?;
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

    /// Answers for the partition of this API.
    pub(crate) async fn own_part<Q: Question>(&self, question: &Q) -> Result<Dated<Q::Part>, AdminAnswer> {
        let epoch = self.sampler.epoch();
        let part = Box::pin(question.answer(self)).await?;
        Ok((part, (self.broker.placement().epoch == epoch).then_some(epoch)))
    }
}
