//! The exchange of observations between instances: once before an instance reads its first log, and then twice a
//! second.

use std::sync::Arc;
use std::time::Duration;

use broker::{Clock, WriteScope};
use bytes::Bytes;
use futures_util::future::join_all;
use journal_redis::{Machine, OsMachine, Problem};
use tokio::time::{Instant, sleep_until};
use tracing::{info, warn};
use types::PartitionId;

use crate::date::{Reading, SKEW_MILLIS_MAX};
use crate::instance::Instance;
use crate::messages::{OBSERVE, request};
use crate::observation::{Observation, View};
use crate::others::OtherInstance;
use crate::shard::Shard;

const OBSERVE_EVERY: Duration = Duration::from_millis(500);

impl Instance {
    /// Returns a clock with this machine's monotonic time and the deployment's date.
    pub fn clock(&self) -> Arc<dyn Clock> {
        self.0.observations.date.clone()
    }

    /// Returns how far this machine's wall clock is ahead of the deployment's date, or a negative value if the clock is
    /// behind.
    pub fn clock_ahead_millis(&self) -> i64 {
        let date = &self.0.observations.date;
        date.ahead_millis(&date.own())
    }

    /// Determines the deployment's date from the other clocks, which must happen before this instance writes an entry.
    /// The first call blocks, and later calls do nothing.
    pub(crate) fn learn_date(&self) {
        self.0.observations.first.call_once(|| {
            // Try twice: a connection falls back to the Redis `TIME` command only after a first `INFO` response without
            // the date.
            let ask = || {
                let mut store = self.0.options.connect.connect().ok()?;
                (0..2).find_map(|_| store.server().ok()?.date)
            };
            let redis = self.redis_date().or_else(ask);
            *self.0.observations.redis.lock() = redis;
            self.0.settings.runtime.block_on(self.observe());
        });
    }

    /// Exchanges observations periodically, and logs when this machine's clock becomes wrong or right. Never returns.
    pub(crate) async fn keep_observing(self) {
        let mut was_wrong = false;
        loop {
            sleep_until(Instant::now() + OBSERVE_EVERY).await;
            self.observe().await;

            let ahead_millis = self.clock_ahead_millis();
            let is_wrong = ahead_millis.unsigned_abs() > SKEW_MILLIS_MAX;
            match (std::mem::replace(&mut was_wrong, is_wrong), is_wrong) {
                (false, true) => warn!(
                    ahead_millis,
                    "the clock of this machine differs from the date of the deployment, which is used instead"
                ),
                (true, false) => {
                    info!("the clock of this machine agrees with the date of the deployment again")
                }
                (_, _) => {}
            }
        }
    }

    async fn observe(&self) {
        let mut live = self.0.others.all();
        live.retain(|other| !other.is_silent());

        let asked = live.iter().map(|other| async move {
            let request = request(PartitionId::FIRST, OBSERVE, &[]);
            let sent = OsMachine.now();
            let answer = self.0.others.ask(&other.registration, request).await?;
            let said: Observation = serde_json::from_slice(&answer).ok()?;
            let clock = (said.wall_millis, sent..=OsMachine.now());
            Some((other.registration.instance, (said, clock)))
        });
        let answers = join_all(asked).await;
        self.0
            .observations
            .others
            .lock()
            .extend(answers.into_iter().flatten());

        let known = self.0.others.all();
        let is_live = |id| {
            known
                .iter()
                .any(|other: &OtherInstance| other.registration.instance == id && !other.is_silent())
        };
        self.0.observations.forget_silent(is_live);
        self.0.observations.vote(self.redis_date());
    }

    fn redis_date(&self) -> Option<Reading> {
        self.log().status().server?.date
    }

    /// Returns this instance's encoded [`Observation`], in response to an `OBSERVE` request.
    pub(crate) fn observation(&self) -> Bytes {
        let observation = Observation {
            shards: self.own_views(),
            wall_millis: self.0.observations.date.own().0,
            uptime_millis: self.0.observations.uptime_millis(),
        };
        serde_json::to_vec(&observation)
            .expect("texts and numbers always encode")
            .into()
    }

    /// Returns every instance's views of its shards, starting with this instance's views.
    pub(crate) fn views(&self) -> Vec<View> {
        let mut views = self.own_views();
        views.extend(
            self.0
                .observations
                .others
                .lock()
                .values()
                .flat_map(|(said, _)| said.shards.clone()),
        );
        views
    }

    /// Returns the reason, if any, that another instance cannot use a partition's log.
    pub(crate) fn problem_of_others(&self, partition: PartitionId) -> Option<String> {
        let others = self.0.observations.others.lock();
        let views = others.values().flat_map(|(said, _)| &said.shards);
        views
            .filter(|view| view.shard.partitions.contains(&partition.0))
            .find_map(|view| view.problem.clone())
    }

    fn own_views(&self) -> Vec<View> {
        let date = &self.0.observations.date;
        let mut views = Vec::<View>::new();
        for (partition, status) in self.logs() {
            let Some(server) = &status.server else { continue };

            let writable = self
                .broker_of(partition)
                .map_or(WriteScope::All, |broker| broker.writable());
            let shard = Shard {
                partitions: [partition.0].into(),
                is_up: status.is_up,
                clock_ahead_millis: server.date.as_ref().map_or(0, |clock| date.ahead_millis(clock)),
                ..Shard::from_server(server, status.waits_for, writable, self.0.settings.reserve_bytes)
            };

            let is_owner = status.is_owner;
            let problem = status
                .problem
                .map(|(Problem::Waiting(text) | Problem::Lost(text))| text);
            let is_alike = |view: &&mut View| {
                view.is_owner == is_owner && view.problem == problem && view.shard.is_same(&shard)
            };
            match views.iter_mut().find(is_alike) {
                Some(view) => view.shard.merge(shard),
                None => views.push(View {
                    is_owner,
                    problem,
                    shard,
                }),
            }
        }
        views
    }
}
