//! Decodes the output of a recorded part for the handler or an undo.

use serde::de::DeserializeOwned;

use crate::client::handle_scope::HandleSource;
use crate::client::part::Part;
use crate::replay::child::reject_lost;
use crate::values::error::JobError;

pub(super) fn decode<T: DeserializeOwned>(part: &Part, handles: &HandleSource) -> Result<T, JobError> {
    reject_lost(part)?;
    let (output, _) = handles.enter(|| part.output());
    output.map_err(|error| {
        let message = format!("cannot decode the {} {}: {error}", part.part_type, part.name);
        JobError::permanent("invalid_output", message)
    })
}
