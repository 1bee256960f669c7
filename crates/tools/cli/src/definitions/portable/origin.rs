//! The origin of exported definitions, and their relocation to the importing server's account and region.

use admin_model::accounts::tenants::{ListTenants, ShowTenant, TenantsQuery};
use admin_model::deployment::config::ShowConfig;
use admin_model::paths::AccountPath;
use admin_model::route::Nothing;
use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use types::{Arn, TenantId};

use crate::connection::operator::{Operator, OperatorOptions};
use crate::connection::request::Answer;
use crate::connection::session::{Account, DEFAULT_ACCOUNT, Session, SessionOptions};
use crate::connection::sns::CallerIdentity;
use crate::definitions::outline::{QUEUES, SUBSCRIPTIONS, TOPICS};
use crate::definitions::source::with_field;
use crate::display::output::or_dash;
use crate::invocation::failure::{Failure, Kind};

/// The attributes that refer to accounts, queues and topics. Other text, such as a filter or a tag, is user data and is
/// never rewritten.
const POLICIES: [&str; 3] = ["Policy", "RedrivePolicy", "RedriveAllowPolicy"];

/// The account and region of the ARNs in a file.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Origin {
    partition: String,
    region: String,
    pub(super) account: String,
}

/// The destination account for definitions that have an origin.
#[derive(Debug, Args)]
pub(crate) struct Destination {
    /// Account that gets the queues and topics of a file from AWS or another server of SQS, by number or name [default: that of the
    /// access key, or the only one].
    #[arg(long, value_name = "ACCOUNT")]
    tenant: Option<String>,
}

impl Destination {
    /// Rewrites the definitions for this server's account and region. Definitions without an origin name their own
    /// accounts, and are returned unchanged.
    pub(crate) fn relocate(
        &self,
        mut document: Value,
        operator: &Operator,
        server: &OperatorOptions,
    ) -> Result<Value, Failure> {
        let Some(origin) = document
            .as_object_mut()
            .and_then(|fields| fields.remove("origin"))
        else {
            return match self.tenant {
                None => Ok(document),
                Some(_) => Err(Failure::new(
                    Kind::Usage,
                    "--tenant cannot be used with this file",
                    "it names its own accounts, as an export through the admin API does",
                    "leave out --tenant, or export one account with --via-sqs",
                )),
            };
        };

        let from: Origin = serde_json::from_value(origin).map_err(|error| {
            let hint = "use a file written by `holdfast definitions export`";
            let what = "the origin of the file cannot be read";
            with_field(
                Failure::new(Kind::Usage, what, error.to_string(), hint),
                "/origin",
            )
        })?;

        let config = operator.fetch::<ShowConfig>(&Nothing {}, &Nothing {})?;
        let region = config
            .settings
            .iter()
            .find(|setting| setting.name == "server.region");
        let to = Origin {
            account: self.account(operator, server)?,
            ..Origin::unknown(region.map_or(&from.region, |setting| &setting.value))
        };

        for list in [QUEUES, TOPICS] {
            for item in items_mut(&mut document, list).filter(|item| item.is_object()) {
                item["account"] = to.account.as_str().into();
                from.move_item(item, &to);
                items_mut(item, SUBSCRIPTIONS).for_each(|subscription| from.move_item(subscription, &to));
            }
        }
        Ok(document)
    }

    fn account(&self, operator: &Operator, server: &OperatorOptions) -> Result<String, Failure> {
        match &self.tenant {
            Some(number) if number.parse::<TenantId>().is_ok() => return Ok(number.clone()),
            Some(name) => {
                let named = operator.fetch::<ShowTenant>(&AccountPath::new(name), &Nothing {})?;
                return Ok(named.reply.account);
            }
            None => {}
        }

        // The key may be an AWS key that this server does not know, so a failure here is not an error.
        let common = SessionOptions {
            target: server.target.clone(),
            account: Account::default(),
            json: server.json,
        };
        let mut session = Session::open(&common)?;
        let what = "cannot find the account of the key";
        let caller = session
            .locate(what)
            .and_then(|()| session.query(what, "sts", "GetCallerIdentity", &json!({})));
        if let (Ok(caller), None) = (caller, session.tenant()) {
            return Ok(or_dash(Answer::<CallerIdentity>::read(caller)?.reply.account));
        }

        let accounts = operator.look_up::<ListTenants>(&Nothing {}, &TenantsQuery::default())?;
        let managed = accounts.tenants.iter().map(|one| &one.account);
        let unmanaged = accounts.unmanaged.iter().map(|one| &one.account);
        match managed.chain(unmanaged).collect::<Vec<_>>()[..] {
            [] => Ok(DEFAULT_ACCOUNT.to_owned()),
            [only] => Ok(only.clone()),
            _ => Err(Failure::new(
                Kind::Usage,
                "cannot choose an account for these definitions",
                "the server has several, and no access key selects one",
                "add --tenant; `holdfast tenant list` shows the accounts",
            )),
        }
    }
}

impl Origin {
    pub(super) fn from_arn(arn: &str) -> Option<Self> {
        Arn::parse(arn).map(|arn| Self {
            partition: arn.partition.to_owned(),
            region: arn.region.to_owned(),
            account: arn.account.to_owned(),
        })
    }

    /// Returns an origin in `region`, with the ARN partition `aws` and the default account.
    pub(super) fn unknown(region: &str) -> Self {
        Self {
            partition: "aws".to_owned(),
            region: region.to_owned(),
            account: DEFAULT_ACCOUNT.to_owned(),
        }
    }

    /// Replaces this origin's account and region with those of `to`, in an item's policies and in a subscription's
    /// queue ARN.
    fn move_item(&self, item: &mut Value, to: &Self) {
        let policies = POLICIES.map(|name| format!("/attributes/{name}"));
        let endpoint = (item["protocol"] == "sqs").then(|| "/endpoint".to_owned());
        for pointer in policies.into_iter().chain(endpoint) {
            if let Some(Value::String(text)) = item.pointer_mut(&pointer) {
                let moved = self.forms().into_iter().zip(to.forms());
                *text = moved.fold(text.clone(), |text, (old, new)| text.replace(&old, &new));
            }
        }
    }

    /// Returns the strings by which a policy can refer to this account. ARNs of roles and of other services are left
    /// out, because those resources are not imported.
    fn forms(&self) -> [String; 6] {
        let Self {
            partition,
            region,
            account,
        } = self;
        [
            format!("arn:{partition}:sqs:{region}:{account}:"),
            format!("arn:{partition}:sns:{region}:{account}:"),
            format!("arn:{partition}:sqs:*:{account}:"),
            format!("arn:{partition}:sns:*:{account}:"),
            format!("arn:{partition}:iam::{account}:root"),
            format!("\"{account}\""),
        ]
    }
}

fn items_mut<'a>(document: &'a mut Value, name: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    document
        .get_mut(name)
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
}
