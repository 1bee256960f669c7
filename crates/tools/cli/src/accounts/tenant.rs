//! `holdfast tenant` and `holdfast key`: manage accounts, their quotas and their access keys.

use std::process::ExitCode;

use admin_model::accounts::keys::{
    ChangeKey, CreateKey, Key, KeyChange, KeyPath, KeyWish, ListKeys, RevokeKey, RotateKey, Rotation,
};
use admin_model::accounts::quotas::QuotaChanges;
use admin_model::accounts::tenants::{
    Account, AccountChange, ChangeTenant, CreateTenant, DeleteTenant, DeletedAccount, ListTenants,
    NewAccount, ShowTenant, TenantsQuery,
};
use admin_model::paths::AccountPath;
use admin_model::route::Nothing;
use clap::{ArgMatches, Args, Command, FromArgMatches, Parser, Subcommand};

use crate::accounts::account_row::AccountRow;
use crate::accounts::new_key;
use crate::connection::operator::{Operator, OperatorOptions, with_schema};
use crate::connection::request::Answer;
use crate::connection::session::confirm;
use crate::display::output::{counted, or_dash};
use crate::display::quantity::bytes;
use crate::display::table::Table;
use crate::display::time::seconds;
use crate::invocation::dry_run::is_dry_run;
use crate::invocation::failure::{Failure, Kind, finish};

const AFTER_HELP: &str = "\
Accounts can be given by name or by number (12 digits).

Exit codes: 0 done, 2 invalid argument, 3 a partition is left out, 4 no such account or key, 5 not possible in the current state
or not confirmed, 6 token not accepted, 7 the server is unavailable or throttling.";

/// Columns of the account table that are dropped on a narrow terminal, starting from the end of this list.
const OPTIONAL_COLUMNS: [&str; 10] = [
    "MESSAGES",
    "QUEUES",
    "REQUESTS/s",
    "REFUSED/s",
    "BYTES",
    "IN-FLIGHT",
    "KEYS",
    "BYTES-IN/s",
    "BYTES-OUT/s",
    "EMPTY/s",
];

#[derive(Debug, Subcommand)]
enum TenantVerb {
    /// Lists accounts with their usage and request rates, busiest first.
    List,
    /// Creates an account, with a name and limits.
    #[command(after_help = "\
Examples:
  holdfast tenant create shop
  holdfast tenant create billing --account 111122223333 --max-queues 200 --max-bytes 10GiB")]
    Create {
        /// Name of the account.
        name: String,
        /// Account number, 12 digits [default: a random one].
        #[arg(long, value_name = "12DIGITS")]
        account: Option<String>,
        #[command(flatten)]
        quotas: Quotas,
    },
    /// Shows an account.
    Show {
        /// The account.
        tenant: String,
    },
    /// Changes limits of an account; `none` removes a limit.
    #[command(after_help = "\
Examples:
  holdfast tenant set-quota shop --max-bytes 20GiB --max-rps 200
  holdfast tenant set-quota shop --max-rps none")]
    SetQuota {
        /// The account.
        tenant: String,
        #[command(flatten)]
        quotas: Quotas,
    },
    /// Suspends an account: all its requests are refused.
    Suspend {
        /// The account.
        tenant: String,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Resumes a suspended account.
    Resume {
        /// The account.
        tenant: String,
    },
    /// Deletes an account that has no queues or topics, with its keys, roles and dropped messages.
    Delete {
        /// The account.
        tenant: String,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
}

/// The quotas of an account.
#[derive(Debug, Args)]
struct Quotas {
    /// Maximum number of queues and topics.
    #[arg(long, value_name = "N", value_parser = limit)]
    max_queues: Option<Limit>,
    /// Maximum number of messages in all queues.
    #[arg(long, value_name = "N", value_parser = limit)]
    max_messages: Option<Limit>,
    /// Maximum storage, such as 20GiB.
    #[arg(long, value_name = "BYTES", value_parser = bytes_limit)]
    max_bytes: Option<Limit>,
    /// Maximum number of messages in flight.
    #[arg(long, value_name = "N", value_parser = limit)]
    max_in_flight: Option<Limit>,
    /// Maximum requests per second, on each node.
    #[arg(long, value_name = "N", value_parser = limit)]
    max_rps: Option<Limit>,
}

/// The value of a quota option. `None` removes the limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Limit(Option<u64>);

fn limit(text: &str) -> Result<Limit, String> {
    let number = |text: &str| text.parse().map_err(|_| "must be an integer, or none".to_owned());
    limit_of(text, number)
}

fn bytes_limit(text: &str) -> Result<Limit, String> {
    limit_of(text, |text| {
        bytes(text).map_err(|error| format!("{error}, or none"))
    })
}

fn limit_of(text: &str, read: impl Fn(&str) -> Result<u64, String>) -> Result<Limit, String> {
    if text.trim().eq_ignore_ascii_case("none") {
        Ok(Limit(None))
    } else {
        read(text.trim()).map(|number| Limit(Some(number)))
    }
}

#[derive(Debug, Subcommand)]
enum KeyVerb {
    /// Creates an access key. Its secret is shown only once.
    #[command(after_help = "\
Examples:
  holdfast key create --tenant shop
  holdfast key create --tenant shop --scope send:orders --expires 90d --label checkout")]
    Create {
        /// Account that the key belongs to.
        #[arg(long)]
        tenant: String,
        /// Permissions: admin (everything), send:NAME, recv:NAME; NAME is a queue or topic, and may end in * [default: admin].
        #[arg(long = "scope", value_delimiter = ',', value_name = "SCOPE")]
        scopes: Vec<String>,
        /// How long the key is valid, such as 90d.
        #[arg(long, value_parser = seconds, value_name = "TIME")]
        expires: Option<u64>,
        /// What the key is for, such as "billing worker".
        #[arg(long, value_name = "TEXT")]
        label: Option<String>,
    },
    /// Changes the label of a key.
    Label {
        /// The access key ID.
        key: String,
        /// What the key is for; an empty text removes the label.
        label: String,
    },
    /// Lists the keys of an account, with their labels and when they were last used.
    #[command(after_help = "Examples:\n  holdfast key list --tenant shop")]
    List {
        /// The account.
        #[arg(long)]
        tenant: String,
    },
    /// Replaces a key, keeping its scopes and label; the old one stays valid for a grace period.
    Rotate {
        /// The access key ID.
        key: String,
        /// How long the old key stays valid.
        #[arg(long, default_value = "1d", value_parser = seconds, value_name = "TIME")]
        grace: u64,
        /// How long the new key is valid, such as 90d; longer than --grace. By default, it expires when the old one would have.
        #[arg(long, value_parser = seconds, value_name = "TIME")]
        expires: Option<u64>,
    },
    /// Revokes a key immediately.
    Revoke {
        /// The access key ID.
        key: String,
        /// Skips the confirmation.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Debug, Parser)]
struct TenantArguments {
    #[command(subcommand)]
    verb: TenantVerb,
    #[command(flatten)]
    access: OperatorOptions,
}

#[derive(Debug, Parser)]
struct KeyArguments {
    #[command(subcommand)]
    verb: KeyVerb,
    #[command(flatten)]
    access: OperatorOptions,
}

/// Returns the command `tenant` with its verbs.
pub fn tenant_command() -> Command {
    TenantArguments::augment_args(Command::new("tenant"))
        .visible_alias("account")
        .about("Manages accounts; `account` is an alias")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Returns the command `key` with its verbs.
pub fn key_command() -> Command {
    KeyArguments::augment_args(Command::new("key"))
        .about("Manages access keys")
        .long_about(None)
        .after_help(AFTER_HELP)
}

/// Runs `holdfast tenant`, and returns the exit code.
pub fn run_tenant(matches: &ArgMatches) -> ExitCode {
    let arguments =
        TenantArguments::from_arg_matches(matches).expect("the matches are those of this command");
    let as_json = arguments.access.json;
    let opened = Operator::open(&arguments.access);
    finish(
        opened.and_then(|operator| tenant(&operator, arguments.verb, as_json)),
        as_json,
    )
}

/// Runs `holdfast key`, and returns the exit code.
pub fn run_key(matches: &ArgMatches) -> ExitCode {
    let arguments = KeyArguments::from_arg_matches(matches).expect("the matches are those of this command");
    let as_json = arguments.access.json;
    let opened = Operator::open(&arguments.access);
    finish(
        opened.and_then(|operator| key(&operator, arguments.verb, as_json)),
        as_json,
    )
}

impl Quotas {
    fn changes(&self) -> QuotaChanges {
        let change = |limit: Option<Limit>| limit.map(|Limit(max)| max);
        QuotaChanges {
            queues: change(self.max_queues),
            messages: change(self.max_messages),
            bytes: change(self.max_bytes),
            in_flight: change(self.max_in_flight),
            requests_per_second: change(self.max_rps),
        }
    }
}

fn look_up(operator: &Operator, tenant: &str) -> Result<Answer<Account>, Failure> {
    operator.look_up::<ShowTenant>(&AccountPath::new(tenant), &Nothing {})
}

/// Performs, for a dry run, the checks that the server makes only during the real write.
fn rehearse(operator: &Operator, verb: &TenantVerb) -> Result<(), Failure> {
    let look = |tenant: &str| look_up(operator, tenant);
    let refuse =
        |what: String, cause: &str, hint: &str| Err(Failure::new(Kind::Precondition, what, cause, hint));

    match verb {
        TenantVerb::Create { name, account, .. }
            if look(name).is_ok() || account.iter().any(|number| look(number).is_ok()) =>
        {
            refuse(
                format!("cannot create account {name}"),
                "an account with this name or number exists",
                "list the accounts: holdfast tenant list",
            )
        }
        TenantVerb::Delete { tenant, .. } if look(tenant)?.usage.queues != 0 => refuse(
            format!("cannot delete account {tenant}"),
            "it still has queues or topics",
            "delete them first",
        ),
        TenantVerb::SetQuota { tenant, .. } | TenantVerb::Resume { tenant } => look(tenant).map(drop),
        TenantVerb::List
        | TenantVerb::Create { .. }
        | TenantVerb::Show { .. }
        | TenantVerb::Suspend { .. }
        | TenantVerb::Delete { .. } => Ok(()),
    }
}

fn tenant(operator: &Operator, verb: TenantVerb, as_json: bool) -> Result<String, Failure> {
    let change = |tenant, suspended, quotas| {
        let change = AccountChange { suspended, quotas };
        operator.send::<ChangeTenant>(&AccountPath { tenant }, &Nothing {}, &change)
    };

    if is_dry_run() {
        rehearse(operator, &verb)?;
    }

    let account = match verb {
        TenantVerb::List => return list_tenants(operator, as_json),
        TenantVerb::Create {
            name,
            account,
            quotas,
        } => {
            let quotas = quotas.changes();
            let request = NewAccount {
                account,
                name,
                quotas,
            };
            operator.send::<CreateTenant>(&Nothing {}, &Nothing {}, &request)?
        }

        TenantVerb::Show { tenant } => operator.fetch::<ShowTenant>(&AccountPath { tenant }, &Nothing {})?,

        TenantVerb::SetQuota { tenant, quotas } => {
            let quotas = quotas.changes().to_map();
            if quotas.is_empty() {
                let what = format!("nothing to change for account {tenant}");
                let hint = "add a limit, such as --max-rps 200";
                return Err(Failure::new(Kind::Usage, what, "no limit was given", hint));
            }
            change(tenant, None, Some(quotas))?
        }

        TenantVerb::Suspend { tenant, yes } => {
            let usage = look_up(operator, &tenant)?.usage;
            let queues = counted(usage.queues, "queue");
            let messages = counted(usage.messages, "message");
            let question =
                format!("This will refuse all requests of account {tenant} ({queues}, {messages})");
            confirm(&question, yes)?;
            change(tenant, Some(true), None)?
        }

        TenantVerb::Resume { tenant } => change(tenant, Some(false), None)?,

        TenantVerb::Delete { tenant, yes } => {
            let question = format!(
                "This will delete account {tenant} and its keys and roles, with its dropped messages and any second copy of it, \
                 and end its limits and any suspension. Its keys in the configuration file stay valid"
            );
            confirm(&question, yes)?;
            let deletion = operator.fetch::<DeleteTenant>(&AccountPath { tenant }, &Nothing {})?;
            return Ok(if as_json {
                with_schema("tenant.delete", deletion.document)
            } else {
                deleted_text(&deletion)
            });
        }
    };

    if as_json {
        return Ok(with_schema("tenant", account.document));
    }
    Ok(tenants(vec![AccountRow::from(&account.reply)]))
}

fn list_tenants(operator: &Operator, as_json: bool) -> Result<String, Failure> {
    let list = operator.fetch::<ListTenants>(&Nothing {}, &TenantsQuery::default())?;
    if as_json {
        return Ok(with_schema("tenant.list", list.document));
    }

    let managed = list.tenants.iter().map(AccountRow::from);
    let unmanaged = list.unmanaged.iter().map(AccountRow::from);
    Ok(tenants(managed.chain(unmanaged).collect()))
}

fn deleted_text(account: &DeletedAccount) -> String {
    let copies = account.second_copies.iter();
    let copies: String = copies
        .map(|id| format!("deleted its second copy in partition {id}\n"))
        .collect();
    format!("deleted {}\n{copies}", account.deleted)
}

fn tenants(mut accounts: Vec<AccountRow<'_>>) -> String {
    let requests = |row: &AccountRow<'_>| row.per_second.requests;
    accounts.sort_by(|one, other| requests(other).total_cmp(&requests(one)));
    let rows: Vec<_> = accounts.iter().map(AccountRow::cells).collect();

    let header = [
        "ACCOUNT",
        "NAME",
        "STATE",
        "KEYS",
        "QUEUES",
        "MESSAGES",
        "BYTES",
        "IN-FLIGHT",
        "REQUESTS/s",
        "EMPTY/s",
        "REFUSED/s",
        "BYTES-IN/s",
        "BYTES-OUT/s",
    ];
    Table::new(header, &rows).optional(&OPTIONAL_COLUMNS).text()
}

fn key(operator: &Operator, verb: KeyVerb, as_json: bool) -> Result<String, Failure> {
    let (schema, shown, document) = match verb {
        KeyVerb::Create {
            tenant,
            scopes,
            expires,
            label,
        } => {
            if is_dry_run() {
                // A dry run skips the write, which is where the server would reject an unmanaged account.
                look_up(operator, &tenant)?;
            }
            let request = KeyWish {
                scopes,
                expires_in_seconds: expires,
                label,
            };
            let key = new_key::request::<CreateKey>(operator, &AccountPath { tenant }, &request)?;
            ("key", new_key::summary(&key), key.document)
        }

        KeyVerb::Rotate { key, grace, expires } => {
            let rotation = Rotation {
                grace_seconds: grace,
                expires_in_seconds: expires,
            };
            let key = new_key::request::<RotateKey>(operator, &KeyPath { key }, &rotation)?;
            ("key", new_key::summary(&key), key.document)
        }

        KeyVerb::Label { key, label } => {
            let change = KeyChange {
                expires_in_seconds: None,
                label: Some(Some(label)),
            };
            let shown = format!("changed the label of {key}\n");
            let answer = operator.send::<ChangeKey>(&KeyPath { key }, &Nothing {}, &change)?;
            ("key.label", shown, answer.document)
        }

        KeyVerb::List { tenant } => {
            let list = operator.fetch::<ListKeys>(&AccountPath { tenant }, &Nothing {})?;
            ("key.list", keys(&list.keys), list.document)
        }

        KeyVerb::Revoke { key, yes } => {
            confirm(&format!("This will refuse requests signed with key {key}"), yes)?;
            let shown = format!("revoked {key}\n");
            let answer = operator.fetch::<RevokeKey>(&KeyPath { key }, &Nothing {})?;
            ("key.revoke", shown, answer.document)
        }
    };

    Ok(if as_json {
        with_schema(schema, document)
    } else {
        shown
    })
}

/// Formats the scopes of a key or a role.
pub(super) fn scopes(scopes: &[Box<str>]) -> String {
    if scopes.is_empty() {
        "everything".to_owned()
    } else {
        scopes.join(",")
    }
}

fn keys(keys: &[Key]) -> String {
    let row = |key: &Key| {
        [
            key.access_key_id.clone(),
            scopes(&key.scopes),
            key.created.clone(),
            or_dash(key.expires.as_ref()),
            match (key.expired, key.readable) {
                (true, _) => "expired",
                (false, false) => "sealed with another key",
                (false, true) => "ok",
            }
            .to_owned(),
            or_dash(key.last_used.as_ref()),
            or_dash(key.label.as_ref()),
            or_dash(key.created_by.as_ref()),
        ]
    };
    let rows: Vec<_> = keys.iter().map(row).collect();

    let table = Table::new(
        [
            "ACCESS KEY",
            "SCOPES",
            "CREATED",
            "EXPIRES",
            "STATE",
            "LAST USED",
            "LABEL",
            "CREATED BY",
        ],
        &rows,
    );
    table
        .optional(&["LABEL", "LAST USED", "EXPIRES", "CREATED BY", "CREATED"])
        .text()
}
