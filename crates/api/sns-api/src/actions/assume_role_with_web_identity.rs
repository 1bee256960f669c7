//! AssumeRoleWithWebIdentity: exchanges an identity provider's token for temporary credentials.

use std::fmt::Display;
use std::sync::Arc;

use api_core::{ApiError, may_log_refusal, optional, required};
use auth::{AuthError, Role, SESSION_SECONDS};
use broker::{OsRandom, Random};
use identity::{Claims, Issuer, TOKEN_BYTES_MAX, TokenError, quoted};
use serde::Serialize;
use types::{TenantId, WallTime};
use wire::Dialect;

use super::{Action, Doc};
use crate::context::{Access, Caller, Context, Reply};
use crate::error::{Code, SnsError};

/// Default duration of a role session in seconds, unless the role's maximum is lower.
const DEFAULT_SECONDS: u32 = 3_600;
/// Parameters that are rejected. Ignoring them would grant more access than requested, or accept a different kind of
/// token.
const UNSUPPORTED: [&str; 3] = ["Policy", "PolicyArns", "ProviderId"];

pub(crate) struct AssumeRoleWithWebIdentity;

struct Request<'a> {
    arn: &'a str,
    account: TenantId,
    role: &'a str,
    session: &'a str,
    token: &'a str,
    seconds: Option<u32>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Response<'a> {
    credentials: Credentials<'a>,
    subject_from_web_identity_token: &'a str,
    assumed_role_user: AssumedRoleUser,
    provider: &'a str,
    audience: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Credentials<'a> {
    access_key_id: &'a str,
    secret_access_key: &'a str,
    session_token: &'a str,
    expiration: String,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct AssumedRoleUser {
    arn: String,
    assumed_role_id: String,
}

impl Action for AssumeRoleWithWebIdentity {
    const DIALECT: Dialect = Dialect::Sts;
    const ACCESS: Access = Access::Bearer;
    const DOC: Doc = Doc {
        summary: "Exchanges the token of an issuer for temporary credentials of a role.",
        parameters: &[
            required("RoleArn", "`arn:aws:iam::ACCOUNT:role/NAME`."),
            required("RoleSessionName", "2 to 64 letters, digits and `_+=,.@-`."),
            required("WebIdentityToken", "A JWT of at most 20,000 bytes."),
            optional(
                "DurationSeconds",
                "From 900 to the role's maximum; by default 3,600, or that maximum if it is less.",
            ),
        ],
        errors: &[
            Code::AccessDenied,
            Code::ExpiredToken,
            Code::IdpCommunicationError,
            Code::InvalidIdentityToken,
            Code::ValidationError,
        ],
        notes: &[
            "This is an action of STS. It needs an [issuer and a role](../operations/identity.md).",
            "`Policy`, `PolicyArns` and `ProviderId` are refused. A session has the scopes of its role.",
        ],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        if context.issuers.is_empty() {
            return Err(without_issuers(context));
        }

        let request = Request::read(context)?;
        let (issuer, claims, role) = authorize(context, &request).await?;

        let seconds = request
            .seconds
            .unwrap_or(DEFAULT_SECONDS.min(role.session_seconds_max));
        if seconds > role.session_seconds_max {
            return Err(Code::ValidationError.with(format!(
                "The requested DurationSeconds exceeds the MaxSessionDuration set for this role, which is {}.",
                role.session_seconds_max
            )));
        }

        let expires =
            WallTime::from_millis(context.broker().wall_now().as_seconds() * 1_000).plus_seconds(seconds);
        let mut random = [0; 8];
        OsRandom.fill(&mut random);
        let opened =
            context
                .api
                .verifier()
                .open_session(&role, request.session, expires, u64::from_le_bytes(random));
        let opened = opened.ok_or(ApiError::Recovering)?;

        // Log the identity behind the new access key, because later log lines and messages carry only the key.
        tracing::info!(
            key = opened.access_key_id,
            account = %role.tenant,
            role = &*role.name,
            issuer = issuer.name(),
            subject = claims.subject(),
            session = request.session,
            "opened a role session"
        );

        let assumed = role.assumed_as(request.session);
        context.reply(&Response {
            credentials: Credentials {
                access_key_id: &opened.access_key_id,
                secret_access_key: &opened.secret_access_key,
                session_token: &opened.session_token,
                expiration: expires.to_rfc3339(),
            },
            subject_from_web_identity_token: claims.subject(),
            assumed_role_user: AssumedRoleUser {
                arn: assumed.arn,
                assumed_role_id: assumed.id,
            },
            provider: issuer.url(),
            audience: issuer.audience().unwrap_or_default(),
        })
    }
}

impl<'a> Request<'a> {
    /// Parses and validates the parameters. Errors never include a value, because the value could be a token sent in
    /// the wrong parameter.
    fn read(context: &'a Context<'_>) -> Result<Self, SnsError> {
        let get = |name| context.parameters.get(name).unwrap_or_default();
        let wrong = |name: &str, rule: &str| {
            Code::ValidationError.with(format!("1 validation error detected: Value at '{name}' failed to satisfy constraint: Member must {rule}"))
        };

        // Trim whitespace and a byte order mark: editors add both to the token file, and SDKs send the file unchanged.
        let token = get("WebIdentityToken").trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
        if !(4..=TOKEN_BYTES_MAX).contains(&token.len()) {
            return Err(wrong(
                "webIdentityToken",
                &format!("have a length from 4 to {TOKEN_BYTES_MAX}"),
            ));
        }

        let arn = get("RoleArn");
        let session = get("RoleSessionName");
        let named = auth::role_in_arn(arn).filter(|(_, role)| auth::is_role_name(role));
        let (account, role) = named.ok_or_else(|| {
            wrong(
                "roleArn",
                "have the form arn:aws:iam::ACCOUNT:role/NAME, with an account of 12 digits",
            )
        })?;
        if !auth::is_session_name(session) {
            return Err(wrong(
                "roleSessionName",
                "have 2 to 64 letters, digits and _+=,.@-",
            ));
        }

        if let Some(name) = UNSUPPORTED.into_iter().find(|name| context.parameters.has(name)) {
            return Err(wrong(
                name,
                "be left out, because this server does not support it",
            ));
        }

        let seconds = context.parameters.get("DurationSeconds").map(|text| {
            let seconds = text
                .parse()
                .ok()
                .filter(|seconds| SESSION_SECONDS.contains(seconds));
            seconds.ok_or_else(|| {
                wrong(
                    "durationSeconds",
                    &format!(
                        "have a value from {} to {}",
                        SESSION_SECONDS.start(),
                        SESSION_SECONDS.end()
                    ),
                )
            })
        });

        Ok(Self {
            arn,
            account,
            role,
            session,
            token,
            seconds: seconds.transpose()?,
        })
    }
}

/// Verifies the token, and checks that the role trusts the token's issuer and subject. The token is verified first, so
/// that unauthenticated callers cannot discover which roles exist.
async fn authorize<'a>(
    context: &'a Context<'_>,
    request: &Request<'_>,
) -> Result<(&'a Issuer, Claims, Arc<Role>), SnsError> {
    let refuse = |code: Code, cause: &dyn Display| refusal(context, request, code, cause);
    let refuse_token = |error: TokenError| match error {
        TokenError::Invalid(_) | TokenError::UnknownKey(_) => refuse(Code::InvalidIdentityToken, &error),
        TokenError::Expired(_) => refuse(Code::ExpiredToken, &error),
        TokenError::Unavailable(_) => refuse(Code::IdpCommunicationError, &error),
    };

    let verifier = context.api.verifier();
    let broker = context.broker();
    broker.knows_keys()?;
    let find_role = || verifier.role(request.account, request.role);

    let url = identity::claimed_issuer(request.token).map_err(refuse_token)?;
    let role = find_role();

    // Kubernetes clusters often share an issuer URL but have different keys, so prefer the issuer that the role names.
    let issuers = context
        .issuers
        .iter()
        .filter(|issuer| issuer.url() == url && issuer.takes_workloads());
    let issuer = issuers.min_by_key(|issuer| role.as_ref().is_none_or(|role| *role.issuer != *issuer.name()));
    let unknown = || {
        refuse(
            Code::InvalidIdentityToken,
            &format!("no issuer with an audience has the url {}", quoted(&url)),
        )
    };
    let issuer = issuer.ok_or_else(unknown)?;

    let claims = issuer
        .verify_workload(request.token, broker.wall_now())
        .await
        .map_err(refuse_token)?;

    if role.is_none() {
        // The role may have just been created on another node, so catch up with the leader.
        broker.current_topics().await?;
    }

    let cause = match find_role() {
        None => "there is no such role".to_owned(),
        Some(role) if *role.issuer != *issuer.name() => format!(
            "the role trusts the issuer {}, not {}",
            role.issuer,
            issuer.name()
        ),
        Some(role) if !role.trusts(claims.subject()) => {
            format!("the role does not trust the subject {}", quoted(claims.subject()))
        }
        Some(role) if verifier.is_suspended(role.tenant) => "the account is suspended".to_owned(),
        Some(role) => return Ok((issuer, claims, role)),
    };
    Err(refuse(Code::AccessDenied, &cause))
}

/// Returns the error for a rejected token. The cause is only logged, because it reveals which issuers and subjects the
/// server trusts.
fn refusal(context: &Context<'_>, request: &Request<'_>, code: Code, cause: &dyn Display) -> SnsError {
    if may_log_refusal() {
        let address = context
            .request
            .and_then(|request| request.address())
            .map(tracing::field::display);
        let request_id = context.request_id.as_str();
        let role = quoted(request.arn);
        tracing::warn!(request_id, %role, address, %cause, "refused a web identity token");
    }

    let text = if code == Code::AccessDenied {
        "Not authorized to perform sts:AssumeRoleWithWebIdentity"
    } else if code == Code::ExpiredToken {
        "The web identity token is expired"
    } else if code == Code::IdpCommunicationError {
        "Couldn't retrieve the verification key from the identity provider"
    } else {
        "The web identity token could not be validated"
    };
    code.with(format!("{text}. The server's log has the cause."))
}

/// Returns the error for a server with no token issuers configured. The error code is the same as for an unknown
/// action: `MissingAuthenticationToken` for an anonymous caller, and otherwise `InvalidAction`.
fn without_issuers(context: &Context<'_>) -> SnsError {
    let mut error = SnsError::from(match context.caller {
        Caller::Anonymous => AuthError::MissingAuthenticationToken.into(),
        Caller::Key(_) | Caller::Operator(_) => ApiError::InvalidAction(context.action.to_owned()),
    });
    error.message = format!(
        "{}. This server has no [[auth.issuers]], so it has no roles.",
        error.message.trim_end_matches('.')
    );
    error
}
