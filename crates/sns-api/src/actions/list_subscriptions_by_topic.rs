//! ListSubscriptionsByTopic: lists a topic's subscriptions, up to 100 a page.

use super::{Action, Doc, NEXT_TOKEN, TOPIC_ARN};
use crate::context::{Context, Reply};
use crate::error::Code;
use crate::pages;

pub(crate) struct ListSubscriptionsByTopic;

impl Action for ListSubscriptionsByTopic {
    const DOC: Doc = Doc {
        summary: "Lists a topic's subscriptions, up to 100 a page.",
        parameters: &[TOPIC_ARN, NEXT_TOKEN],
        errors: &[Code::NotFound],
        notes: &["A subscription that is not confirmed shows `PendingConfirmation` as its ARN."],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        let key = context.topic_key("TopicArn")?;
        let after = pages::Place::of(context)?;
        pages::subscriptions(context, &[context.topic(&key).await?], after.as_ref(), None)
    }
}
