//! A build that stores more than a release has a higher version, so users can tell which upgrade steps apply.

use anyhow::{Context, Result};
use harness::release::{Program, Version};

use super::fixtures;

#[test]
fn the_version_rises_with_the_feature_level() -> Result<()> {
    let today = Version::of(&Program::of_this_build()?)?;
    for fixture in fixtures::all()? {
        today
            .check_against(&Version::read(&fixture)?)
            .with_context(|| fixture.display().to_string())?;
    }
    Ok(())
}

#[test]
fn a_version_that_has_not_risen_is_noticed() {
    let version = |number: &str, feature_level| Version {
        number: number.to_owned(),
        feature_level,
    };
    let release = version("0.9.0", 15);
    for (number, level, is_allowed) in [
        ("0.9.0", 15, true),
        ("0.9.0", 16, false),
        ("0.8.1", 16, false),
        ("0.9.0-rc.1", 16, false),
        ("0.9.1", 16, true),
        ("0.10.0", 16, true),
    ] {
        let result = version(number, level).check_against(&release);
        assert_eq!(result.is_ok(), is_allowed, "{number} at level {level}");
    }
}
