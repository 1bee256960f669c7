//! Extra rules for a filter policy that is being set, beyond valid syntax. Stored policies are exempt from these rules.

use queue_core::Texts;
use topics::Filter;

use crate::context::{Caller, Context};
use crate::error::{SnsError, invalid};

/// Checks the filter policy in a subscription's attributes, if there is a policy.
pub(crate) fn check_new(context: &Context<'_>, attributes: &Texts) -> Result<(), SnsError> {
    // Skip the limit on the number of filter keys for operators, who import definitions. Earlier versions may have
    // exported policies with more keys.
    if !matches!(context.caller, Caller::Operator(_))
        && let Some(filter) = Filter::from_attributes(attributes).map_err(invalid)?
    {
        filter.check_keys().map_err(invalid)?;
    }
    Ok(())
}
