//! An admitted request for an action, which is performed if its condition holds.

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::middleware::Next;
use broker::Broker;
use http::request::Parts;
use http::{Method, StatusCode};
use queue_core::{ActionAttempt, JobPosition, SAFE_DEFAULTS_LEVEL};
use ring::digest::{Context, SHA256};
use ring::rand::{SystemRandom, generate};
use serde_json::{Map, Value};

use super::condition::Condition;
use super::errors::changed;
use super::lease::SubjectLease;
use super::locks::SubjectLocks;
use super::reader::{SubjectReader, position_of};
use super::recorder::Recorder;
use super::reply::Reply;
use super::route::ActionRoute;
use super::subject::Subject;
use super::terms::CONDITION_HEADER;
use crate::fanout::REGION;
use crate::protocol::answer::AdminAnswer;
use crate::routing::endpoint::Identified;

/// Number of times that an action on a job is tried while the job keeps moving on within its condition.
const JOB_TRIES_MAX: usize = 4;
/// The fields of a job's document that show its position.
const POSITION_FIELDS: [&str; 4] = ["state", "epoch", "attempt", "waiting_for"];

/// A request for an action, with its whole body.
pub(super) struct ActionRequest {
    pub(super) route: ActionRoute,
    pub(super) condition: Option<Condition>,
    pub(super) identified: Identified,
    pub(super) head: Parts,
    pub(super) body: Bytes,
    /// The handler of the action.
    pub(super) next: Next,
    /// The routes through which the subject is read.
    pub(super) routes: Router,
    pub(super) broker: Broker,
    pub(super) locks: Arc<SubjectLocks>,
    /// The writer of the lease on the subject, or `None` if the action needs no lease.
    pub(super) lease_recorder: Option<Recorder>,
}

impl ActionRequest {
    /// Performs the action if its condition holds. After an error, the action has certainly had no effect.
    pub(super) async fn perform(&self) -> Result<Reply, AdminAnswer> {
        let Ok(subject) = self.route.action.subject else {
            return Ok(self.run(None).await);
        };

        let action = Box::pin(self.check_and_run(subject));
        let path = match subject.path(&self.route.names) {
            Some(path) if self.holds_subject() => path,
            Some(_) | None => return action.await,
        };

        let path_digest = digest(&[path.as_bytes()]);
        let _lock = self.locks.lock(path).await;
        match self.lease_recorder.clone() {
            Some(recorder) => Box::pin(SubjectLease::new(recorder, path_digest).hold_during(action)).await,
            None => action.await,
        }
    }

    /// Returns whether the action excludes other such actions on its subject. A `PATCH` reads its subject and writes it
    /// back, so it does even without a condition.
    pub(super) fn holds_subject(&self) -> bool {
        self.condition.is_some() || self.head.method == Method::PATCH
    }

    async fn check_and_run(&self, subject: Subject) -> Result<Reply, AdminAnswer> {
        let Some(condition) = &self.condition else {
            return Ok(self.run(None).await);
        };
        let document = self.check(subject, condition).await?;

        if subject == Subject::Job && self.broker.feature_level() >= SAFE_DEFAULTS_LEVEL {
            Box::pin(self.run_at_position(condition, document)).await
        } else {
            Ok(self.run(None).await)
        }
    }

    /// Performs an action on a job, provided that no worker or timer moves the job on after its condition was checked.
    async fn run_at_position(&self, condition: &Condition, mut job: Value) -> Result<Reply, AdminAnswer> {
        for _ in 0..JOB_TRIES_MAX {
            let position = position_of(&job);
            let reply = self.run(position.clone()).await;
            if reply.status != StatusCode::CONFLICT {
                return Ok(reply);
            }

            job = self.check(Subject::Job, condition).await?;
            if position_of(&job) == position {
                return Ok(reply);
            }
        }

        let fields = POSITION_FIELDS.map(|field| (field.to_owned(), job[field].clone()));
        Err(changed(Subject::Job, Map::from_iter(fields)))
    }

    /// Returns the subject's document, and fails unless the document meets the condition.
    async fn check(&self, subject: Subject, condition: &Condition) -> Result<Value, AdminAnswer> {
        let reader = SubjectReader {
            routes: &self.routes,
            broker: &self.broker,
            identified: &self.identified,
            region: self.head.headers.get(REGION),
            subject,
            names: &self.route.names,
        };

        let document = match Box::pin(reader.read()).await {
            Ok(document) => document,
            // Every field of a missing subject is null, so a condition can require that a name is still free.
            Err(missing)
                if missing.status == StatusCode::NOT_FOUND
                    && condition.differences(&Value::Null).is_empty() =>
            {
                Value::Null
            }
            Err(error) => return Err(error),
        };

        let differences = condition.differences(&document);
        if differences.is_empty() {
            Ok(document)
        } else {
            Err(changed(subject, differences))
        }
    }

    async fn run(&self, position: Option<JobPosition>) -> Reply {
        let request = Request::from_parts(self.head.clone(), Body::from(self.body.clone()));
        let response = broker::with_job_position(position, self.next.clone().run(request));
        Reply::read(Box::pin(response).await).await
    }

    /// Returns a new attempt to perform this request under the caller's `id`. Two callers never share an id, even if
    /// they act as the same operator.
    pub(super) fn attempt(&self, id: &str) -> ActionAttempt {
        let caller = &self.identified.caller;
        let person = caller.person.as_deref().unwrap_or_default();
        let token_hash = caller.token_hash.unwrap_or_default();

        let head = &self.head;
        let target = head.uri.path_and_query().map_or("", |target| target.as_str());
        let header = |name: &str| head.headers.get(name).map_or(&[][..], |value| value.as_bytes());
        let request = [
            head.method.as_str().as_bytes(),
            target.as_bytes(),
            header(REGION),
            header(CONDITION_HEADER),
            &self.body[..],
        ];

        let nonce = generate::<[u8; 8]>(&SystemRandom::new()).expect("the system has random numbers");
        ActionAttempt {
            id: digest(&[
                caller.name.as_bytes(),
                person.as_bytes(),
                &token_hash[..],
                id.as_bytes(),
            ]),
            request: digest(&request),
            nonce: nonce.expose(),
        }
    }
}

/// Returns the first bytes of the SHA-256 of the parts, each with its length.
fn digest<const BYTES: usize>(parts: &[&[u8]]) -> [u8; BYTES] {
    let mut context = Context::new(&SHA256);
    for part in parts {
        context.update(&(part.len() as u64).to_le_bytes());
        context.update(part);
    }

    let digest = context.finish();
    std::array::from_fn(|index| digest.as_ref()[index])
}
