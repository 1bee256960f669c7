//! `holdfast cluster`: shows the nodes of a cluster, transfers leadership, changes the membership, and drains a node.

mod drain;
pub(crate) mod majority;
mod routes;
mod status;

use std::process::ExitCode;
use std::time::Duration;

use admin_model::deployment::cluster::{
    AddNode, CreateJoinToken, Invitation, JoinCluster, JoinQuestion, ListNodes, NodeChoice, NodeList,
    RemoveNode, TokenWish, TransferLeadership,
};
use admin_model::route::Nothing;
use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};
use client::Endpoint;

use self::routes::send;
use crate::connection::access::{Access, Target, trimmed};
use crate::connection::control::call;
use crate::connection::operator::{Operator, with_schema};
use crate::connection::request::{Answer, Request};
use crate::connection::session::confirm;
use crate::connection::token::resolve;
use crate::display::output::{complain, counted, print, text_or_json};
use crate::display::time::seconds;
use crate::invocation::dry_run::is_dry_run;
use crate::invocation::failure::{Failure, Kind};

const AFTER_HELP: &str = "\
URL is either port of any node, such as http://10.0.1.11:4101. Only `status` has a default: the server of other commands. Name a
node by its id or by the address it advertises.

Examples:
  holdfast cluster status http://10.0.1.11:4101
  holdfast cluster drain http://10.0.1.12:4101
  holdfast cluster transfer http://10.0.1.11:4101 --to 10.0.1.13:7901
  holdfast cluster remove http://10.0.1.11:4101 --node 10.0.1.13:7901 --dry-run

Exit codes: 0 done, 2 invalid argument, 4 the server is not a cluster node, 5 not possible in the current state (no majority
would be left, no other node reachable) or not confirmed, 6 token not accepted, 7 there is no leader, or the server does not
answer.";

#[derive(Debug, Subcommand)]
enum Verb {
    /// Shows all nodes: the leader, replication lag, disk use and version.
    #[command(after_help = "Examples:\n  holdfast cluster status http://10.0.1.11:4101")]
    Status(Box<StatusOptions>),
    /// Drains this node: it hands over leadership and finishes accepted requests, and serves again after a restart.
    #[command(after_help = "\
Changes nothing, and exits with 5, if the cluster cannot commit without this node. `holdfast check stop` only asks.

Examples:
  holdfast cluster drain http://10.0.1.12:4101 --wait 5m")]
    Drain {
        #[command(flatten)]
        options: NodeOptions,
        /// First waits up to this long until the cluster can commit without this node.
        #[arg(long, value_parser = seconds, value_name = "TIME")]
        wait: Option<u64>,
        /// Drains it even if the remaining nodes cannot commit.
        #[arg(long)]
        force: bool,
    },
    /// Transfers leadership to another node.
    Transfer {
        #[command(flatten)]
        options: NodeOptions,
        /// The new leader [default: the most recently active node].
        #[arg(long)]
        to: Option<String>,
    },
    /// Promotes a node that has joined to a voter.
    #[command(after_help = "Examples:\n  holdfast cluster add http://10.0.1.11:4101 --node 10.0.1.13:7901")]
    Add {
        #[command(flatten)]
        options: NodeOptions,
        /// The node.
        #[arg(long)]
        node: String,
    },
    /// Creates a token for `holdfast cluster join`. Anyone who has it can join as a node.
    Token {
        #[command(flatten)]
        options: NodeOptions,
        /// How long the token is valid, at most 7 days.
        #[arg(long, default_value = "1h", value_parser = seconds)]
        ttl: u64,
    },
    /// Removes a node from the cluster.
    Remove {
        #[command(flatten)]
        options: NodeOptions,
        /// The node.
        #[arg(long)]
        node: String,
        /// Removes it even if the remaining nodes cannot commit.
        #[arg(long)]
        force: bool,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
}

/// The node to send the request to, and the output format.
#[derive(Debug, Args)]
struct NodeOptions {
    /// URL of a node, either port.
    #[arg(value_parser = Endpoint::typed)]
    url: Endpoint,
    /// Prints JSON.
    #[arg(long)]
    json: bool,
}

/// The options of `status`, which changes nothing and may therefore use the default server.
#[derive(Debug, Args)]
struct StatusOptions {
    /// URL of a node, either port [default: as for other commands].
    #[arg(value_parser = Endpoint::typed, conflicts_with_all = ["endpoint", "control_endpoint"])]
    url: Option<Endpoint>,
    /// URL of a node, as an option instead of the argument.
    #[arg(long, value_name = "URL", value_parser = Endpoint::typed)]
    endpoint: Option<Endpoint>,
    /// URL of the node's control port, if ports are mapped.
    #[arg(long, value_name = "URL", value_parser = Endpoint::typed)]
    control_endpoint: Option<Endpoint>,
    /// Prints JSON.
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Parser)]
struct Arguments {
    #[command(subcommand)]
    verb: Verb,
    /// The operator token [default: that of the context].
    #[arg(long, global = true, env = "HOLDFAST_ADMIN_TOKEN", hide_env_values = true)]
    token: Option<String>,
    /// Context whose token is used, and whose server `status` calls by default. The current context's token is only sent to its own machine.
    #[arg(long, global = true, value_name = "NAME")]
    context: Option<String>,
}

/// Returns the definition of the `cluster` command and its subcommands.
pub fn command() -> Command {
    // Set the description after adding the arguments, because `augment_args` would overwrite it.
    Arguments::augment_args(Command::new("cluster"))
        .about("Manages the nodes of a cluster")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs the command and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let arguments = Arguments::from_arg_matches(matches).expect("the matches are those of this command");
    let as_json = arguments.verb.wants_json();
    match perform(&arguments) {
        Ok(text) => print(text),
        Err(failure) => failure.report(as_json),
    }
}

/// Parses a node's URL, rejecting any URL that [`ask_to_join`] would reject.
pub fn check_join_url(url: &str) -> Result<Endpoint, JoinFailure> {
    let usage = |cause: String| {
        let hint = "use the URL of a node's control port, such as http://10.0.1.11:4101";
        Failure::new(Kind::Usage, format!("{url} is not a valid URL"), cause, hint)
    };
    Endpoint::typed(url).map_err(|error| JoinFailure(usage(error)))
}

/// Requests the invitation that a new machine needs to join the cluster. `question` is the encoded join request derived
/// from the join token. Returns `None` if the response is not an invitation.
pub fn ask_to_join(url: &str, question: &str) -> Result<Option<Invitation>, JoinFailure> {
    let endpoint = check_join_url(url)?;
    let body = JoinQuestion {
        question: question.to_owned(),
    };

    let Request { method, target } = Request::new::<JoinCluster>(&Nothing {}, &Nothing {}, &body);
    let document = call(&endpoint, method, &target, None).map_err(JoinFailure)?;
    Ok(serde_json::from_value(document).ok())
}

/// Error from requesting an invitation to join a cluster.
#[derive(Debug)]
pub struct JoinFailure(Failure);

impl JoinFailure {
    /// Prints the error to standard error, and returns the matching exit code.
    pub fn report(&self) -> ExitCode {
        self.0.report(false)
    }
}

impl Arguments {
    /// Returns the URL of the node to call, and the operator token from `--token`, the environment or the context.
    fn node(&self) -> Result<(Endpoint, Option<String>), Failure> {
        let mut target = Target {
            context: self.context.clone(),
            ..Target::default()
        };

        let url = match &self.verb {
            Verb::Status(options) if let Some(url) = &options.url => url,
            Verb::Status(options) => {
                target.endpoint = options.endpoint.clone();
                target.control_endpoint = options.control_endpoint.as_ref().map(ToString::to_string);
                let operator = Operator::find(&target, self.token.clone())?;
                return Ok((operator.control, operator.token));
            }
            Verb::Drain { options, .. }
            | Verb::Transfer { options, .. }
            | Verb::Add { options, .. }
            | Verb::Token { options, .. }
            | Verb::Remove { options, .. } => &options.url,
        };
        target.endpoint = Some(url.clone());

        let token = match trimmed(self.token.clone()) {
            Some(token) => Some(token),
            None => Access::find(&target)?.admin_token,
        };
        Ok((url.clone(), token.as_deref().map(resolve).transpose()?))
    }
}

impl Verb {
    const fn wants_json(&self) -> bool {
        match self {
            Self::Status(options) => options.json,
            Self::Drain { options, .. }
            | Self::Transfer { options, .. }
            | Self::Add { options, .. }
            | Self::Token { options, .. }
            | Self::Remove { options, .. } => options.json,
        }
    }
}

/// Checks the preconditions for a dry run: the token must be accepted, the server must be a cluster node, and the named
/// node must exist. `status` and `drain` skip these checks.
fn rehearse(verb: &Verb, url: &Endpoint, token: Option<&str>) -> Result<(), Failure> {
    let node = match verb {
        // `status` changes nothing, and `drain` also works on a server outside a cluster and through either port, so
        // neither needs the cluster checks.
        Verb::Status(_) | Verb::Drain { .. } => return Ok(()),
        Verb::Token { .. } => None,
        Verb::Transfer { to, .. } => to.as_ref(),
        Verb::Add { node, .. } | Verb::Remove { node, .. } => Some(node),
    };

    let nodes = send::<ListNodes>(url, token, &Nothing {}, &Nothing {})?
        .reply
        .nodes;
    let is_known = |name: &str| nodes.iter().any(|node| node.id == name || node.address == name);
    node.filter(|name| !is_known(name)).map_or(Ok(()), |name| {
        let hint = format!("list the nodes: holdfast cluster status {url}");
        Err(Failure::new(
            Kind::NotFound,
            format!("there is no node {name}"),
            "no node has this id or address",
            hint,
        ))
    })
}

fn perform(arguments: &Arguments) -> Result<String, Failure> {
    let (url, token) = &arguments.node()?;
    let token = token.as_deref();
    let json = arguments.verb.wants_json();
    let nodes = || send::<ListNodes>(url, token, &Nothing {}, &Nothing {});

    let output = |schema, document, text| {
        if json { with_schema(schema, document) } else { text }
    };

    if is_dry_run() {
        rehearse(&arguments.verb, url, token)?;
    }

    match &arguments.verb {
        Verb::Status(_) => {
            let list = nodes()?;
            Ok(text_or_json(json, &list.document, status::table(&list)))
        }
        Verb::Drain { wait, force, .. } => {
            let drain = drain::drain(url, token, Duration::from_secs(wait.unwrap_or(0)), *force)?;
            let left = drain.in_flight_requests;
            let text = format!(
                "{url} is draining: {left} requests in progress; it accepts no others until it is restarted\n"
            );
            Ok(output("cluster.drain", drain.document, text))
        }
        Verb::Transfer { to, .. } => {
            let choice = NodeChoice {
                node: to.clone(),
                force: None,
            };
            let change = send::<TransferLeadership>(url, token, &Nothing {}, &choice)?;
            if json {
                return Ok(with_schema("cluster.transfer", change.document));
            }
            Ok(new_leader(&nodes()?.reply))
        }
        Verb::Token { ttl, .. } => {
            let issued = send::<CreateJoinToken>(url, token, &Nothing {}, &TokenWish { ttl_seconds: *ttl })?;
            let text = format!("{}\n", issued.token);
            Ok(text_or_json(json, &issued.document, text))
        }
        Verb::Add { node, .. } => {
            let choice = NodeChoice {
                node: Some(node.clone()),
                force: None,
            };
            let change = send::<AddNode>(url, token, &Nothing {}, &choice)?;
            let text = format!("{node} is now a voter\n");
            Ok(output("cluster.add", change.document, text))
        }
        Verb::Remove { node, force, yes, .. } => {
            if !yes {
                confirm_removal(node, nodes()?.nodes.len())?;
            }
            let choice = NodeChoice {
                node: Some(node.clone()),
                force: Some(*force),
            };
            let change = send::<RemoveNode>(url, token, &Nothing {}, &choice)?;
            warn_of_few_voters(nodes());
            let text = format!("removed {node} from the cluster\n");
            Ok(output("cluster.remove", change.document, text))
        }
    }
}

fn new_leader(list: &NodeList) -> String {
    match status::leader(list) {
        Some(node) => format!("{} at {} is now the leader\n", node.id, node.address),
        None => "another node is now the leader\n".to_owned(),
    }
}

/// Warns if two voters are left after a removal. An error is ignored, because the removal has succeeded.
fn warn_of_few_voters(list: Result<Answer<NodeList>, Failure>) {
    if list.is_ok_and(|list| majority::voters(&list).count() == 2) {
        complain("warning: with two voters, the cluster stops if either fails; add a third node");
    }
}

fn confirm_removal(node: &str, node_count: usize) -> Result<(), Failure> {
    let left = counted(node_count.saturating_sub(1), "node");
    let question = format!("This will remove node {node} from the cluster, which leaves {left}");
    confirm(&question, false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_verb_and_option_has_a_help_text() {
        crate::invocation::help::check(&command());
    }

    #[test]
    fn the_url_of_a_change_is_never_guessed() {
        for verb in ["drain", "transfer", "token"] {
            assert!(
                command().try_get_matches_from(["cluster", verb]).is_err(),
                "{verb}"
            );
        }
    }
}
