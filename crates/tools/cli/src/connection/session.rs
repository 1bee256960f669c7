//! The session that queue commands share: finds the server and the account, makes SQS, SNS and REST calls, and turns
//! errors into failures with hints.

use std::io::{self, BufRead, IsTerminal, Write};
use std::net::IpAddr;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use admin_model::accounts::tenants::{ListTenants, ShowTenant, TenantsQuery};
use admin_model::deployment::config::ShowConfig;
use admin_model::paths::AccountPath;
use admin_model::queues::QueuesQuery;
use admin_model::route::Nothing;
use clap::Args;
use client::jobs::encode;
use client::{
    Action, CallError, Client, Credentials, Endpoint, Method, TokenSource, UNUSABLE_TOKEN_FILE, role_code,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::runtime::{Builder, Runtime};
use types::{QueueName, Reason};

use crate::connection::access::{Access, Target};
use crate::connection::call_input::{CallInput, last_name};
use crate::connection::control;
use crate::connection::operator::{Operator, OperatorOptions, parameters};
use crate::connection::outage;
use crate::connection::ports;
use crate::connection::probe;
use crate::connection::queue_page::QueuePage;
use crate::connection::refusal::{failure_of, session_hint};
use crate::connection::request::{Answer, JobsRoute, Request};
use crate::display::output::name_list;
use crate::display::suggestion::suggestion;
use crate::display::terminal::escape;
use crate::invocation::dry_run;
use crate::invocation::failure::{Failure, Kind, advised};
use crate::invocation::queue_arg::{QueueArg, origin};

/// Number of retries of the first call to a server on this machine, because a script may have only just started the
/// server.
const START_TRIES: u32 = 20;
/// Delay between those retries.
const START_RETRY_DELAY: Duration = Duration::from_millis(50);
const AWS_KEY_HINT: &str =
    "use a valid AWS key whose IAM policy allows this; a temporary key also needs AWS_SESSION_TOKEN";
const KEY_OR_TOKEN_HINT: &str = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY to a key of this server, or unset them to use the operator token";
const FIRST_ACCOUNT_HINT: &str = "create an account with `holdfast tenant create NAME`, or pick one from `holdfast tenant list`; then add --tenant NAME";
/// Maximum number of accounts that a hint names.
const NAMED_ACCOUNTS_MAX: usize = 5;
/// Failure code for an operator who must choose an account with `--tenant`.
pub(crate) const NO_ACCOUNT_CHOSEN: &str = "no_account_chosen";
/// The account that owns queues if no account was named.
pub(crate) const DEFAULT_ACCOUNT: &str = "000000000000";

/// Options of every verb that works with queues.
#[derive(Debug, Clone, Args)]
pub(crate) struct SessionOptions {
    #[command(flatten)]
    pub(crate) target: Target,
    #[command(flatten)]
    pub(crate) account: Account,
    /// Prints JSON.
    #[arg(long, global = true)]
    pub(crate) json: bool,
}

/// The option that selects the account whose queues a command uses.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Account {
    /// Account that owns the queues, by number or name; needs the operator token [default: the account of the key].
    #[arg(long, global = true, value_name = "ACCOUNT", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) tenant: Option<String>,
}

impl Account {
    /// Returns the number or name of the account that owns a queue.
    ///
    /// `--tenant` takes precedence; otherwise the queue is looked up with the access key. If there is no usable key
    /// (none is set, or the server does not know it), the operator token is used instead. The result is then the
    /// account in the queue's URL or ARN, or else the default account if that has queues, or else the only account with
    /// queues. If the server rejects a key that it knows, that error is returned.
    pub(crate) fn owner(&self, queue: &str, options: &OperatorOptions) -> Result<String, Failure> {
        let given = QueueArg::parse(queue)?;
        if let Some(tenant) = &self.tenant {
            let Some(account) = given.account.filter(|account| account != tenant) else {
                return Ok(tenant.clone());
            };
            let named = Operator::open(options)?.fetch::<ShowTenant>(&AccountPath::new(tenant), &Nothing {});
            return match named {
                Ok(named) if named.account == account => Ok(tenant.clone()),
                Err(failure) if failure.kind != Kind::NotFound => Err(failure),
                Ok(_) | Err(_) => {
                    let cause = format!("it is in account {account}, but --tenant is {tenant}");
                    Err(Failure::new(
                        Kind::Usage,
                        format!("cannot look up queue {}", given.name),
                        cause,
                        "leave out --tenant",
                    ))
                }
            };
        }

        let common = SessionOptions {
            target: options.target.clone(),
            account: self.clone(),
            json: options.json,
        };
        let mut session = Session::open(&common)?;

        // Take the operator token out of the session, so that the lookup uses only the access key. Without a key, the
        // session would fall back to the token.
        let token = session.access.admin_token.take();
        let failure = match session.queue_url(queue) {
            Ok(url) => return Ok(account_of(&url).to_owned()),
            // SQS never finds the dropped messages, but this failure shows that the server has accepted the key.
            Err(failure) if queue == QueueName::DROPPED && failure.kind == Kind::NotFound => {
                return session.key_account("cannot look up the account of the key");
            }
            Err(failure) => failure,
        };

        // If there is no token, the first admin API call reports that one is needed.
        let operator = Operator::find(&options.target, options.token.clone().or(token))?;
        let is_left_to_operator = if session.access.has_key {
            session.is_key_unknown(&failure, &operator, queue)?
        } else {
            // Without a key, fall back to the operator token if authentication failed or the data port cannot be
            // reached (`Unavailable` or `Precondition`).
            [Kind::Auth, Kind::Unavailable, Kind::Precondition].contains(&failure.kind)
        };
        if !is_left_to_operator {
            return Err(failure);
        }

        if let Some(account) = given.account {
            return Ok(account.to_owned());
        }

        let query = QueuesQuery {
            tenant: Some(DEFAULT_ACCOUNT.to_owned()),
            max: Some(1),
            ..QueuesQuery::default()
        };
        if QueuePage::fetch(&operator, &query)?.queues.is_empty() {
            sole_account(&operator, &format!("cannot look up queue {queue}"))
        } else {
            Ok(DEFAULT_ACCOUNT.to_owned())
        }
    }
}

/// The data port and the credentials, for a command that creates its own clients.
#[derive(Debug, Clone)]
pub(crate) struct SqsAccess {
    pub(crate) endpoint: Arc<Endpoint>,
    pub(crate) credentials: Credentials,
    pub(crate) token_source: Option<TokenSource>,
}

impl SqsAccess {
    /// Creates a client. Must be called inside a runtime.
    pub(crate) fn client(&self) -> Client {
        Client::new(Arc::clone(&self.endpoint), self.credentials.clone())
            .with_token_source(self.token_source.clone())
    }
}

/// A blocking client for the data port, which uses the admin API instead when an operator acts for an account.
pub(crate) struct Session {
    client: Client,
    endpoint: Arc<Endpoint>,
    credentials: Credentials,
    runtime: Runtime,
    /// Whether the endpoint is known to be the data port.
    is_found: bool,
    /// The flags that select the server.
    pub(crate) target: Target,
    /// The admin API client and the account, if an operator acts for an account. Otherwise calls act for the access
    /// key's account.
    tenant: Option<(Operator, String)>,
    /// The account from a queue URL or ARN, which is used if the caller is an operator without a key.
    suggested_account: Option<String>,
    /// The endpoint and credentials as they were configured.
    pub(crate) access: Access,
}

impl Session {
    pub(crate) fn open(common: &SessionOptions) -> Result<Self, Failure> {
        let access = Access::find(&common.target)?;
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| {
            let hint = "check the limits of this shell: ulimit -a";
            Failure::new(Kind::Failed, "cannot start", error.to_string(), hint)
        })?;

        let endpoint = Arc::new(access.endpoint.clone());
        let credentials = access.credentials.clone();
        let tenant = common.account.tenant.as_ref().map(|tenant| {
            let operator = Operator::find(&common.target, None)?;
            Ok((operator, tenant.clone()))
        });

        Ok(Self {
            tenant: tenant.transpose()?,
            suggested_account: None,
            client: client(&runtime, &endpoint, &credentials, &access),
            access,
            endpoint,
            credentials,
            runtime,
            is_found: false,
            target: common.target.clone(),
        })
    }

    /// Calls an SQS action. `what` becomes the headline of the failure, such as "cannot list queues".
    pub(crate) fn call(&mut self, what: &str, action: Action, input: &Value) -> Result<Value, Failure> {
        if action.is_change() && dry_run::is_dry_run() {
            self.rehearse(what, action, input)?;
            dry_run::stop_before(|| would_send(action, input))?;
        }
        self.exchange(what, action, input, input)
    }

    /// Sends an action with the body `sent`, even in a dry run. Error hints are based on `input`.
    pub(crate) fn exchange(
        &mut self,
        what: &str,
        action: Action,
        sent: &Value,
        input: &Value,
    ) -> Result<Value, Failure> {
        if let Some((operator, tenant)) = &self.tenant {
            let output = operator.call_sqs(tenant, action, sent);
            let output =
                output.map(|output| with_reachable_urls(output, &self.access.endpoint, &operator.control));
            return output.map_err(|failure| {
                let refused = control::refused_action(&failure);
                refused.map_or(failure, |error| self.refused(what, &error, input))
            });
        }

        let body = sent.to_string();
        let mut result = self
            .runtime
            .block_on(self.client.call(action, body.clone().into()));
        for _ in 0..START_TRIES {
            if self.is_found || !may_be_starting(&self.endpoint, &result) {
                break;
            }
            thread::sleep(START_RETRY_DELAY);
            result = self
                .runtime
                .block_on(self.client.call(action, body.clone().into()));
        }

        if !self.is_found && is_no_api(&result) && self.find_api()? {
            result = self.runtime.block_on(self.client.call(action, body.into()));
        }
        self.is_found = true;

        match result {
            Ok(output) if output.is_empty() => Ok(Value::Null),
            Ok(output) => serde_json::from_slice(&output).map_err(|error| {
                let hint = "use the URL of a server that speaks SQS";
                Failure::new(
                    Kind::Failed,
                    what,
                    format!("the answer cannot be read: {error}"),
                    hint,
                )
            }),

            Err(CallError::Refused { code, .. })
                if is_unknown_key(&code) && !self.access.has_key && self.access.admin_token.is_some() =>
            {
                let operator = Operator::find(&self.target, self.access.admin_token.clone())?;
                let account = self
                    .suggested_account
                    .take()
                    .map_or_else(|| sole_account(&operator, what), Ok)?;
                self.tenant = Some((operator, account));
                self.exchange(what, action, sent, input)
            }
            Err(error) => Err(self.refused(what, &error, input)),
        }
    }

    /// Sends a minimal `ListQueues` request to resolve the data port and the account, before calls that are not SQS
    /// actions.
    pub(crate) fn locate(&mut self, what: &str) -> Result<(), Failure> {
        match self.call(what, Action::ListQueues, &json!({ "MaxResults": 1 })) {
            // A key with narrow scopes may be denied this call, and still be allowed the calls that follow.
            Err(failure) if !failure.is_denied() => Err(failure),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Calls an `sns` or `sts` action with the parameters of the Query protocol. Call [`Session::locate`] first.
    pub(crate) fn query(
        &mut self,
        what: &str,
        service: &'static str,
        action: &str,
        input: &Value,
    ) -> Result<Value, Failure> {
        if dry_run::is_dry_run() && !action.starts_with("Get") && !action.starts_with("List") {
            self.rehearse_sns(what, action, input)?;
            dry_run::stop_before(|| {
                (
                    format!("send: {action}"),
                    json!({ "action": action, "input": input }),
                )
            })?;
        }
        self.exchange_query(what, service, action, input)
    }

    /// Sends an action of the Query protocol even in a dry run.
    pub(crate) fn exchange_query(
        &mut self,
        what: &str,
        service: &'static str,
        action: &str,
        input: &Value,
    ) -> Result<Value, Failure> {
        let result = if let Some((operator, tenant)) = &self.tenant {
            if service != "sns" {
                let cause = format!("the admin API has no calls of {service}");
                return Err(Failure::new(Kind::Usage, what, cause, "use an access key"));
            }
            match operator.call_sns(tenant, action, input) {
                Ok(output) => Ok(output),
                Err(failure) => Err(control::refused_action(&failure).ok_or(failure)?),
            }
        } else {
            let form = form(action, input);
            let output = self.runtime.block_on(self.client.query(service, form.into()));
            output.and_then(|output| {
                serde_json::from_slice(&output).map_err(|error| CallError::Unreadable(error.to_string()))
            })
        };

        result.map_err(|error| {
            let mut failure = self.refused(what, &error, input);
            if service == "sts" && failure.is_unknown_action() {
                "give only the name".clone_into(&mut failure.hint);
            }
            failure
        })
    }

    /// Returns the region that requests are signed for.
    pub(crate) fn region(&self) -> &str {
        &self.credentials.region
    }

    /// Calls the jobs API. Call [`Session::queue_url`] first, which finds the right port and account.
    pub(crate) fn rest(&mut self, method: Method, path: &str) -> Result<Value, Failure> {
        if dry_run::is_dry_run() && !matches!(method, Method::Get) {
            self.rehearse_rest(&method, path)?;
        }
        self.exchange_rest(method, path).map_err(|mut failure| {
            // A server that supports the jobs API always sends an error document, so an error without one suggests that
            // the API is missing.
            let is_unexplained = failure.document.as_ref().is_some_and(control::lacks_error);
            if is_unexplained && failure.kind != Kind::Unavailable {
                control::UNKNOWN_PATH_HINT.clone_into(&mut failure.hint);
                return failure.with_code("not_found", Some(Reason::NoSuchPath));
            }

            // The server cites its HTTP reference, but users of the command line need the guide.
            if failure.hint == "see `holdfast docs reference/jobs`" {
                failure.hint = format!("see `holdfast docs {}`", guide_for(path));
            }
            failure
        })
    }

    /// Works like [`Session::rest`], and parses the response.
    pub(crate) fn rest_as<T: DeserializeOwned>(
        &mut self,
        method: Method,
        path: &str,
    ) -> Result<Answer<T>, Failure> {
        Answer::read(self.rest(method, path)?)
    }

    /// Calls a route of the jobs API through [`Session::rest`].
    pub(crate) fn rest_send<R: JobsRoute>(
        &mut self,
        path: &R::Path,
        query: &R::Query,
        body: &R::Body,
    ) -> Result<Answer<R::Reply>, Failure> {
        let Request { method, target } = Request::for_jobs::<R>(path, query, body);
        self.rest_as(method, &target)
    }

    /// Works like [`Session::rest_send`], for a body in which null is a value instead of a field that is not set.
    pub(crate) fn rest_send_with_nulls<R: JobsRoute<Query = Nothing>>(
        &mut self,
        path: &R::Path,
        body: &R::Body,
    ) -> Result<Answer<R::Reply>, Failure> {
        let Request { method, target } = Request::new::<R>(path, &Nothing {}, body);
        self.rest_as(method, &target)
    }

    /// Calls a route of the jobs API that has no body.
    pub(crate) fn rest_fetch<R: JobsRoute<Body = Nothing>>(
        &mut self,
        path: &R::Path,
        query: &R::Query,
    ) -> Result<Answer<R::Reply>, Failure> {
        self.rest_send::<R>(path, query, &Nothing {})
    }

    fn exchange_rest(&mut self, method: Method, path: &str) -> Result<Value, Failure> {
        if let Some((operator, tenant)) = &self.tenant {
            return operator.call(method, &format!("/tenants/{}{path}", encode(tenant)));
        }

        control::stop_dry_run(&self.endpoint, &method, path)?;
        self.exchange_rest_with_key(&method, path)
    }

    /// Sends a request of the jobs API with the access key, even in a dry run. The caller must know that the request
    /// changes nothing.
    pub(crate) fn read_with_key<T: DeserializeOwned>(
        &mut self,
        request: Request,
    ) -> Result<Answer<T>, Failure> {
        let Request { method, target } = request;
        Answer::read(self.exchange_rest_with_key(&method, &target)?)
    }

    fn exchange_rest_with_key(&mut self, method: &Method, path: &str) -> Result<Value, Failure> {
        let (name, input) = method.parts();
        let body = if input.is_null() {
            String::new()
        } else {
            input.to_string()
        };
        let name = name.parse().expect("it is the name of a method");

        let answer = self
            .runtime
            .block_on(self.client.rest_response(name, path, body.into()));
        let response = answer.map_err(|error| match error {
            CallError::Refused { .. } => self.refused("cannot get a session", &error, &Value::Null),
            CallError::NoAnswer { .. } | CallError::Unreadable(_) => {
                control::unavailable(&self.endpoint, error.to_string())
            }
        })?;

        control::read_response(&self.endpoint, &response)
    }

    /// Returns whether a queue lookup failed because the server does not know the key.
    fn is_key_unknown(
        &mut self,
        failure: &Failure,
        operator: &Operator,
        queue: &str,
    ) -> Result<bool, Failure> {
        let says_so = |failure: &Failure| is_unknown_key(failure.code());
        if says_so(failure) || failure.kind != Kind::Auth || self.access.role().is_some() {
            return Ok(says_so(failure));
        }

        // The server checks the region before the key, and an AWS key often comes with another region, so retry with
        // the server's region.
        let config = operator.fetch::<ShowConfig>(&Nothing {}, &Nothing {})?;
        let region = config
            .settings
            .iter()
            .find(|setting| setting.name == "server.region");
        let region = region.map(|setting| setting.value.as_str());
        let Some(region) = region.filter(|region| *region != self.credentials.region) else {
            return Ok(false);
        };

        region.clone_into(&mut self.credentials.region);
        self.client = client(&self.runtime, &self.endpoint, &self.credentials, &self.access);
        Ok(self.queue_url(queue).is_err_and(|failure| says_so(&failure)))
    }

    /// Switches to the data port if the endpoint is a control port, and returns whether it switched.
    fn find_api(&mut self) -> Result<bool, Failure> {
        let Some(found) = ports::sqs(&self.access, control::REQUEST_TIMEOUT)? else {
            return Ok(false);
        };
        self.endpoint = Arc::new(found);
        self.client = client(&self.runtime, &self.endpoint, &self.credentials, &self.access);
        Ok(true)
    }

    /// Returns the data port and the credentials, for a command with its own client. If the server is down, the
    /// endpoint is left unchanged.
    pub(crate) fn sqs_access(mut self) -> Result<SqsAccess, Failure> {
        let probe = self.client.call(Action::ListQueues, r#"{"MaxResults":1}"#.into());
        let answer = self.runtime.block_on(probe);

        if let Err(error) = &answer
            && role_code(error.code()) == Some(UNUSABLE_TOKEN_FILE)
        {
            return Err(self.refused("cannot get a session", error, &Value::Null));
        }

        if is_no_api(&answer) {
            self.find_api()?;
        }

        Ok(SqsAccess {
            endpoint: self.endpoint,
            credentials: self.credentials,
            token_source: self.access.session_token,
        })
    }

    /// Remembers the account from a queue URL or ARN, for use if the caller turns out to be an operator without a key.
    /// The first suggestion is kept.
    pub(crate) fn suggest_account(&mut self, account: Option<&str>) {
        self.suggested_account = self.suggested_account.take().or(account.map(str::to_owned));
    }

    /// Returns the admin API client and the account (as the user typed it), if an operator acts for an account.
    pub(crate) fn acting_operator(&self) -> Option<(&Operator, &str)> {
        let (operator, tenant) = self.tenant.as_ref()?;
        Some((operator, tenant))
    }

    /// Returns whether the caller has an access key but no operator token, and so should avoid the admin API.
    pub(crate) const fn has_only_key(&self) -> bool {
        self.access.has_key && self.access.admin_token.is_none() && self.tenant.is_none()
    }

    /// Returns the account that an operator acts for, encoded as a path segment.
    pub(crate) fn tenant(&self) -> Option<String> {
        self.tenant.as_ref().map(|(_, tenant)| encode(tenant))
    }

    /// Returns the failure for a call that the server would reject with this code and message.
    pub(crate) fn refusal(&mut self, what: &str, code: &str, message: String, input: &Value) -> Failure {
        let status = http::StatusCode::BAD_REQUEST.as_u16();
        let code = code.to_owned();
        self.refused(
            what,
            &CallError::Refused {
                status,
                reason: client::reason_of(None, &code, &message),
                code,
                message,
            },
            input,
        )
    }

    fn refused(&mut self, what: &str, error: &CallError, input: &Value) -> Failure {
        match error {
            CallError::NoAnswer { reason, .. } => {
                let (reason, hint) = advised(reason, probe::NO_ANSWER);
                let what = format!("{} does not answer", self.endpoint);
                Failure::new(Kind::Unavailable, what, reason, hint)
            }

            CallError::Unreadable(_) => Failure::new(
                Kind::Failed,
                what,
                error.to_string(),
                "use the URL of a server that speaks SQS",
            ),

            CallError::Refused {
                code,
                message,
                reason,
                ..
            } => {
                let mut failure = failure_of(what, code, *reason, message, input);
                let call = CallInput::read(input);
                if let (Kind::NotFound, Some(wanted)) = (failure.kind, &call.queue_name) {
                    failure.hint = self.near(wanted, &call);
                } else if failure.kind == Kind::Auth && self.endpoint.aws_region().is_some() {
                    AWS_KEY_HINT.clone_into(&mut failure.hint);
                } else if let Some(hint) = session_hint(&failure, &self.access) {
                    hint.clone_into(&mut failure.hint);
                } else if is_unknown_key(code) && self.access.admin_token.is_some() {
                    KEY_OR_TOKEN_HINT.clone_into(&mut failure.hint);
                } else if client::parameter_of(code, message) == Some("SourceArn")
                    && let Some(hint) = call.queue().and_then(|queue| self.redrive_hint(queue))
                {
                    failure.hint = hint;
                }

                if failure.kind == Kind::Auth && !failure.is_denied() && role_code(code).is_none() {
                    "the server does not accept the key".clone_into(&mut failure.what);
                }
                failure
            }
        }
    }

    /// Returns the hint for a missing queue, which names a topic of that name or a similar queue if there is one.
    fn near(&mut self, wanted: &str, call: &CallInput) -> String {
        // At AWS, topics have an endpoint of their own.
        if self.endpoint.aws_region().is_none() && call.queue_owner.is_none() && self.has_topic(wanted) {
            return format!(
                "{wanted} is a topic: publish with `holdfast topic publish {wanted} BODY`, or list its subscribers: holdfast sub list {wanted}"
            );
        }

        // If the queues cannot be listed, no name is suggested.
        let urls = self.queue_urls("").unwrap_or_default();
        match suggestion(wanted, urls.iter().map(|url| name_of(url))) {
            Some(name) if name == wanted && call.queue_owner.is_some() => {
                format!("your own account has a queue {name}: give only its name")
            }
            Some(name) => format!("did you mean {name}?"),
            None if wanted.parse::<types::QueueName>().is_err() => {
                "list the queues: holdfast queue list".to_owned()
            }
            None => format!(
                "create it with `holdfast queue create {wanted}`, or list the queues: holdfast queue list"
            ),
        }
    }
}

/// Returns the page of the manual that explains the calls below a path of the jobs API.
fn guide_for(path: &str) -> &'static str {
    match path.split('/').nth(1) {
        Some("schedules") => "schedules",
        Some("limits") => "job-limits",
        Some(_) | None => "guides/jobs",
    }
}

/// Finds the only account that has queues, as the default for an operator without a key.
fn sole_account(operator: &Operator, what: &str) -> Result<String, Failure> {
    let hint = "choose an account with --tenant; `holdfast status` shows the account of each queue";
    let refused = |cause: &str, hint: &str| {
        Failure::new(Kind::Usage, what, cause, hint).with_code(NO_ACCOUNT_CHOSEN, None)
    };
    let first_after = |after| {
        let query = QueuesQuery {
            max: Some(1),
            after,
            ..QueuesQuery::default()
        };
        let page = QueuePage::fetch(operator, &query)?;
        outage::require_whole(&page.document, what).map(|()| page)
    };

    let first = first_after(None)?;
    let account = first.queues.first().map(|queue| &queue.stats.account);
    let account = account.ok_or_else(|| {
        refused(
            "no account has queues yet, and no access key selects one",
            &first_queue_hint(operator),
        )
    })?;

    // Look for a second account by starting the list after this account's last possible queue name.
    let rest = first_after(Some(format!("{account}/{}", "z".repeat(80))))?;
    if rest.queues.iter().any(|queue| queue.stats.account != *account) {
        return Err(refused(
            "several accounts have queues, and no access key selects one",
            hint,
        ));
    }

    Ok(account.clone())
}

/// Returns the hint for a server without queues, which names the accounts if there are any.
fn first_queue_hint(operator: &Operator) -> String {
    let accounts = operator.fetch::<ListTenants>(&Nothing {}, &TenantsQuery::default());
    let accounts = accounts.map(|list| list.reply.tenants).unwrap_or_default();
    let named = accounts.iter().take(NAMED_ACCOUNTS_MAX);
    let names: Vec<_> = named.map(|account| account.name.clone()).collect();

    match names.as_slice() {
        [] => FIRST_ACCOUNT_HINT.to_owned(),
        [name] => format!("add --tenant {name}, which is the only account"),
        _ => format!(
            "add --tenant NAME; the accounts are {}",
            name_list(&names, accounts.len() as u64)
        ),
    }
}

/// Encodes an action and its input as a form body for the AWS Query protocol.
pub(crate) fn form(action: &str, input: &Value) -> String {
    let mut form = format!("Action={action}");
    for (name, value) in parameters(input) {
        form.extend(["&", name, "=", &encode(value)]);
    }
    form
}

/// Makes the queue URLs in an admin API response reachable. The URLs contain the server's bind address; if that is
/// unspecified, such as 0.0.0.0, it is replaced by the address that the caller uses.
fn with_reachable_urls(mut output: Value, named: &Endpoint, control: &Endpoint) -> Value {
    let rewrite = |url: &mut Value| {
        let bound = origin(url.as_str()?)?;
        let text = url.as_str()?;
        bound
            .address
            .0
            .parse::<IpAddr>()
            .ok()
            .filter(IpAddr::is_unspecified)?;

        let mut base = origin(&named.to_string())?.to_string();
        if named == control {
            let host = base
                .strip_suffix(&format!(":{}", named.address.1))
                .unwrap_or(&base);
            base = format!("{host}:{}", bound.address.1);
        }
        *url = text.replacen(&bound.to_string(), &base, 1).into();
        Some(())
    };

    for (name, value) in output.as_object_mut().into_iter().flatten() {
        if name == "QueueUrl" {
            rewrite(value);
        } else if name.eq_ignore_ascii_case("QueueUrls") {
            for url in value.as_array_mut().into_iter().flatten() {
                rewrite(url);
            }
        }
    }
    output
}

/// Creates a client inside `runtime`, so that the client uses that runtime's timers.
fn client(runtime: &Runtime, endpoint: &Arc<Endpoint>, credentials: &Credentials, access: &Access) -> Client {
    let _in_runtime = runtime.enter();
    Client::new(Arc::clone(endpoint), credentials.clone()).with_token_source(access.session_token.clone())
}

/// Returns whether a server on this machine is not yet listening or not yet ready. In both cases the call was not
/// executed.
fn may_be_starting(endpoint: &Endpoint, result: &Result<bytes::Bytes, CallError>) -> bool {
    let is_early = match result {
        Err(CallError::NoAnswer { is_port_closed, .. }) => *is_port_closed,
        Err(CallError::Refused { reason, .. }) => *reason == Some(Reason::Starting),
        Err(CallError::Unreadable(_)) | Ok(_) => false,
    };
    let host = &endpoint.address.0;
    is_early && (host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback()))
}

/// Returns whether the response looks like it came from a control port instead of the data port.
fn is_no_api(result: &Result<bytes::Bytes, CallError>) -> bool {
    matches!(result, Err(CallError::Refused { status: 404 | 405, code, .. }) if role_code(code).unwrap_or(code).starts_with("HTTP "))
}

/// Returns whether an error code means that the server does not know the access key. That is expected if the caller is
/// an operator who has only a token.
fn is_unknown_key(code: &str) -> bool {
    ["UnrecognizedClient", "InvalidClientTokenId"].contains(&client::bare_code(code))
}

/// Describes the action that a dry run would have sent.
fn would_send(action: Action, input: &Value) -> (String, Value) {
    let name = action.name();
    let call = CallInput::read(input);
    let queue = call.queue().map(last_name);
    let to = queue.map_or_else(String::new, |queue| format!(" to {queue}"));
    let change = json!({ "action": name, "queue": queue, "input": input });
    (format!("send: {name}{to}"), change)
}

/// Returns the account in a queue URL, which ends in `ACCOUNT/NAME`.
pub(crate) fn account_of(url: &str) -> &str {
    url.rsplit('/').nth(1).unwrap_or_default()
}

/// Returns the queue name at the end of a queue URL.
pub(crate) fn name_of(url: &str) -> &str {
    url.rsplit('/').next().unwrap_or(url)
}

/// Prompts for confirmation of a destructive action. Without a terminal, `--yes` is required. A dry run needs no
/// confirmation.
pub(crate) fn confirm(question: &str, yes: bool) -> Result<(), Failure> {
    control::expect_confirmed_action();
    if yes || dry_run::is_dry_run() {
        return Ok(());
    }

    let refuse = |cause: &str| {
        Err(Failure::new(
            Kind::Precondition,
            "nothing was done",
            cause,
            "pass --yes to confirm",
        ))
    };
    if !io::stdin().is_terminal() {
        return refuse(&format!(
            "{question}; cannot ask for confirmation: standard input is not a terminal"
        ));
    }

    eprint!("{}. Continue? [y/N] ", escape(question));
    let mut answer = String::new();
    let read = io::stderr()
        .flush()
        .and_then(|()| io::stdin().lock().read_line(&mut answer));

    match read {
        Ok(_) if ["y", "yes"].contains(&answer.trim().to_ascii_lowercase().as_str()) => Ok(()),
        Ok(_) | Err(_) => refuse("the answer was not yes"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_is_called_by_the_end_of_its_url() {
        assert_eq!(name_of("http://h:1/000000000000/orders.fifo"), "orders.fifo");
    }
}
