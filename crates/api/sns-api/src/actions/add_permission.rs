//! AddPermission: adds a statement to a topic's policy that allows actions to other accounts.

use api_core::permissions;
use serde::Deserialize;

use super::{Action, Doc, TOPIC_ARN, required};
use crate::context::{Context, Reply};
use crate::error::{Code, invalid, missing};
use crate::topic_attributes;

const STATEMENTS_MAX: usize = 100;

pub(crate) struct AddPermission;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Request<'a> {
    #[serde(borrow, rename = "AWSAccountId")]
    accounts: Vec<&'a str>,
    action_name: Vec<&'a str>,
}

impl Action for AddPermission {
    const DOC: Doc = Doc {
        summary: "Adds a statement to a topic's policy that allows actions to other accounts.",
        parameters: &[
            TOPIC_ARN,
            required(
                "Label",
                "The name of the statement: 1 to 80 letters, digits, hyphens and underscores.",
            ),
            required("AWSAccountId", "A list of accounts, of twelve digits each."),
            required(
                "ActionName",
                "A list of actions. Only `Publish` and `GetTopicAttributes` take effect for other accounts.",
            ),
        ],
        errors: &[Code::NotFound],
        notes: &[
            "Repeating a request changes nothing. A `Label` that names a different statement is rejected.",
            "No statement is added to a policy that has 100.",
        ],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        let key = context.topic_key("TopicArn")?;
        let Request {
            accounts,
            action_name: actions,
        } = context.decode()?;
        let label = context.required("Label")?;
        permissions::check_label(label)?;

        if accounts.is_empty() {
            return Err(missing("AWSAccountId"));
        }
        if actions.is_empty() {
            return Err(missing("ActionName"));
        }
        if !actions.iter().all(|action| is_action(action)) {
            return Err(invalid("Policy statement action out of service scope!"));
        }

        let accounts: Result<_, _> = accounts.into_iter().map(str::parse).collect();
        let permission = permissions::Permission {
            label,
            accounts: accounts.map_err(|_| invalid("A provided account ID is not valid"))?,
            actions,
        };

        let arn = context.arn(&key);
        let claim = context.claim(format_args!("permission {label} of topic {key}"));
        let added = context.change(&key, |topic| {
            let mut policy = topic_attributes::policy(topic, &arn);
            if permissions::has_permission(&policy, &permission, &arn)? {
                return Ok(None);
            }

            if claim.is_some() {
                policy = permissions::with_label_free(&policy, label)?;
            }
            if permissions::has_label(&policy, label)? {
                return Err(invalid("Statement already exists").because(types::Reason::AlreadyExists));
            }
            let policy = permissions::with_at_most(Some(&policy), &permission, &arn, STATEMENTS_MAX)?;
            topic_attributes::replace_policy(topic, &policy).map(Some)
        });
        added.await?;

        if let Some(claim) = claim {
            claim.complete();
        }
        context.reply(&())
    }
}

fn is_action(name: &str) -> bool {
    let further = [
        "GetDataProtectionPolicy",
        "ListTagsForResource",
        "PutDataProtectionPolicy",
        "Receive",
        "TagResource",
        "UntagResource",
    ];
    topic_attributes::POLICY_ACTIONS
        .iter()
        .chain(&further)
        .any(|known| known.eq_ignore_ascii_case(name))
}
