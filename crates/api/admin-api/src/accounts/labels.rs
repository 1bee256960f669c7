//! Validation of labels, which describe the purpose of an access key.

use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::broken;
use crate::protocol::rule::Rule;

/// Maximum length of a label.
const LABEL_CHARACTERS_MAX: usize = 100;

/// Validates a label and returns its stored form, or `None` for a blank label. Call this before making any change, so
/// that an invalid label cannot leave a request partly applied.
pub(crate) fn checked_label(label: Option<&str>) -> Result<Option<Box<str>>, AdminAnswer> {
    let Some(label) = label.map(str::trim).filter(|label| !label.is_empty()) else {
        return Ok(None);
    };
    if label.chars().count() > LABEL_CHARACTERS_MAX || label.contains(char::is_control) {
        return Err(broken(
            &Rule::new("label").with_max(LABEL_CHARACTERS_MAX).at("/label"),
            format!("A label has at most {LABEL_CHARACTERS_MAX} characters, and no control characters."),
            "the label is invalid",
            "use one short line, such as \"billing worker\"",
        ));
    }
    Ok(Some(label.into()))
}
