//! Finds the queue that an argument names. An account in a URL or ARN is either used or rejected, never ignored.

use admin_model::accounts::tenants::ShowTenant;
use admin_model::paths::AccountPath;
use admin_model::route::Nothing;
use client::{Action, Endpoint};
use serde_json::json;
use types::TenantId;

use crate::connection::call_input::last_name;
use crate::connection::ports::is_same_address;
use crate::connection::request::Answer;
use crate::connection::session::{Session, account_of};
use crate::connection::sns::CallerIdentity;
use crate::connection::sqs::{QueueUrlOutput, RedrivePolicy};
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::queue_arg::{QueueArg, is_of_aws, origin};

impl Session {
    /// Returns the URL of a queue that is given by name, URL or ARN.
    pub(crate) fn queue_url(&mut self, given: &str) -> Result<String, Failure> {
        let queue = QueueArg::parse(given)?;
        self.suggest_account(queue.account);

        let what = match queue.account {
            Some(account) => format!("cannot look up queue {} of account {account}", queue.name),
            None => format!("cannot look up queue {}", queue.name),
        };
        let output = self.call_as::<QueueUrlOutput>(&what, Action::GetQueueUrl, &queue.look_up())?;
        let url = output.reply.queue_url;

        // No endpoint was configured, so the user probably expected the queue URL to select the server. Reject a URL of
        // another server.
        if self.access.is_default {
            self.check_server(given, &url)?;
        }
        Ok(url)
    }

    /// Returns the name of an existing queue, and rejects another account's queue. Used for calls that can only reach
    /// the caller's own account.
    pub(crate) fn own_queue(&mut self, given: &str) -> Result<String, Failure> {
        let queue = QueueArg::parse(given)?;
        let url = self.queue_url(given)?;
        if queue.account.is_some() {
            match self.queue_url(queue.name) {
                Ok(own) if own == url => {}
                Err(failure) if failure.kind != Kind::NotFound => return Err(failure),
                Ok(_) | Err(_) => return Err(foreign(given, account_of(&url))),
            }
        }
        Ok(queue.name.to_owned())
    }

    /// Rejects a URL or ARN that names another account, before something is created in the caller's account.
    pub(crate) fn check_account(&mut self, given: &str, account: Option<&str>) -> Result<(), Failure> {
        let Some(account) = account else { return Ok(()) };
        self.suggest_account(Some(account));
        let what = format!("cannot check the account of {given}");
        self.locate(&what)?;

        let own = match self.acting_operator() {
            Some((_, tenant)) if tenant.parse::<TenantId>().is_ok() => tenant.to_owned(),
            Some((operator, tenant)) => {
                let named = operator.fetch::<ShowTenant>(&AccountPath::new(tenant), &Nothing {})?;
                named.account.clone()
            }
            None => self.key_account(&what)?,
        };

        if own == account {
            Ok(())
        } else {
            Err(foreign(given, account))
        }
    }

    /// Returns the account of the access key.
    pub(super) fn key_account(&mut self, what: &str) -> Result<String, Failure> {
        let output = self.query(what, "sts", "GetCallerIdentity", &json!({}))?;
        let identity = Answer::<CallerIdentity>::or_default(output).reply;
        Ok(identity.account.unwrap_or_default())
    }

    /// Rejects a queue URL that belongs to another server. `url` is this server's URL for the queue of the same name.
    pub(crate) fn check_server(&self, given: &str, url: &str) -> Result<(), Failure> {
        let Some(named) = origin(given).filter(|named| !is_of_aws(named) && !self.is_at(named, url)) else {
            return Ok(());
        };
        Err(Failure::new(
            Kind::Usage,
            format!("{given} seems to be a queue of another server"),
            format!(
                "the server is {} (from {})",
                self.access.endpoint, self.access.origin
            ),
            format!("add --endpoint {named}, or give only the name for the queue of this server"),
        ))
    }

    /// Returns whether the account has a topic of this name. Returns `false` if the topics cannot be listed.
    pub(super) fn has_topic(&mut self, name: &str) -> bool {
        let mut input = json!({});
        while let Ok(page) = self.exchange_query("cannot list topics", "sns", "ListTopics", &input) {
            let topics = page["Topics"].as_array().into_iter().flatten();
            let mut arns = topics.filter_map(|topic| topic["TopicArn"].as_str());
            if arns.any(|arn| last_name(arn) == name) {
                return true;
            }

            let Some(token) = page["NextToken"].as_str() else {
                break;
            };
            input = json!({ "NextToken": token });
        }
        false
    }

    /// Returns the hint for a redrive that names a source queue instead of its dead-letter queue. Returns `None` if
    /// `queue` has no dead-letter queue.
    pub(super) fn redrive_hint(&mut self, queue: &str) -> Option<String> {
        let url = self.queue_url(queue).ok()?;
        let attributes = self.queue_attributes("", &url, &["RedrivePolicy"]).ok()?;
        let policy = RedrivePolicy::parse(&attributes.redrive_policy?)?;

        let dead = policy.dead_letter_queue();
        Some(format!(
            "name its dead-letter queue: holdfast redrive start {dead}"
        ))
    }

    /// Returns whether `address` is the configured endpoint, or the origin of `url`, a queue URL that this server
    /// returned.
    pub(crate) fn is_at(&self, address: &Endpoint, url: &str) -> bool {
        is_same_address(address, &self.access.endpoint)
            || origin(url).is_some_and(|own| is_same_address(address, &own))
    }
}

fn foreign(given: &str, account: &str) -> Failure {
    Failure::new(
        Kind::Usage,
        format!("{given} is not in your account"),
        format!("it is in account {account}, and this works only in your own"),
        format!(
            "use a key of that account, or the operator token with --tenant {account}; or give only the name"
        ),
    )
}
