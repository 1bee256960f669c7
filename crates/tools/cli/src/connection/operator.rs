//! The admin API client that operator commands share: finds the control port, and sends the operator token.

use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use admin_model::actions::{ActionPath, CallSns, CallSqs};
use admin_model::route::Nothing;
use clap::Args;
use client::{Action, Endpoint, Method};
use serde_json::Value;

use crate::connection::access::{Access, Target, trimmed};
use crate::connection::control::{REQUEST_TIMEOUT, call, call_in, call_within, read};
use crate::connection::outage;
use crate::connection::ports;
use crate::connection::probe::Readiness;
use crate::connection::request::{Answer, ClientRoute, PREFIX, Request};
use crate::connection::token::resolve;
use crate::display::output::complain;
use crate::display::verbatim;
use crate::invocation::dry_run::is_dry_run;
use crate::invocation::exit_code::mark_incomplete;
use crate::invocation::failure::{Failure, Kind, finish};

/// Route prefix for dry runs, used instead of `/api/v1`. The server then stops before its first write.
const DRY_RUN_PREFIX: &str = "/api/v1/dry-run";

/// The exit codes of commands that call the admin API, for `--help`.
pub(crate) const EXIT_CODES: &str = "\
Exit codes: 0 done, 2 invalid argument, 3 the result is incomplete, 4 not found, 5 not possible in the current state,
6 token not accepted, 7 the server does not answer.";

/// Options of every verb that uses the admin API.
#[derive(Debug, Clone, Args)]
pub(crate) struct OperatorOptions {
    #[command(flatten)]
    pub(crate) target: Target,
    /// Operator token [default: HOLDFAST_ADMIN_TOKEN, then the context's].
    #[arg(long, global = true)]
    pub(crate) token: Option<String>,
    /// Prints JSON.
    #[arg(long, global = true)]
    pub(crate) json: bool,
}

impl OperatorOptions {
    /// Finds the server, runs a command against it, and prints the result.
    pub(crate) fn run(&self, command: impl FnOnce(&Operator) -> Result<String, Failure>) -> ExitCode {
        finish(
            Operator::open(self).and_then(|operator| command(&operator)),
            self.json,
        )
    }
}

/// Client for a server's admin API.
pub(crate) struct Operator {
    pub(crate) control: Endpoint,
    pub(crate) token: Option<String>,
    region: String,
    /// Whether to warn about the next response that is incomplete because a partition is unavailable.
    warns: AtomicBool,
    /// Whether such a response to [`Operator::fetch`] makes the result of the command incomplete.
    marks_incomplete: bool,
}

impl Operator {
    /// Creates the client, finding the control port from either of the server's ports. Without `--json`, a warning is
    /// printed for the first response that omits an unavailable partition; with `--json`, the document carries that
    /// information. In both cases the command exits with 3.
    pub(crate) fn open(options: &OperatorOptions) -> Result<Self, Failure> {
        Ok(Self {
            warns: AtomicBool::new(!options.json),
            marks_incomplete: true,
            ..Self::find(&options.target, options.token.clone())?
        })
    }

    /// Works like [`Operator::open`] without the warning and the exit code, for a command that has different options
    /// or reports the outage itself.
    pub(crate) fn find(target: &Target, token: Option<String>) -> Result<Self, Failure> {
        let access = Access::find(target)?;
        let token = trimmed(token).or_else(|| access.admin_token.clone());
        let token = token.as_deref().map(resolve).transpose()?;
        let control = ports::control(&access, REQUEST_TIMEOUT)?;
        Ok(Self {
            control,
            token,
            region: access.credentials.region.clone(),
            warns: AtomicBool::new(false),
            marks_incomplete: false,
        })
    }

    /// Calls a route. A dry run ends before a call that changes something.
    pub(crate) fn send<R: ClientRoute>(
        &self,
        path: &R::Path,
        query: &R::Query,
        body: &R::Body,
    ) -> Result<Answer<R::Reply>, Failure> {
        let Request { method, target } = Request::new::<R>(path, query, body);
        Answer::read(self.call(method, &target)?)
    }

    /// Calls a route that takes no body.
    pub(crate) fn fetch<R: ClientRoute<Body = Nothing>>(
        &self,
        path: &R::Path,
        query: &R::Query,
    ) -> Result<Answer<R::Reply>, Failure> {
        let answer = self.look_up::<R>(path, query)?;
        if self.marks_incomplete && outage::is_partial(&answer.document) {
            mark_incomplete();
        }
        Ok(answer)
    }

    /// Works like [`Operator::fetch`] for a response that only prepares a change, so that a gap in the response leaves
    /// the result of the command complete.
    pub(crate) fn look_up<R: ClientRoute<Body = Nothing>>(
        &self,
        path: &R::Path,
        query: &R::Query,
    ) -> Result<Answer<R::Reply>, Failure> {
        self.send::<R>(path, query, &Nothing {})
    }

    /// Works like [`Operator::fetch`], but returns the raw document, for a command that tolerates a response it cannot
    /// parse.
    pub(crate) fn fetch_document<R: ClientRoute<Body = Nothing>>(
        &self,
        path: &R::Path,
        query: &R::Query,
    ) -> Result<Value, Failure> {
        let Request { method, target } = Request::new::<R>(path, query, &Nothing {});
        self.call(method, &target)
    }

    /// Posts to a route with an empty body. [`Operator::send`] would send `{}` instead.
    pub(crate) fn trigger<R: ClientRoute<Query = Nothing, Body = Nothing>>(
        &self,
        path: &R::Path,
    ) -> Result<Answer<R::Reply>, Failure> {
        let request = Request::new::<R>(path, &Nothing {}, &Nothing {});
        Answer::read(self.call(Method::Post(Value::Null), &request.target)?)
    }

    /// Works like [`Operator::fetch`] with a custom timeout, for a server that may not respond at all.
    pub(crate) fn fetch_within<R: ClientRoute<Body = Nothing>>(
        &self,
        timeout: Duration,
        path: &R::Path,
        query: &R::Query,
    ) -> Result<Answer<R::Reply>, Failure> {
        let Request { method, target } = Request::new::<R>(path, query, &Nothing {});
        let path = format!("{PREFIX}{target}");
        Answer::read(call_within(
            timeout,
            &self.control,
            method,
            &path,
            self.token.as_deref(),
        )?)
    }

    /// Calls a route even in a dry run. The caller must know that nothing changes, or must have ended the dry run
    /// already.
    pub(crate) fn exchange<R: ClientRoute>(
        &self,
        path: &R::Path,
        query: &R::Query,
        body: &R::Body,
    ) -> Result<Answer<R::Reply>, Failure> {
        Answer::read(self.exchange_at(PREFIX, Request::new::<R>(path, query, body))?)
    }

    /// Requests a server-side dry run, in which the route stops before its first write.
    pub(crate) fn dry_run<R: ClientRoute>(
        &self,
        path: &R::Path,
        query: &R::Query,
        body: &R::Body,
    ) -> Result<(), Failure> {
        self.exchange_at(DRY_RUN_PREFIX, Request::new::<R>(path, query, body))?;
        Ok(())
    }

    fn exchange_at(&self, prefix: &str, request: Request) -> Result<Value, Failure> {
        let path = format!("{prefix}{}", request.target);
        read(&self.control, request.method, &path, self.token.as_deref())
    }

    /// Calls a path below `/api/v1`. `Session` uses this method to forward REST API requests; commands use typed routes
    /// instead.
    pub(super) fn call(&self, method: Method, path: &str) -> Result<Value, Failure> {
        if is_dry_run() && !matches!(method, Method::Get) {
            self.rehearse(method.clone(), path)?;
        }

        let answer = call_in(
            &self.region,
            &self.control,
            method,
            &format!("{PREFIX}{path}"),
            self.token.as_deref(),
        )?;

        if let Some(warning) = outage::warning(&answer)
            && self.warns.swap(false, Ordering::Relaxed)
        {
            complain(warning);
        }
        Ok(answer)
    }

    /// Requests a server-side dry run, in which the call stops before its first write. An unknown-path error is
    /// ignored, because some calls have no dry run.
    fn rehearse(&self, method: Method, path: &str) -> Result<(), Failure> {
        let target = path.to_owned();
        match self.exchange_at(DRY_RUN_PREFIX, Request { method, target }) {
            Err(failure) if !failure.is_unknown_path() => Err(failure),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Runs an SQS action on behalf of an account, even in a dry run.
    pub(crate) fn call_sqs(&self, tenant: &str, action: Action, input: &Value) -> Result<Value, Failure> {
        let path = action_path(tenant, action.name());
        let input = input.as_object().cloned().unwrap_or_default();
        self.exchange_at(PREFIX, Request::new::<CallSqs>(&path, &Nothing {}, &input))
    }

    /// Runs an SNS action on behalf of an account, even in a dry run. All parameters are strings.
    pub(crate) fn call_sns(&self, tenant: &str, action: &str, input: &Value) -> Result<Value, Failure> {
        let path = action_path(tenant, action);
        let input = parameters(input).map(|(name, value)| (name.to_owned(), value.to_owned()));
        self.exchange_at(
            PREFIX,
            Request::new::<CallSns>(&path, &Nothing {}, &input.collect()),
        )
    }

    /// Fetches the server's readiness from `/ready`.
    pub(crate) fn ready(&self) -> Result<Answer<Readiness>, Failure> {
        call(&self.control, Method::Get, "/ready", None).map(Answer::or_default)
    }
}

fn action_path(tenant: &str, action: &str) -> ActionPath {
    ActionPath {
        tenant: tenant.to_owned(),
        action: action.to_owned(),
    }
}

/// Returns the fields of `input` as name-value pairs for the AWS Query protocol.
pub(super) fn parameters(input: &Value) -> impl Iterator<Item = (&str, &str)> {
    let fields = input.as_object().into_iter().flatten();
    fields.map(|(name, value)| (name.as_str(), value.as_str().unwrap_or_default()))
}

/// Prints an `Unavailable` failure and returns `None`, instead of failing. Meant for commands that have already reached
/// the server once, so the server may merely be restarting.
pub(crate) fn tolerate_unavailable<T>(
    answer: Result<T, Failure>,
    as_json: bool,
) -> Result<Option<T>, Failure> {
    match answer {
        Err(failure) if failure.kind == Kind::Unavailable => {
            let _ = failure.report(as_json);
            Ok(None)
        }
        answered => answered.map(Some),
    }
}

/// Serializes a document with its `schema` field, for `--json`.
pub(crate) fn with_schema(name: &str, mut document: Value) -> String {
    document["schema"] = format!("holdfast.{name}/v1").into();
    verbatim::write(document) + "\n"
}
