//! The command line of `cargo xtask test`.

use anyhow::{Context, Result, bail, ensure};

use super::tier::Tier;

const USAGE: &str = "usage: cargo xtask test [--suite NAME... | --rest | --all | --changed [COMMIT] | --only FILTER] \
                     [--strict] [--install-system]";

/// Which tests are to run.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Selection<'a> {
    Tiers(Vec<Tier>),
    Changed(Option<&'a str>),
    Only(&'a str),
}

/// The parsed command line.
#[derive(Debug)]
pub(super) struct Options<'a> {
    pub(super) selection: Selection<'a>,
    pub(super) is_strict: bool,
    pub(super) may_change_system: bool,
}

impl<'a> Options<'a> {
    pub(super) fn parse(words: &[&'a str]) -> Result<Self> {
        let (mut tiers, mut selections) = (Vec::new(), Vec::new());
        let (mut is_strict, mut may_change_system) = (false, false);
        let mut words = words.iter().copied().peekable();
        while let Some(word) = words.next() {
            let mut value = || words.next_if(|word| !word.starts_with("--"));
            match word {
                "--suite" => tiers.push(Tier::suite_named(value().context(USAGE)?)?),
                "--rest" => tiers.extend(Tier::SUITES),
                "--all" => tiers.extend([Tier::First].into_iter().chain(Tier::SUITES)),
                "--changed" => selections.push(Selection::Changed(value())),
                "--only" => selections.push(Selection::Only(value().context(USAGE)?)),
                "--strict" => is_strict = true,
                "--install-system" => may_change_system = true,
                _ => bail!(USAGE),
            }
        }
        if !tiers.is_empty() {
            selections.push(Selection::Tiers(tiers));
        }
        ensure!(selections.len() <= 1, USAGE);
        Ok(Self {
            selection: selections.pop().unwrap_or(Selection::Tiers(vec![Tier::First])),
            is_strict,
            may_change_system,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Options<'_>> {
        Options::parse(&line.split_whitespace().collect::<Vec<_>>())
    }

    #[test]
    fn the_default_is_the_first_tier_without_changes_to_the_system() {
        let options = parse("").unwrap();
        assert_eq!(options.selection, Selection::Tiers(vec![Tier::First]));
        assert!(!options.may_change_system && !parse("--all --strict").unwrap().may_change_system);
    }

    #[test]
    fn a_flag_is_not_taken_for_a_commit() {
        let options = parse("--changed --strict").unwrap();
        assert_eq!(
            (options.selection, options.is_strict),
            (Selection::Changed(None), true)
        );
    }

    #[test]
    fn mistakes_are_refused() {
        for line in ["--suite", "--suite first", "--only", "--rest --only x", "sim"] {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}
