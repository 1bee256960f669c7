//! Reads the subject of an action through the subject's own route, so that a condition sees exactly what its caller can.

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::handler::Handler;
use axum::routing::{MethodRouter, any_service};
use broker::Broker;
use http::HeaderValue;
use job_core::State;
use queue_core::JobPosition;
use serde_json::Value;

use super::errors::no_subject;
use super::reply::Reply;
use super::subject::{Names, Subject};
use crate::fanout::REGION;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::{not_found, refused};
use crate::routing::endpoint::Identified;

/// The request for a subject's document.
pub(super) struct SubjectReader<'a> {
    pub(super) routes: &'a Router,
    pub(super) broker: &'a Broker,
    pub(super) identified: &'a Identified,
    pub(super) region: Option<&'a HeaderValue>,
    pub(super) subject: Subject,
    pub(super) names: &'a Names,
}

impl SubjectReader<'_> {
    /// Returns the subject as it is now. The request has neither `max_age` nor `reveal`, so it uses no cached sample,
    /// shows no body, and leaves no audit note.
    pub(super) async fn read(&self) -> Result<Value, AdminAnswer> {
        // With several partitions, the others must stay usable while the first is down. Their reads catch up themselves.
        if self.subject.is_in_first_partition() || !self.broker.is_partitioned() {
            Box::pin(self.broker.current_topics())
                .await
                .map_err(|error| refused(&error))?;
        }

        let request = self.request()?;
        let service: MethodRouter = any_service(self.routes.clone());
        let response = <MethodRouter as Handler<(), ()>>::call(service, request, ()).await;

        let reply = Reply::read(response).await;
        if !reply.status.is_success() {
            return Err(reply.to_answer());
        }
        self.pick(serde_json::from_slice(&reply.body).unwrap_or_default())
    }

    fn request(&self) -> Result<Request, AdminAnswer> {
        let unnamed = || no_subject(&format!("it names no {}", self.subject.name()));
        let path = match self.subject.path(self.names) {
            Some(path) => path,
            // The account of a key is known only if the key exists.
            None if self.subject == Subject::Key => return Err(self.missing("key")),
            None => return Err(unnamed()),
        };

        let mut request = http::Request::get(path).extension(self.identified.clone());
        if let Some(region) = self.region {
            request = request.header(REGION, region);
        }
        request.body(Body::empty()).map_err(|_| unnamed())
    }

    fn pick(&self, document: Value) -> Result<Value, AdminAnswer> {
        let Some(row) = self.subject.row() else {
            return Ok(document);
        };

        let name = self.names.get(row.variable).map_or("", String::as_str);
        let mut rows = document[row.list].as_array().into_iter().flatten();
        let found = rows.find(|listed| listed[row.field] == name);
        found.cloned().ok_or_else(|| self.missing(row.variable))
    }

    fn missing(&self, variable: &str) -> AdminAnswer {
        let name = self.names.get(variable).map_or("", String::as_str);
        not_found(
            self.subject.name(),
            name,
            Some("it may have been removed".to_owned()),
        )
    }
}

/// Returns the position that the document of a job shows.
pub(super) fn position_of(job: &Value) -> Option<JobPosition> {
    let number = |field: &str| u32::try_from(job[field].as_u64().unwrap_or(0)).ok();
    let wait = &job["waiting_for"];
    let wait = wait["for"].as_str().zip(wait["name"].as_str());

    Some(JobPosition {
        state: State::ALL
            .into_iter()
            .find(|state| job["state"] == state.name())?,
        epoch: number("epoch")?,
        attempt: number("attempt")?,
        continuations: number("continuations")?,
        wait: wait.map(|(target, name)| (target.into(), name.into())),
    })
}
