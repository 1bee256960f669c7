//! GetCallerIdentity: returns the caller's account and key.

use serde::Serialize;
use wire::Dialect;

use super::{Action, Doc};
use crate::arn;
use crate::context::{Access, Context, Reply};

pub(crate) struct GetCallerIdentity;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Response<'a> {
    arn: String,
    user_id: &'a str,
    account: String,
}

impl Action for GetCallerIdentity {
    const DIALECT: Dialect = Dialect::Sts;
    const ACCESS: Access = Access::AnyKey;
    const DOC: Doc = Doc {
        summary: "Returns the caller's account and key.",
        parameters: &[],
        errors: &[],
        notes: &["This is an action of STS, signed for the service `sts`. Terraform calls it first."],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        let (account, user_id) = (context.account()?, context.user());
        context.reply(&Response {
            arn: arn::user(account, user_id),
            user_id,
            account: account.to_string(),
        })
    }
}
