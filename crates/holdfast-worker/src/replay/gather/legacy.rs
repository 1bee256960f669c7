//! Readers of the gathers that the libraries of 0.2.0 left in the history of a workflow, which may still be waiting.

use serde::Deserialize;

use crate::client::part::{Part, PartType};
use crate::replay::child::FailedChild;
use crate::replay::run::Run;

/// Alphabet of the formats in which each distinct error code is abbreviated to one character (a mark).
const MARKS: &[u8] = b"0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

/// The record of a gather in a format that only one library wrote.
#[derive(Deserialize)]
#[serde(untagged)]
pub(super) enum LegacyRecord {
    /// Python's format for many failures: a hexadecimal number with one bit per child.
    Bits { failed_bits: String },
    /// The format of Node.js: one mark per child, and the state and error code that each mark stands for.
    MarksWithStates {
        failed: String,
        errors: Vec<(String, String)>,
    },
    /// Rust's format: one mark per child, and the error code that each mark stands for.
    Marks { places: String, codes: Vec<String> },
}

impl LegacyRecord {
    pub(super) fn failures(&self) -> Vec<FailedChild<'_>> {
        match self {
            Self::Bits { failed_bits } => set_bits(failed_bits)
                .map(|place| FailedChild {
                    place,
                    state: None,
                    code: None,
                })
                .collect(),
            Self::MarksWithStates { failed, errors } => marked(failed)
                .map(|(place, number)| FailedChild {
                    place,
                    state: errors.get(number).map(|(state, _)| state.as_str()),
                    code: errors.get(number).map(|(_, code)| code.as_str()),
                })
                .collect(),
            Self::Marks { places, codes } => marked(places)
                .map(|(place, number)| FailedChild {
                    place,
                    state: None,
                    code: codes.get(number).map(String::as_str),
                })
                .collect(),
        }
    }
}

/// Returns whether an earlier run continued past a gather after these children had ended, without recording an outcome.
pub(super) fn was_passed(run: &Run, children: &[Part]) -> bool {
    let ended = children.iter().filter_map(|child| child.ended.as_deref()).max();
    let mut later = run
        .history
        .parts()
        .filter(|part| !part.is(PartType::Signal) && part.started.as_deref() >= ended);
    ended.is_some() && later.any(|part| !run.names.contains(&part.name))
}

/// Returns the positions of the bits that are set in a hexadecimal number.
fn set_bits(number: &str) -> impl Iterator<Item = usize> {
    number.chars().rev().enumerate().flat_map(|(position, digit)| {
        let value = digit.to_digit(16).unwrap_or(0);
        let bits = (0..4_usize).filter(move |bit| value >> bit & 1 == 1);
        bits.map(move |bit| 4 * position + bit)
    })
}

/// Returns the index of each child that has a mark, with the mark's position in [`MARKS`].
fn marked(places: &str) -> impl Iterator<Item = (usize, usize)> {
    let number = |(place, mark): (usize, u8)| Some((place, MARKS.iter().position(|known| *known == mark)?));
    places.bytes().enumerate().filter_map(number)
}
