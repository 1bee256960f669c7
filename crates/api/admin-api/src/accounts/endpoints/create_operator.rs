//! `POST /api/v1/operators`.

use std::collections::BTreeSet;
use std::sync::Arc;

pub(crate) use admin_model::accounts::operators::CreateOperator;
use admin_model::accounts::operators::{NewOperator, OperatorRequest};
use broker::{Broker, BrokerError};
use identity::Issuers;
use queue_core::{ClaimRule, NewCredential, OPERATORS_MAX, QueueError};
use types::{TenantId, WallTime};

use crate::access::directory::Directory;
use crate::access::tokens::{TOKEN_PREFIX, token_hash};
use crate::accounts::claim_rule;
use crate::accounts::keys::{SECRET_CHARACTERS, expiry_after, random_text};
use crate::accounts::operators::describe_operator;
use crate::accounts::origins::grant;
use crate::protocol::caller::{ADMIN, Caller, DEV, Role};
use crate::protocol::refusals::{broken, invalid, refused};
use crate::protocol::role::{role_of, stored_role};
use crate::protocol::rule::Rule;
use crate::routing::endpoint::{AdminAnswer, AdminError, Call, Endpoint, StatusCode};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::resolver::Resolver;

/// Maximum length of an operator's name.
const NAME_BYTES_MAX: usize = 64;
/// Maximum number of accounts that an operator can be limited to.
const ACCOUNTS_MAX: usize = 100;

impl Endpoint for CreateOperator {
    const SUMMARY: &'static str = "Creates an operator; only this response contains the token";
    const STATUS: StatusCode = StatusCode::CREATED;
    type Services = (Resolver, AuditLog, Broker, Arc<Directory>, Arc<Issuers>);

    async fn run(
        (resolver, audit, broker, directory, issuers): &Self::Services,
        call: Call<Self>,
    ) -> Result<NewOperator, AdminAnswer> {
        let caller = &call.context.caller;
        let OperatorRequest {
            name,
            role,
            tenants,
            reads_bodies,
            issuer,
            claim,
            expires_in_seconds,
        } = call.body;

        check_name(&name)?;
        let rule = claim_rule::checked(issuers, role, issuer.as_deref(), claim.as_deref())?;
        let expires = expiry(broker, expires_in_seconds)?;

        let reads_bodies = reads_bodies || role == Role::Backup;
        let accounts = accounts(resolver, caller, role, &tenants)?;

        // Check for a duplicate here, because a dry run stops before the write that would detect it.
        if directory.records().operators.contains_key(&*name) {
            return Err(refusal(&name, &QueueError::KeyExists.into()));
        }

        // For an operator who signs in through an issuer, this token is never shown. The token's hash only
        // distinguishes the operator from a later operator with the same name.
        let token = format!("{TOKEN_PREFIX}{}", random_text(SECRET_CHARACTERS));
        let stored = queue_core::Operator {
            role: stored_role(role),
            reads_bodies,
            accounts,
            token_hash: token_hash(&token),
            created: broker.wall_now(),
        };

        let credential = NewCredential::Operator {
            name: name.as_str().into(),
            operator: stored.clone(),
            rule: rule.clone(),
            expires,
        };

        let change = grant(caller, credential, None);
        let added = broker.operate(change.clone()).await;
        added.map_err(|error| refusal(&name, &error))?;
        directory.wait_until_applied(&change).await;

        let note = AuditNote {
            action: "operator.create",
            target: &name,
            detail: &detail(&stored, rule.as_ref(), expires),
        };
        audit.note(caller, note).await?;

        let operators = directory.records().operators;
        let operator = describe_operator(broker, directory, &name, operators.get(&*name).unwrap_or(&stored));
        let token = rule.is_none().then_some(token);
        Ok(NewOperator { operator, token })
    }
}

fn expiry(broker: &Broker, seconds: Option<u64>) -> Result<Option<WallTime>, AdminAnswer> {
    if seconds == Some(0) {
        return Err(invalid(
            "the operator cannot be created",
            "an operator must be valid for at least 1 second",
            "leave out the time for an operator that never expires",
        )
        .with_rule(&Rule::new("lifetime").at("/expires_in_seconds")));
    }
    expiry_after(broker, "operator", seconds).map_err(|error| error.at("/expires_in_seconds"))
}

/// Returns the detail text of the audit note for a new operator.
fn detail(operator: &queue_core::Operator, rule: Option<&ClaimRule>, expires: Option<WallTime>) -> String {
    let mut words = vec![role_of(operator.role).to_string()];
    words.extend(operator.reads_bodies.then(|| "reads-bodies".to_owned()));
    words.extend(operator.accounts.iter().map(ToString::to_string));
    words.extend(rule.map(|rule| format!("{} {}={}", rule.issuer, rule.claim, rule.value)));
    words.extend(expires.map(|expires| format!("expires={}", expires.to_rfc3339())));
    words.join(" ")
}

fn check_name(name: &str) -> Result<(), AdminAnswer> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-@".contains(&byte);
    let is_name = name.len() <= NAME_BYTES_MAX
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(is_plain);
    // The audit log must not confuse an operator with the built-in actors or with an account.
    let is_reserved = [ADMIN, DEV].iter().any(|word| name.eq_ignore_ascii_case(word));
    if is_name && !is_reserved && name.parse::<TenantId>().is_err() {
        return Ok(());
    }

    Err(broken(
        &Rule::new("operator_name").with_max(NAME_BYTES_MAX).at("/name"),
        format!(
            "A name has 1 to {NAME_BYTES_MAX} letters, digits and . _ - @, begins with a letter or digit, and is not {ADMIN}, {DEV} or \
             an account number."
        ),
        format!("{name:?} cannot be the name of an operator"),
        "choose another name, such as on-call",
    ))
}

fn accounts(
    resolver: &Resolver,
    caller: &Caller,
    role: Role,
    tenants: &[String],
) -> Result<BTreeSet<TenantId>, AdminAnswer> {
    match (role, tenants.len()) {
        (Role::Admin | Role::Backup, 0) | (Role::Viewer | Role::Operator, 1..=ACCOUNTS_MAX) => tenants
            .iter()
            .map(|named| resolver.own_account(caller, named))
            .collect(),
        (Role::Backup, _) => Err(invalid(
            "the role backup cannot be limited to accounts",
            "a backup contains all accounts",
            "name no account",
        )
        .with_rule(&Rule::new("all_accounts").at("/tenants"))),
        (Role::Admin, _) => Err(invalid(
            "an admin cannot be limited to accounts",
            "the role admin manages all accounts",
            "name no account, or choose the role operator",
        )
        .with_rule(&Rule::new("all_accounts").at("/tenants"))),
        (Role::Viewer | Role::Operator, given) => Err(invalid(
            format!("the role {role} needs 1 to {ACCOUNTS_MAX} accounts"),
            format!("{given} were given"),
            r#""tenants": ["acme"]"#,
        )
        .with_rule(&Rule::new("some_accounts").with_max(ACCOUNTS_MAX).at("/tenants"))),
    }
}

fn refusal(name: &str, error: &BrokerError) -> AdminAnswer {
    let (rule, cause, hint) = if *error == QueueError::KeyExists.into() {
        (
            Rule::new("name_taken").with_value(name).at("/name"),
            "an operator with this name exists".to_owned(),
            "choose another name, or remove that operator first",
        )
    } else if *error == QueueError::TooManyKeys.into() {
        (
            Rule::new("operator_quota").with_max(OPERATORS_MAX),
            format!("the server has reached its limit of {OPERATORS_MAX} operators"),
            "remove unused operators",
        )
    } else {
        return refused(error);
    };

    let error = AdminError {
        code: "conflict",
        message: format!("cannot create operator {name}"),
        cause,
        hint: hint.to_owned(),
        retryable: false,
    };
    AdminAnswer::breaking(StatusCode::CONFLICT, &error, &rule)
}
