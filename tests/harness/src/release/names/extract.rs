//! Collects all public names of a version, and finds the released names that the version lacks.

use std::path::Path;

use anyhow::Result;

use super::list::{Kind, Names};
use super::{commands, libraries, references, tour};
use crate::release::content::Abilities;
use crate::release::program::Program;

/// Returns the names of the version that has this binary and this source tree.
pub fn extract_names(program: &Program, source: &Path) -> Result<Names> {
    extract(program, source, true)
}

/// Returns the names like [`extract_names`], except for fields that only appear over Redis. No Redis needs to be
/// installed.
pub fn extract_names_without_redis(program: &Program, source: &Path) -> Result<Names> {
    extract(program, source, false)
}

fn extract(program: &Program, source: &Path, uses_redis: bool) -> Result<Names> {
    let mut names = Names::default();
    commands::add(program, &mut names)?;
    references::add(source, &mut names)?;
    libraries::add(source, &mut names)?;
    let mut abilities = abilities(&names);
    abilities.has_redis &= uses_redis;
    tour::add(program, abilities, &mut names)?;
    Ok(names)
}

/// Derives a version's features from the version's verbs.
pub(in crate::release) fn abilities(names: &Names) -> Abilities {
    let has = |verb: &str| names.contains(Kind::Commands, &format!("holdfast {verb}"));
    Abilities {
        has_jobs: has("jobs"),
        has_topics: has("topic"),
        has_redis: has("redis"),
        has_outbox: has("outbox"),
        has_level_15: has("partition"),
        has_level_21: has("role"),
        has_level_23: has("operator credentials"),
        has_level_26: has("sub replay"),
        has_sealing: has("role"),
        has_gathering: has("jobs signal"),
    }
}

/// Returns the names in `released` that are neither in `present` nor hidden aliases of `program`.
pub fn missing_names<'a>(
    program: &Program,
    present: &Names,
    released: &'a Names,
) -> Result<Vec<(Kind, &'a str)>> {
    let mut missing = Vec::new();
    for (kind, name) in released
        .iter()
        .filter(|(kind, name)| !present.contains(*kind, name))
    {
        if kind != Kind::Commands || !commands::is_hidden_alias(program, name)? {
            missing.push((kind, name));
        }
    }
    Ok(missing)
}
