//! Validation of a requested role. The API, the import of definitions and the restore all use the same checks.

use admin_model::accounts::roles::RoleRequest;
use auth::{SESSION_SECONDS, check_subject_pattern, is_role_name};
use broker::{OsRandom, Random};
use queue_core::Role;
use types::WallTime;

use crate::accounts::scopes::checked_scopes;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::{broken, invalid};
use crate::protocol::rule::Rule;

/// Maximum number of subject patterns of a role.
const SUBJECTS_MAX: usize = 20;

/// Returns a request that would recreate a stored role.
pub(crate) fn request_like(name: &str, role: Role) -> RoleRequest {
    RoleRequest {
        name: name.to_owned(),
        issuer: role.issuer,
        subjects: role.subjects,
        scopes: role.scopes,
        max_session_seconds: Some(role.session_seconds_max.into()),
    }
}

/// Validates a request and returns the role to store, with a new id. An error uses `message` as its summary. The
/// issuer's existence is not checked.
pub(crate) fn checked_role(request: &RoleRequest, message: &str, now: WallTime) -> Result<Role, AdminAnswer> {
    if !is_role_name(&request.name) {
        return Err(broken(
            &Rule::new("role_name"),
            message,
            "the name of a role has 1 to 64 letters, digits and _ + = , . @ -, and begins with a letter or digit",
            "choose another name, such as worker",
        ));
    }
    check_subjects(request, message)?;

    let mut id = [0; 8];
    OsRandom.fill(&mut id);
    Ok(Role {
        id: u64::from_le_bytes(id),
        issuer: request.issuer.clone(),
        subjects: request.subjects.clone(),
        scopes: checked_scopes(&request.scopes, message)?,
        session_seconds_max: session_seconds_max(request, message)?,
        created: now,
    })
}

fn check_subjects(request: &RoleRequest, message: &str) -> Result<(), AdminAnswer> {
    let given = request.subjects.len();
    let cause = if (1..=SUBJECTS_MAX).contains(&given) {
        request.subjects.iter().zip(1..).find_map(|(subject, place)| {
            let cause = check_subject_pattern(subject).err()?;
            Some(format!("subject {place} is invalid: {cause}"))
        })
    } else {
        Some(format!("a role has 1 to {SUBJECTS_MAX} subjects, not {given}"))
    };
    let hint = "give the `sub` of the tokens, or a pattern such as system:serviceaccount:shop:*";
    let Some(cause) = cause else {
        return Ok(());
    };

    let rule = Rule::new("subjects").with_max(SUBJECTS_MAX).with_detail(&cause);
    Err(broken(&rule, message, cause, hint))
}

fn session_seconds_max(request: &RoleRequest, message: &str) -> Result<u32, AdminAnswer> {
    let (least, most) = SESSION_SECONDS.into_inner();
    let given = request.max_session_seconds.unwrap_or(most.into());
    let seconds = u32::try_from(given).ok();
    seconds
        .filter(|seconds| SESSION_SECONDS.contains(seconds))
        .ok_or_else(|| {
            invalid(
                message,
                format!("a session lasts {least} to {most} seconds, not {given}"),
                format!(
                    "choose a time from {} minutes to {} hours",
                    least / 60,
                    most / 3_600
                ),
            )
            .with_rule(&Rule::new("session_length").with_range(&(least / 60..=most / 60)))
        })
}
