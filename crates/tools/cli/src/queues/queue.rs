//! `holdfast queue`: creates, shows, changes, purges and deletes queues.

use std::process::ExitCode;
use std::time::Duration;

use admin_model::open_enum::OpenEnum;
use admin_model::paths::QueuePath;
use admin_model::queues::setup::{DeadLetterTarget, SetupGoal, plan};
use admin_model::queues::{Deletion, Delivery, PauseQueue, QueueState, ResumeQueue, protection};
use admin_model::route::Nothing;
use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};
use client::Action;
use rest_model::queue_control::QueuePause;
use rest_model::routes::{self, PauseJobs, ResumeJobs};
use serde_json::{Map, Value, json};

use crate::connection::json_attribute;
use crate::connection::operator::{Operator, with_schema};
use crate::connection::request::{Answer, ClientRoute, JobsRoute};
use crate::connection::session::{Session, SessionOptions, account_of, confirm, name_of};
use crate::connection::sqs::{AttributesOutput, QueueAttributes};
use crate::display::output::{complain, counted, or_dash, print, text_or_json};
use crate::display::time::{exact, seconds};
use crate::invocation::dry_run::is_dry_run;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::queue_arg::{QueueArg, queue_name};
use crate::queues::list::{health, list};
use crate::queues::max_wait::{self, MaxWait};
use crate::queues::schedules::QueueSchedules;
use crate::queues::subscribers::WEBHOOK_QUEUE_PREFIX;
use crate::queues::{blocked_groups, deletion, description, outlook, setup};

const AFTER_HELP: &str = "\
Examples:
  holdfast queue create orders --visibility 2m --dlq orders-dlq --max-receives 5
  holdfast queue list --json
  holdfast queue purge orders --dry-run
  holdfast queue set orders --protect

Exit codes: 0 done, 1 failed, 2 invalid argument, 4 no such queue, 5 not possible in the current state or not confirmed,
6 key not accepted, 7 the server is unavailable or throttling.";

#[derive(Debug, Subcommand)]
enum Verb {
    /// Lists queues with their message counts.
    #[command(after_help = "Examples:\n  holdfast queue list\n  holdfast queue list orders --json")]
    List {
        /// Only queues whose names start with this.
        prefix: Option<String>,
    },
    /// Creates a queue. Succeeds if it already exists with the same settings.
    #[command(after_help = "\
Examples:
  holdfast queue create orders --visibility 2m --dlq orders-dlq --max-receives 5
  holdfast queue create payments --fifo")]
    Create {
        /// Name of the queue; a FIFO queue's name ends with .fifo.
        name: String,
        /// Creates a FIFO queue, and adds .fifo to the name if it is missing.
        #[arg(long)]
        fifo: bool,
        #[command(flatten)]
        settings: Settings,
    },
    /// Shows a queue's URL, ARN, message counts, settings and access policy.
    #[command(after_help = "Examples:\n  holdfast queue show orders")]
    Show {
        /// Queue name, URL or ARN.
        name: String,
    },
    /// Changes a queue's settings.
    #[command(after_help = "\
Examples:
  holdfast queue set orders --retention 14d --wait 20s
  holdfast queue set orders --max-wait 5m
  holdfast queue set orders --protect")]
    Set {
        /// Queue name, URL or ARN.
        name: String,
        #[command(flatten)]
        settings: Settings,
        /// Protects the queue from purge and delete, with a Deny statement in its access policy.
        #[arg(long)]
        protect: bool,
        /// Removes the protection.
        #[arg(long, conflicts_with = "protect")]
        unprotect: bool,
        /// Skips the confirmation when a shorter retention deletes messages.
        #[arg(long)]
        yes: bool,
    },
    /// Adds tags to a queue.
    Tag {
        /// Queue name, URL or ARN.
        name: String,
        /// Tags, each as KEY=VALUE.
        #[arg(required = true, value_parser = pair)]
        tags: Vec<(String, String)>,
    },
    /// Pauses delivery; producers can still send. Needs an access key without scopes, or the operator token.
    Pause {
        /// Queue name, URL or ARN.
        name: String,
    },
    /// Resumes delivery. Needs an access key without scopes, or the operator token.
    Resume {
        /// Queue name, URL or ARN.
        name: String,
    },
    /// Deletes all messages in a queue.
    #[command(
        after_help = "Examples:\n  holdfast queue purge orders --dry-run\n  holdfast queue purge orders"
    )]
    Purge {
        /// Queue name, URL or ARN.
        name: String,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
        /// Shows what would change, and changes nothing.
        #[arg(long)]
        dry_run: bool,
    },
    /// Deletes a queue and its messages.
    #[command(
        after_help = "Examples:\n  holdfast queue delete orders --dry-run\n  holdfast queue delete orders"
    )]
    Delete {
        /// Queue name, URL or ARN.
        name: String,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
        /// Shows what would change, and changes nothing.
        #[arg(long)]
        dry_run: bool,
    },
}

/// Name of the attribute that sets how long messages are kept.
const RETENTION: &str = "MessageRetentionPeriod";
const POLICY: &str = "Policy";

/// Settings of a queue. An omitted setting keeps its current value, or the SQS default for a new queue.
#[derive(Debug, Args)]
struct Settings {
    /// Visibility timeout, up to 12h.
    #[arg(long, value_parser = seconds, value_name = "TIME")]
    visibility: Option<u64>,
    /// Delivery delay for new messages, up to 15m.
    #[arg(long, value_parser = seconds, value_name = "TIME")]
    delay: Option<u64>,
    /// Default long-poll wait time, up to 20s.
    #[arg(long, value_parser = seconds, value_name = "TIME")]
    wait: Option<u64>,
    /// Message retention period, 60s to 14d.
    #[arg(long, value_parser = seconds, value_name = "TIME")]
    retention: Option<u64>,
    /// Acceptable wait of a due message, 10s to 14d, or `none`. A longer wait is a warning; slow progress below it is not.
    #[arg(long, value_parser = MaxWait::parse, value_name = "TIME")]
    max_wait: Option<MaxWait>,
    /// Dead-letter queue for messages that exceed --max-receives; created if missing, as a FIFO queue if the queue is one.
    #[arg(long, requires = "max_receives", value_name = "QUEUE")]
    dlq: Option<String>,
    /// Maximum receives before a message moves to the dead-letter queue, up to 1000.
    #[arg(long, requires = "dlq", value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000))]
    max_receives: Option<u32>,
    /// Any SQS attribute by name.
    #[arg(long = "attribute", value_parser = pair, value_name = "NAME=VALUE")]
    attributes: Vec<(String, String)>,
}

#[derive(Debug, Parser)]
struct Arguments {
    #[command(subcommand)]
    verb: Verb,
    #[command(flatten)]
    common: SessionOptions,
}

/// Returns the definition of the `queue` command and its subcommands.
pub fn command() -> Command {
    Arguments::augment_args(Command::new("queue"))
        .about("Manages queues")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs the command and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let arguments = Arguments::from_arg_matches(matches).expect("the matches are those of this command");
    let as_json = arguments.common.json;
    match Session::open(&arguments.common).and_then(|session| perform(session, arguments.verb, as_json)) {
        Ok(text) => print(text),
        Err(failure) => failure.report(as_json),
    }
}

/// Pauses or resumes a queue, with the route `R` of the admin API or the route `K` of the jobs API.
fn deliver<R, K>(session: &mut Session, given: &str, verb: &str, as_json: bool) -> Result<String, Failure>
where
    R: ClientRoute<Path = QueuePath, Query = Nothing, Body = Nothing, Reply = Delivery>,
    K: JobsRoute<Path = routes::QueuePath, Query = Nothing, Body = Nothing, Reply = QueuePause<'static>>,
{
    let QueueArg { name, account } = QueueArg::parse(given)?;

    // Only an operator may pause or resume the queue of a webhook.
    let document = if session.has_only_key() && !name.starts_with(WEBHOOK_QUEUE_PREFIX) {
        let path = routes::QueuePath::new(session.own_queue(given)?);
        let is_paused = session.rest_fetch::<K>(&path, &Nothing {})?.paused;
        json!(Delivery {
            name: name.to_owned(),
            state: OpenEnum::Known(if is_paused {
                QueueState::Paused
            } else {
                QueueState::Ok
            }),
        })
    } else {
        let account = match session.acting_operator() {
            Some((_, tenant)) if account.is_none() && !is_dry_run() => tenant.to_owned(),
            Some(_) | None => account_of(&session.queue_url(given)?).to_owned(),
        };
        let operator = Operator::find(&session.target, None)?;
        operator.trigger::<R>(&QueuePath::new(account, name))?.document
    };

    Ok(if as_json {
        with_schema(&format!("queue.{verb}"), document)
    } else {
        format!(
            "{name} is {}\n",
            if verb == "pause" { "paused" } else { "resumed" }
        )
    })
}

/// Parses a `KEY=VALUE` argument.
pub(crate) fn pair(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("must be KEY=VALUE")?;
    if key.is_empty() {
        return Err("the key is empty".to_owned());
    }
    Ok((key.to_owned(), value.to_owned()))
}

fn perform(mut session: Session, verb: Verb, as_json: bool) -> Result<String, Failure> {
    match verb {
        Verb::List { prefix } => list(&mut session, prefix.as_deref().unwrap_or_default(), as_json),
        Verb::Create {
            mut name,
            fifo,
            settings,
        } => {
            if fifo && !queue_name(&name).ends_with(".fifo") {
                name += ".fifo";
            }
            create(&mut session, &name, &settings, as_json)
        }
        Verb::Show { name } => show(&mut session, &name, as_json),
        Verb::Pause { name } => deliver::<PauseQueue, PauseJobs>(&mut session, &name, "pause", as_json),
        Verb::Resume { name } => deliver::<ResumeQueue, ResumeJobs>(&mut session, &name, "resume", as_json),
        Verb::Set {
            name,
            settings,
            protect,
            unprotect,
            yes,
        } => {
            let protect = (protect || unprotect).then_some(protect);
            set(&mut session, &name, &settings, protect, yes, as_json)
        }
        Verb::Tag { name, tags } => {
            let tags: Map<String, Value> = tags.into_iter().map(|(key, value)| (key, value.into())).collect();
            let input = json!({ "QueueUrl": session.queue_url(&name)?, "Tags": tags });
            let name = queue_name(&name);
            session.call(&format!("cannot tag queue {name}"), Action::TagQueue, &input)?;
            let document = json!({ "schema": "holdfast.queue.tag/v1", "name": name, "tags": tags });
            Ok(text_or_json(
                as_json,
                &document,
                format!("set {} on {name}\n", counted(tags.len(), "tag")),
            ))
        }
        Verb::Purge { name, yes, dry_run } => {
            let end = DestructiveAction {
                action: Action::PurgeQueue,
                verb: "purge",
                meant: |queue, messages| format!("{messages} of {queue}"),
            };
            end.take(&mut session, &name, yes, dry_run, as_json)
        }
        Verb::Delete { name, yes, dry_run } => {
            let end = DestructiveAction {
                action: Action::DeleteQueue,
                verb: "delete",
                meant: |queue, messages| format!("{queue} with {messages}"),
            };
            end.take(&mut session, &name, yes, dry_run, as_json)
        }
    }
}

fn create(session: &mut Session, given: &str, settings: &Settings, as_json: bool) -> Result<String, Failure> {
    let QueueArg { name, account } = QueueArg::parse(given)?;
    session.check_account(given, account)?;
    let dead_letters = settings.dead_letter_target(session, name)?;

    // A key may be allowed to create a queue, but not to look it up. Any other error recurs with the next call.
    let existed = setup::exists(session, setup::own(name)).ok();
    let goal = if existed == Some(true) {
        SetupGoal::CreateAgain
    } else {
        SetupGoal::Create
    };

    if goal == SetupGoal::CreateAgain
        && let Some(wait) = settings.max_wait
    {
        wait.require_same(session, name)?;
    }

    let calls = plan(goal, name, settings.plain(), dead_letters.as_ref());
    let result = setup::carry_out(session, name, "", calls)?;
    if goal == SetupGoal::CreateAgain && !as_json {
        complain(format!("note: queue {name} already exists"));
    }

    let url = result.url.clone();
    if goal == SetupGoal::Create
        && let Some(wait) = settings.max_wait
    {
        wait.store(session, &url)?;
    }

    let created = existed.map(|existed| !existed);
    let document =
        json!({ "schema": "holdfast.queue.create/v1", "name": name, "url": url, "created": created });
    Ok(result.render(as_json, document, format!("{url}\n")))
}

fn set(
    session: &mut Session,
    given: &str,
    settings: &Settings,
    protect: Option<bool>,
    yes: bool,
    as_json: bool,
) -> Result<String, Failure> {
    let name = queue_name(given);
    let mut attributes = settings.plain();

    let mut ends_protection = false;
    if let Some(protect) = protect {
        let (_, stored) = attributes_of(session, given)?;
        ends_protection = !protect && stored.policy.as_deref().is_some_and(protection::is_set);

        let policy = attributes.get(POLICY).and_then(Value::as_str);
        let policy = policy.or(stored.policy.as_deref()).unwrap_or_default();
        let policy = protection::set(policy, protect).map_err(|error| {
            let cause = json_attribute::fault(policy).unwrap_or_else(|| error.to_string());
            let what = format!("cannot read the policy of queue {name}");
            Failure::new(Kind::Usage, what, cause, "a policy is a JSON object")
        })?;
        attributes.insert(POLICY.to_owned(), policy.into());
    }

    if attributes.is_empty() && settings.dlq.is_none() && settings.max_wait.is_none() {
        let what = format!("nothing to change for queue {name}");
        let hint = "add a setting, such as --visibility 2m: holdfast queue set --help";
        return Err(Failure::new(Kind::Usage, what, "no setting was given", hint));
    }

    let url = session.queue_url(given)?;
    if let Some(retention) = attributes.get(RETENTION).and_then(Value::as_str) {
        confirm_retention(session, given, retention, yes)?;
    }

    let dead_letters = settings.dead_letter_target(session, name)?;

    let what = format!("cannot change queue {name}");
    if ends_protection {
        let input = json!({ "QueueUrl": url, "Label": protection::SID });
        session.call(&what, Action::RemovePermission, &input)?;
    }

    let calls = plan(SetupGoal::Change, name, attributes.clone(), dead_letters.as_ref());
    let result = setup::carry_out(session, name, &url, calls)?;
    if let Some(policy) = &result.redrive_policy {
        attributes.insert("RedrivePolicy".to_owned(), policy.clone());
    }
    if let Some(wait) = settings.max_wait {
        wait.store(session, &url)?;
    }

    if protect == Some(true) && !is_dry_run() {
        check_protection(session, &url)?;
    }

    let mut document = json!({ "schema": "holdfast.queue.set/v1", "name": name, "attributes": attributes });
    if let Some(wait) = settings.max_wait {
        document["max_wait_seconds"] = json!(wait.as_seconds());
    }

    let count = attributes.len() + usize::from(settings.max_wait.is_some());
    let text = format!("changed {} of {name}\n", counted(count, "setting"));
    Ok(result.render(as_json, document, text))
}

/// Fails if the server would still allow the protected queue to be deleted.
fn check_protection(session: &mut Session, url: &str) -> Result<(), Failure> {
    // Retry for a second, because behind a load balancer the responding node may not have applied the policy yet.
    for _ in 0..10 {
        if session
            .rehearse("", Action::DeleteQueue, &json!({ "QueueUrl": url }))
            .is_err()
        {
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(100));
    }

    Err(Failure::new(
        Kind::Precondition,
        format!("queue {} can still be deleted", name_of(url)),
        "the server stored the policy, but ignores it: another statement is malformed",
        "correct the policy that `holdfast queue show QUEUE` prints",
    ))
}

/// Prompts for confirmation if the new retention period is shorter and the queue has messages.
fn confirm_retention(session: &mut Session, given: &str, retention: &str, yes: bool) -> Result<(), Failure> {
    let (url, attributes) = attributes_of(session, given)?;
    let name = name_of(&url);
    let messages = attributes.messages();

    let is_shorter = retention
        .parse::<u64>()
        .is_ok_and(|new| new < attributes.message_retention_period.unwrap_or(0));
    if !is_shorter || messages == 0 {
        return Ok(());
    }

    session.check_server(given, &url)?;
    let has = counted(messages, "message");
    let retention = exact(retention.parse().unwrap_or_default());
    let question =
        format!("This will delete messages of {name} that are older than {retention} (it has {has})");
    confirm(&question, yes)
}

impl Settings {
    /// Returns the queue attributes from the options, except for the redrive policy of `--dlq`, which needs another
    /// queue's ARN.
    fn plain(&self) -> Map<String, Value> {
        let times = [
            ("VisibilityTimeout", self.visibility),
            ("DelaySeconds", self.delay),
            ("ReceiveMessageWaitTimeSeconds", self.wait),
            (RETENTION, self.retention),
        ];
        let given = times
            .into_iter()
            .filter_map(|(name, time)| Some((name.to_owned(), time?.to_string().into())));
        let named = self.attributes.iter();
        let named = named.map(|(name, value)| (name.clone(), value.as_str().into()));
        given.chain(named).collect()
    }

    /// Returns the dead-letter queue that `--dlq` names for the queue called `name`.
    fn dead_letter_target(
        &self,
        session: &mut Session,
        name: &str,
    ) -> Result<Option<DeadLetterTarget>, Failure> {
        let (Some(given), Some(max_receives)) = (&self.dlq, self.max_receives) else {
            return Ok(None);
        };
        setup::dead_letter_target(session, name, given, max_receives).map(Some)
    }
}

/// Returns how many messages a queue holds, including those that wait behind a replay.
pub(crate) fn messages_in(session: &mut Session, name: &str) -> Result<u64, Failure> {
    let (url, attributes) = attributes_of(session, name)?;
    Ok(attributes.messages() + session.withheld_messages(&url)?)
}

/// Returns the URL of a queue, and all its attributes.
pub(crate) fn attributes_of(
    session: &mut Session,
    name: &str,
) -> Result<(String, Answer<QueueAttributes>), Failure> {
    let url = session.queue_url(name)?;
    let input = json!({ "QueueUrl": url, "AttributeNames": ["All"] });
    let output = session.call_as::<AttributesOutput<Map<String, Value>>>(
        &format!("cannot read the attributes of queue {}", queue_name(name)),
        Action::GetQueueAttributes,
        &input,
    )?;
    Ok((url, Answer::read(output.reply.attributes.into())?))
}

fn show(session: &mut Session, name: &str, as_json: bool) -> Result<String, Failure> {
    let (url, attributes) = attributes_of(session, name)?;
    let name = queue_name(name);
    let mut document = json!({ "schema": "holdfast.queue.show/v1", "name": name, "url": url, "attributes": attributes.document });

    let mut state = String::new();
    if attributes.policy.as_deref().is_some_and(protection::is_set) {
        state += "protected from purge and delete\n";
    }

    let withheld = session.withheld_messages(&url)?;
    if withheld > 0 {
        document["withheld"] = withheld.into();
        state += &format!("waiting behind a replay: {}\n", counted(withheld, "message"));
    }

    if let Some(wait) = max_wait::fetch(session, &url) {
        document["max_wait_seconds"] = wait.into();
        state += &format!("acceptable wait: {}\n", exact(wait.into()));
    }

    // Add the health fields, which SQS has no attributes for, if the admin API is accessible.
    let path = QueuePath::new(account_of(&url), name);
    let operator = Operator::find(&session.target, None);
    let details = operator.and_then(|operator| blocked_groups::fetch_details(&operator, &path));
    if let Ok(details) = &details {
        for (field, value) in health(&details.document) {
            document[field] = value;
        }
        let queue = &details.queue;
        state += &format!(
            "state {}, oldest message {}, oldest due {}\noutlook: {}\n",
            queue.stats.state,
            outlook::seconds(queue.stats.oldest_age_seconds),
            outlook::seconds(queue.oldest_due_age_seconds),
            outlook::outlook(queue)
        );
        if let Some(count) = queue.dead_letters {
            state += &format!("dead letters of this queue: {count}\n");
        }
        state += &description::workers(&details.reply);
        state += &blocked_groups::describe(&details.reply);
    }

    let stats = details.as_ref().ok().map(|details| &details.queue.stats);
    let arn = or_dash(attributes.queue_arn.as_ref());
    Ok(text_or_json(
        as_json,
        &document,
        format!(
            "{url}\n{arn}\n{state}\n{}",
            description::settings(&attributes, stats)
        ),
    ))
}

/// An action that destroys messages: a purge, or the deletion of the queue.
struct DestructiveAction {
    action: Action,
    verb: &'static str,
    /// Function that describes the data to be deleted, given the queue's name and the formatted message count.
    meant: fn(&str, &str) -> String,
}

impl DestructiveAction {
    fn take(
        self,
        session: &mut Session,
        name: &str,
        yes: bool,
        dry_run: bool,
        as_json: bool,
    ) -> Result<String, Failure> {
        let Self { action, verb, meant } = self;
        let (url, attributes) = attributes_of(session, name)?;
        session.check_server(name, &url)?;

        let what = format!("cannot {verb} queue {}", queue_name(name));
        if !yes && attributes.policy.as_deref().is_some_and(protection::is_set) {
            // Report the protection instead of asking for a confirmation that cannot succeed. A confirmed call is
            // sent, so that the server records the rejection in the audit log.
            session.rehearse(&what, action, &json!({ "QueueUrl": url }))?;
        }

        let mut schedules = QueueSchedules::default();
        let mut found = Deletion::default();
        if action == Action::DeleteQueue {
            let arn = attributes.queue_arn.as_deref().unwrap_or_default();
            schedules = QueueSchedules::fetch(session, name);
            found = deletion::fetch(session, &url, arn);
        }
        let consequences = deletion::clauses(&found);

        let name = queue_name(name);
        let messages = attributes.messages() + session.withheld_messages(&url)?;
        let meant = meant(name, &counted(messages, "message")) + &schedules.clause();
        let question = format!(
            "This will delete {meant} in account {}{consequences}",
            account_of(&url)
        );

        let schema = format!("holdfast.queue.{verb}/v1");
        if dry_run {
            let document = json!({ "schema": schema, "name": name, "messages": messages, "done": false });
            session.rehearse(&what, action, &json!({ "QueueUrl": url }))?;
            return Ok(text_or_json(
                as_json,
                &deletion::add_to(&found, schedules.add_to(document)),
                format!("{question}; nothing was done\n"),
            ));
        }

        confirm(&question, yes)?;
        session.call(&what, action, &json!({ "QueueUrl": url }))?;

        let document =
            json!({ "schema": schema, "name": name, "messages": messages, "done": true, "url": url });
        Ok(text_or_json(
            as_json,
            &deletion::add_to(&found, schedules.add_to(document)),
            format!("deleted {meant}{consequences}\n"),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_verb_and_option_has_a_help_text() {
        crate::invocation::help::check(&command());
    }

    #[test]
    fn pairs_have_a_key() {
        assert_eq!(pair("a=b=c"), Ok(("a".to_owned(), "b=c".to_owned())));
        assert!(pair("=b").is_err() && pair("a").is_err());
    }
}
