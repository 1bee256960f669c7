//! What every endpoint has at hand: the broker, the actions of SQS, accounts and keys, and the notes of who did what.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api_router::Api;
use broker::Broker;
use cluster::Cluster;
use identity::Issuers;
use instances::Instance;
use queue_core::{Note, Operations, OperatorChange};
use serde_json::{Map, Value};
use telemetry::Metrics;
use tokio::sync::{Semaphore, watch};
use types::{QueueKey, QueueName, Region, TenantId, WallTime};

use crate::access::directory::Directory;
use crate::access::gate::Gate;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::{not_found, refused, refused_action};
use crate::samples::{Sample, Sampler};

/// How often the same is noted that somebody does in a loop.
const NOTED_EVERY_MILLIS: u64 = 60_000;

/// The server as operators see it.
#[derive(Debug, Clone)]
pub struct AdminApi {
    /// The way to the state, for requests that no reactor carries.
    pub broker: Broker,
    /// The APIs of the data port.
    pub apis: Api,
    /// Who may pass.
    pub gate: Gate,
    /// Accounts and keys.
    pub directory: Arc<Directory>,
    /// What was counted.
    pub metrics: Arc<Metrics>,
    /// What was last seen of queues, and their history.
    pub sampler: Arc<Sampler>,
    /// The cluster that the server is a node of; none if it is alone.
    pub cluster: Option<Cluster>,
    /// The server as an instance over Redis; none if it stores messages on its disk.
    pub instance: Option<Instance>,
    /// Host and port that clients of SQS use, for queue URLs.
    pub host: String,
    /// The region that the request at hand names. It counts only where regions have their own queues.
    pub region: Option<Region>,
    /// Who asks the request at hand; nobody outside a request.
    pub caller: crate::Caller,
    /// The accounts that have a key in the configuration.
    pub configured_accounts: Arc<[types::TenantId]>,
    /// How this node follows the leader.
    pub following: Arc<dyn crate::Following>,
    /// The settings in force, each with where it comes from, as `holdfast config show` prints them.
    pub settings: Arc<str>,
    /// Pages of messages, counts and operations that callers share.
    pub recent: Arc<crate::RecentResults>,
    /// What lists of jobs and topics share among their viewers.
    pub lookups: Arc<crate::state::lookups::Lookups>,
    /// What this node remembers for its findings.
    pub watch: Arc<crate::Watch>,
    /// The certificate files of this node.
    pub certificates: watch::Receiver<Vec<crate::CertificateStatus>>,
    /// Held by the backup that is under way.
    pub backup_turn: Arc<Semaphore>,
    /// What `sampler`, `recent` and `lookups` are to the first partition, for the others.
    pub views: Arc<crate::Views>,
}

/// What a note says beside who and when.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Said<'a> {
    pub(crate) action: &'static str,
    pub(crate) target: &'a str,
    pub(crate) detail: &'a str,
}

impl AdminApi {
    /// Returns the issuers of this node's configuration.
    pub fn issuers(&self) -> &Issuers {
        self.apis.sns.issuers()
    }

    /// Makes a change, waits until it is in force here, and notes who asked for it.
    pub(crate) async fn change(
        &self,
        actor: &str,
        said: Said<'_>,
        change: OperatorChange,
    ) -> Result<(), AdminAnswer> {
        self.broker
            .operate(change.clone())
            .await
            .map_err(|error| refused(&error))?;
        self.directory.heard(&change).await;
        self.note(actor, said).await
    }

    /// Notes what somebody did.
    pub(crate) async fn note(&self, actor: &str, said: Said<'_>) -> Result<(), AdminAnswer> {
        let Said {
            action,
            target,
            detail,
        } = said;
        let now = self.broker.wall_now().as_millis();
        let is_it = |last: &Note| {
            (&*last.actor, &*last.action, &*last.target, &*last.detail) == (actor, action, target, detail)
                && now < last.at.as_millis() + NOTED_EVERY_MILLIS
        };
        if self.directory.said().notes.back().is_some_and(is_it) {
            return Ok(());
        }
        // `target` is a field that every line of the log has.
        tracing::info!(%actor, action, subject = target, detail, "operator action");
        let note = OperatorChange::Note(Note {
            at: WallTime::default(),
            actor: actor.into(),
            action: action.into(),
            target: target.into(),
            detail: detail.into(),
        });
        self.broker.operate(note).await.map_err(|error| refused(&error))
    }

    /// Looks up something that operators have created. A node that is starting may not have it yet, so it answers 503 instead of `None`.
    pub(crate) fn look_up<T>(
        &self,
        look: impl FnOnce(Operations) -> Option<T>,
    ) -> Result<Option<T>, AdminAnswer> {
        // Asked first: the node may catch up right after the look.
        let knows_all = self.broker.knows_keys();
        match (look(self.directory.said()), knows_all) {
            (None, Err(error)) => Err(refused(&error)),
            (found, _) => Ok(found),
        }
    }

    /// Returns a sample of the queues of all accounts that is less than so many seconds old; without a number, a fresh one.
    pub(crate) async fn sample(&self, max_age_seconds: Option<u32>) -> Result<Arc<Sample>, AdminAnswer> {
        let max_age = Duration::from_secs(max_age_seconds.unwrap_or(0).into());
        self.sampler
            .sample(max_age)
            .await
            .map_err(|error| refused(&error))
    }

    /// Returns the age of a sample in seconds.
    pub(crate) fn age_of(&self, sample: &Sample) -> f64 {
        self.sampler.age(sample).as_millis() as f64 / 1_000.0
    }

    /// Returns the account that a request names by its number or, if it is managed, by its name.
    pub(crate) fn tenant(&self, named: &str) -> Result<TenantId, AdminAnswer> {
        self.own_account(named)
    }

    /// Returns the queue that a path names.
    pub(crate) async fn key(&self, tenant: &str, queue: &str) -> Result<QueueKey, AdminAnswer> {
        let name: QueueName = queue.parse().map_err(|_| not_found("queue", queue, None))?;
        let tenant = self.tenant(tenant)?;
        let key = self
            .apis
            .core
            .queue_in_region(QueueKey { tenant, name }, self.region.as_ref())
            .await;
        key.map_err(|error| refused(&error))
    }

    /// Carries out an SNS action in the name of an account, with the parameters of the Query protocol.
    pub(crate) async fn call_sns(
        &self,
        tenant: TenantId,
        action: &str,
        input: &BTreeMap<String, String>,
    ) -> Result<Map<String, Value>, AdminAnswer> {
        let form = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(input)
            .finish();
        let output = self
            .apis
            .sns
            .act_for(tenant, &self.host, action, form.as_bytes())
            .await;
        let output = output.map_err(|refusal| refused_action(&refusal))?;
        Ok(serde_json::from_slice(&output).unwrap_or_default())
    }

    /// Carries an action of SQS out in the name of an account.
    pub(crate) async fn call(
        &self,
        tenant: TenantId,
        action: &str,
        input: &Value,
    ) -> Result<Value, AdminAnswer> {
        let input = input.to_string();
        let output = self
            .apis
            .sqs
            .act_for(tenant, &self.host, action, input.as_bytes())
            .await;
        let output = output.map_err(|refusal| refused_action(&refusal))?;
        Ok(serde_json::from_slice(&output).unwrap_or_default())
    }
}
