//! `POST /api/v1/tenants`.

pub(crate) use admin_model::accounts::tenants::CreateTenant;
use admin_model::accounts::tenants::{Account, NewAccount};
use broker::{OsRandom, Random};
use queue_core::{OperatorChange, Quotas};
use types::TenantId;

use crate::accounts::account::{AccountStore, account_number, stored_quotas};
use crate::protocol::refusals::broken;
use crate::protocol::rule::Rule;
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint, StatusCode};
use crate::state::audit_log::{AuditLog, AuditNote};

/// Maximum length of an account's name.
const NAME_BYTES_MAX: usize = 64;

impl Endpoint for CreateTenant {
    const SUMMARY: &'static str = "Creates an account, or starts managing an existing one";
    const STATUS: StatusCode = StatusCode::CREATED;
    type Services = (AccountStore, AuditLog);

    async fn run((account_store, audit): &Self::Services, call: Call<Self>) -> Result<Account, AdminAnswer> {
        let context = &call.context;
        let NewAccount {
            account,
            name,
            quotas,
        } = call.body;

        let account = account.unwrap_or_else(random_number);
        let tenant = account_number(&account)?;
        check_name(&name)?;

        let note = AuditNote {
            action: "tenant.create",
            target: &account,
            detail: &name,
        };
        let change = OperatorChange::CreateTenant {
            tenant,
            name: name.as_str().into(),
        };
        audit.change(&context.caller, note, change).await?;

        let quotas = stored_quotas(quotas.into());
        if quotas != Quotas::default() {
            account_store.limit(&context.caller, tenant, quotas).await?;
        }

        account_store.account(context, tenant).await
    }
}

/// Returns a random 12-digit account number. The first digit is never zero, because YAML and spreadsheets would drop a
/// leading zero.
fn random_number() -> String {
    const LOWEST: u64 = 100_000_000_000;
    let mut bytes = [0; 8];
    OsRandom.fill(&mut bytes);
    (LOWEST + u64::from_le_bytes(bytes) % (9 * LOWEST)).to_string()
}

pub(crate) fn check_name(name: &str) -> Result<(), AdminAnswer> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    let is_name = (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_plain);
    if is_name && name.parse::<TenantId>().is_err() {
        return Ok(());
    }
    Err(broken(
        &Rule::new("account_name").with_max(NAME_BYTES_MAX).at("/name"),
        format!(
            "A name has 1 to {NAME_BYTES_MAX} letters, digits, hyphens, underscores and dots, and is not an account number."
        ),
        format!("{name:?} cannot be the name of an account"),
        r#""name": "acme""#,
    ))
}
