//! The command line of `cargo xtask test`.

use anyhow::{Context, Result, bail, ensure};

use super::runner::ALL;
use super::tier::Tier;
use crate::build::Scope;

const USAGE: &str = "usage: cargo xtask test [--suite NAME... | --rest | --all | --changed [COMMIT] | [--test NAME] [--only FILTER]] \
                     [--short] [--partition K/N] [--strict] [--install-system]";

/// The tests selected on the command line.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Selection<'a> {
    Tiers(Vec<Tier>),
    Changed(Option<&'a str>),
    /// The tests that match a filter, in one integration target or in the whole workspace.
    Only(Scope<'a>, &'a str),
}

/// Part `number` of a run that is split into `count` parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Partition {
    pub(super) number: usize,
    pub(super) count: usize,
}

impl Partition {
    fn parse(text: &str) -> Option<Self> {
        let (number, count) = text.split_once('/')?;
        let number = number.parse().ok()?;
        let count = count.parse().ok()?;
        (1..=count).contains(&number).then_some(Self { number, count })
    }
}

/// The parsed command line.
#[derive(Debug)]
pub(super) struct Options<'a> {
    pub(super) selection: Selection<'a>,
    pub(super) partition: Option<Partition>,
    /// Whether the suites leave out their long runs.
    pub(super) is_short: bool,
    pub(super) is_strict: bool,
    pub(super) may_change_system: bool,
}

impl<'a> Options<'a> {
    pub(super) fn parse(words: &[&'a str]) -> Result<Self> {
        let mut tiers = Vec::new();
        let mut selections = Vec::new();
        let mut is_short = false;
        let mut is_strict = false;
        let mut may_change_system = false;
        let mut target = None;
        let mut filter = None;
        let mut partition = None;

        let mut words = words.iter().copied().peekable();
        while let Some(word) = words.next() {
            let mut value = || words.next_if(|word| !word.starts_with("--"));
            match word {
                "--suite" => tiers.push(Tier::suite_named(value().context(USAGE)?)?),
                "--rest" => tiers.extend(Tier::SUITES),
                "--all" => tiers.extend([Tier::First].into_iter().chain(Tier::SUITES)),
                "--changed" => selections.push(Selection::Changed(value())),
                "--test" if target.is_none() => target = Some(value().context(USAGE)?),
                "--only" if filter.is_none() => filter = Some(value().context(USAGE)?),
                "--partition" => partition = Some(value().and_then(Partition::parse).context(USAGE)?),
                "--short" => is_short = true,
                "--strict" => is_strict = true,
                "--install-system" => may_change_system = true,
                _ => bail!(USAGE),
            }
        }

        if !tiers.is_empty() {
            selections.push(Selection::Tiers(tiers));
        }
        if target.is_some() || filter.is_some() {
            let scope = target.map_or(Scope::Workspace, Scope::Target);
            selections.push(Selection::Only(scope, filter.unwrap_or(ALL)));
        }

        ensure!(selections.len() <= 1, USAGE);
        let selection = selections.pop().unwrap_or(Selection::Tiers(vec![Tier::First]));

        let has_first_tier = matches!(&selection, Selection::Tiers(tiers) if tiers.contains(&Tier::First));
        ensure!(
            partition.is_none() || !has_first_tier,
            "the first tier runs in one piece; use --partition with --rest or --suite"
        );

        ensure!(
            !is_short || matches!(selection, Selection::Tiers(_)),
            "--short shortens whole suites; use it with --rest, --suite or --all"
        );

        Ok(Self {
            selection,
            partition,
            is_short,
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
    fn one_target_runs_whole_or_filtered() {
        let journal = Scope::Target("journal");
        assert_eq!(
            parse("--test journal").unwrap().selection,
            Selection::Only(journal, ALL)
        );
        assert_eq!(
            parse("--only x --test journal").unwrap().selection,
            Selection::Only(journal, "x")
        );
    }

    #[test]
    fn suites_run_in_parts_but_the_first_tier_does_not() {
        let partition = parse("--rest --partition 2/3").unwrap().partition;
        assert_eq!(partition, Some(Partition { number: 2, count: 3 }));
        for line in [
            "--partition 1/2",
            "--all --partition 1/2",
            "--rest --partition 0/2",
            "--rest --partition 3/2",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn mistakes_are_refused() {
        for line in [
            "--suite",
            "--suite first",
            "--only",
            "--rest --only x",
            "--rest --test x",
            "--short --only x",
            "sim",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}
