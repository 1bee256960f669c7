//! Checks the scopes of access keys and roles.

use auth::Scope;

use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::{broken, invalid};
use crate::protocol::rule::Rule;

/// Maximum number of scopes of a key or a role.
const SCOPES_MAX: usize = 100;

/// Validates scopes and returns their stored form. An error for invalid scopes uses `message` as its summary.
pub(crate) fn checked_scopes(
    scopes: &[impl AsRef<str>],
    message: &str,
) -> Result<Vec<Box<str>>, AdminAnswer> {
    if scopes.len() > SCOPES_MAX {
        return Err(invalid(
            message,
            format!("{} scopes are more than {SCOPES_MAX}", scopes.len()),
            r#"match queues by the start of their names: "send:orders-*""#,
        )
        .with_rule(&Rule::new("scope_count").with_max(SCOPES_MAX)));
    }

    let check = |scope: &str| {
        if let Some(right) = corrected_scope(scope) {
            let cause = "the characters . : and / of a REST name are stored as hyphens";
            let rule = Rule::new("scope_spelling").with_value(scope);
            return Err(broken(&rule, message, cause, format!("use the scope {right}")));
        }
        match scope.parse::<Scope>() {
            Ok(scope) => Ok(scope.to_string().into()),
            Err(error) => Err(broken(
                &Rule::new("scope").with_value(scope),
                message,
                error.to_string(),
                r#""scopes": ["send:orders"]"#,
            )),
        }
    };
    scopes.iter().map(|scope| check(scope.as_ref())).collect()
}

/// Returns the corrected form of a scope that spells a queue name as the REST API does, such as `send:user.created`.
/// That scope would match no queue, because stored names have hyphens in place of `.`, `:` and `/`. Returns `None` if
/// no correction applies.
fn corrected_scope(scope: &str) -> Option<Scope> {
    let (kind, name) = scope.split_once(':')?;
    let stem = name.trim_end_matches('*').trim_end_matches(".fifo");
    let stored = stem.replace(['.', ':', '/'], "-") + &name[stem.len()..];
    if stored == name {
        None
    } else {
        format!("{kind}:{stored}").parse().ok()
    }
}
