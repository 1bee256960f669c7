//! Validates a claim rule: the issuer and the claim that a person needs in order to sign in as an operator.

use identity::Issuers;
use queue_core::ClaimRule;

use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::Role;
use crate::protocol::refusals::{broken, invalid};
use crate::protocol::rule::Rule;

/// Maximum length of a claim, including its value.
const CLAIM_BYTES_MAX: usize = 512;

/// Validates an issuer and a claim such as `groups=sre`, and returns the rule. Returns `None` if both are absent.
pub(crate) fn checked(
    issuers: &Issuers,
    role: Role,
    issuer: Option<&str>,
    claim: Option<&str>,
) -> Result<Option<ClaimRule>, AdminAnswer> {
    let impossible = |cause: &str, hint: &str| invalid("the operator cannot be created", cause, hint);

    let (issuer, claim) = match (issuer, claim) {
        (None, None) => return Ok(None),
        (Some(issuer), Some(claim)) => (issuer, claim),
        _ => {
            return Err(impossible(
                "an issuer and a claim belong together",
                "give both, or neither for a personal token",
            )
            .with_rule(&Rule::new("claim").at("/claim")));
        }
    };

    if role == Role::Backup {
        return Err(impossible(
            "the role backup cannot sign in",
            "leave out issuer and claim, and use its token",
        )
        .with_rule(&Rule::new("backup_sign_in").at("/role")));
    }

    let issuers = issuers.iter().filter(|issuer| issuer.takes_people());
    let known: Vec<_> = issuers.map(identity::Issuer::name).collect();
    if !known.contains(&issuer) {
        let hint = if known.is_empty() {
            "add [[auth.issuers]] with client_id and redirect_url to the configuration file, and restart"
                .to_owned()
        } else {
            format!("use one of these: {}", known.join(", "))
        };
        return Err(impossible(
            &format!(
                "no issuer with a client_id has the name {}",
                identity::quoted(issuer)
            ),
            &hint,
        )
        .with_rule(&Rule::new("issuer").with_value(issuer).at("/issuer")));
    }

    let is_line = claim.len() <= CLAIM_BYTES_MAX && !claim.contains(char::is_control);
    match claim
        .split_once('=')
        .map(|(name, value)| (name.trim(), value.trim()))
    {
        Some((name, value)) if is_line && !name.is_empty() && !value.is_empty() => Ok(Some(ClaimRule {
            issuer: issuer.into(),
            claim: name.into(),
            value: value.into(),
        })),
        _ => Err(broken(
            &Rule::new("claim").with_max(CLAIM_BYTES_MAX).at("/claim"),
            format!("A claim is NAME=VALUE, on one line of at most {CLAIM_BYTES_MAX} bytes."),
            "the claim is invalid",
            "write it like groups=sre",
        )),
    }
}
