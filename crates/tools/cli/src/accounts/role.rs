//! `holdfast role`: manages roles, which let a workload exchange a web identity token for temporary credentials.

use std::process::ExitCode;

use admin_model::accounts::roles::{
    CreateRole, DeleteRole, Issuer, ListIssuers, ListRoles, NewRole, RolePath, RoleRequest, WorkloadRole,
};
use admin_model::paths::AccountPath;
use admin_model::route::Nothing;
use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};

use crate::accounts::new_key::host_query;
use crate::accounts::tenant::scopes;
use crate::connection::operator::{Operator, OperatorOptions, with_schema};
use crate::connection::session::confirm;
use crate::display::output::or_dash;
use crate::display::table::Table;
use crate::display::terminal::escape_lines;
use crate::display::time::{age, exact, seconds};
use crate::invocation::failure::Failure;

const AFTER_HELP: &str = "\
A workload assumes a role with a token of an issuer in auth.issuers, such as Kubernetes, and needs no access key.
See `holdfast docs identity`.

Examples:
  holdfast role issuers
  holdfast role create worker --tenant shop --issuer k8s --subject 'system:serviceaccount:shop:*' --scope recv:orders

Exit codes: 0 done, 2 invalid argument, 4 no such account or role, 5 not possible in the current state or not confirmed,
6 token not accepted, 7 the server is unavailable or throttling.";

#[derive(Debug, Subcommand)]
enum Verb {
    /// Creates a role, and prints the variables that a workload needs.
    Create {
        /// Name of the role.
        name: String,
        /// Account that the role belongs to.
        #[arg(long)]
        tenant: String,
        /// Issuer whose tokens are accepted: its name in auth.issuers.
        #[arg(long, value_name = "NAME")]
        issuer: String,
        /// Subject (sub) of the accepted tokens, in which * and ? are wildcards; can be repeated.
        #[arg(long = "subject", required = true, value_name = "PATTERN")]
        subjects: Vec<String>,
        /// Permissions: admin (everything), send:NAME, recv:NAME; NAME is a queue or topic, and may end in * [default: admin].
        #[arg(long = "scope", value_delimiter = ',', value_name = "SCOPE")]
        scopes: Vec<String>,
        /// Longest session that a workload can ask for, from 15m to 12h [default: 12h].
        #[arg(long, value_parser = seconds, value_name = "TIME")]
        max_session: Option<u64>,
    },
    /// Lists the roles of an account.
    List {
        /// The account.
        #[arg(long)]
        tenant: String,
    },
    /// Deletes a role; its sessions end immediately.
    Delete {
        /// Name of the role.
        name: String,
        /// Account that the role belongs to.
        #[arg(long)]
        tenant: String,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Lists the issuers of the node that answers, and whether it can fetch their keys.
    Issuers,
}

#[derive(Debug, Parser)]
struct Arguments {
    #[command(subcommand)]
    verb: Verb,
    #[command(flatten)]
    access: OperatorOptions,
}

/// Returns the command `role` with its verbs.
pub fn command() -> Command {
    Arguments::augment_args(Command::new("role"))
        .about("Manages roles, which workloads use instead of access keys")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs `holdfast role`, and returns the exit code.
pub fn run(matches: &ArgMatches) -> ExitCode {
    let Arguments { verb, access } =
        Arguments::from_arg_matches(matches).expect("the matches are those of this command");
    access.run(|api| carry_out(api, verb, access.json))
}

fn carry_out(api: &Operator, verb: Verb, as_json: bool) -> Result<String, Failure> {
    let (schema, shown, document) = match verb {
        Verb::Create {
            name,
            tenant,
            issuer,
            subjects,
            scopes,
            max_session,
        } => {
            let request = RoleRequest {
                name,
                issuer: issuer.into(),
                subjects: subjects.into_iter().map(Box::from).collect(),
                scopes: scopes.into_iter().map(Box::from).collect(),
                max_session_seconds: max_session,
            };
            let role = api.send::<CreateRole>(&AccountPath { tenant }, &host_query(api), &request)?;
            ("role", summary(&role), role.document)
        }

        Verb::List { tenant } => {
            let list = api.fetch::<ListRoles>(&AccountPath { tenant }, &Nothing {})?;
            ("role.list", roles(&list.roles), list.document)
        }

        Verb::Delete { name, tenant, yes } => {
            confirm(
                &format!("This will delete role {name} of account {tenant}, and end its sessions"),
                yes,
            )?;
            let path = RolePath { tenant, role: name };
            let role = api.fetch::<DeleteRole>(&path, &Nothing {})?;
            ("role.delete", format!("deleted {}\n", path.role), role.document)
        }

        Verb::Issuers => {
            let list = api.fetch::<ListIssuers>(&Nothing {}, &Nothing {})?;
            ("role.issuers", issuers(&list.issuers), list.document)
        }
    };

    Ok(if as_json {
        with_schema(schema, document)
    } else {
        shown
    })
}

fn summary(
    NewRole {
        role,
        endpoint,
        region,
    }: &NewRole,
) -> String {
    let WorkloadRole {
        name, arn, issuer, ..
    } = role;

    let lines = format!(
        "role      {name}\nissuer    {issuer}\nsubjects  {}\nscopes    {}\nsessions  up to {}\n\n\
         Give the workload these variables. TOKEN_FILE is the path of its token:\n\
         AWS_ROLE_ARN={arn}\n\
         AWS_WEB_IDENTITY_TOKEN_FILE=TOKEN_FILE\n\
         AWS_ENDPOINT_URL_STS={endpoint}\n\
         AWS_ENDPOINT_URL_SQS={endpoint}\n\
         AWS_ENDPOINT_URL_SNS={endpoint}\n\
         AWS_REGION={region}\n",
        subjects(role),
        scopes(&role.scopes),
        exact(role.max_session_seconds.into()),
    );
    escape_lines(&lines).into_owned()
}

/// Joins the role's subjects with spaces, because a subject may contain commas.
fn subjects(role: &WorkloadRole) -> String {
    role.subjects.join(" ")
}

fn roles(roles: &[WorkloadRole]) -> String {
    let row = |role: &WorkloadRole| {
        [
            role.name.clone(),
            role.issuer.to_string(),
            scopes(&role.scopes),
            exact(role.max_session_seconds.into()),
            role.created.clone(),
            subjects(role),
            or_dash(role.created_by.as_ref()),
        ]
    };
    let rows: Vec<_> = roles.iter().map(row).collect();

    let header = [
        "ROLE",
        "ISSUER",
        "SCOPES",
        "MAX SESSION",
        "CREATED",
        "SUBJECTS",
        "CREATED BY",
    ];
    Table::new(header, &rows)
        .optional(&["MAX SESSION", "CREATED BY", "CREATED"])
        .text()
}

fn issuers(issuers: &[Issuer]) -> String {
    let row = |issuer: &Issuer| {
        let uses = [(issuer.workloads, "roles"), (issuer.sign_in, "sign-in")].into_iter();
        let uses: Vec<_> = uses
            .filter_map(|(is_used, word)| is_used.then_some(word))
            .collect();
        let fetched = issuer.fetched_seconds_ago;
        [
            issuer.name.clone(),
            issuer.url.clone(),
            uses.join(","),
            issuer.keys.to_string(),
            fetched.map_or_else(|| "never".to_owned(), |seconds| age(seconds) + " ago"),
            or_dash(issuer.failure.as_ref()),
        ]
    };
    let rows: Vec<_> = issuers.iter().map(row).collect();

    let header = ["ISSUER", "URL", "FOR", "KEYS", "FETCHED", "FAILURE"];
    Table::new(header, &rows).optional(&["FOR", "URL"]).text()
}
