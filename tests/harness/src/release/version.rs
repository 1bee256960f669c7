//! The version number and the feature level of a release or a binary.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};

use super::program::Program;
use super::site::Site;

const FILE: &str = "version.json";

/// The version number and the feature level of a build.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Version {
    /// The version number, such as `0.1.0`.
    #[serde(rename = "version")]
    pub number: String,
    /// The highest feature level that the build knows.
    pub feature_level: u32,
}

impl Version {
    /// Queries a binary for its version.
    pub fn of(program: &Program) -> Result<Self> {
        let mut site = Site::new(program)?;
        let mut answer = site.verb(None, "version --json")?;
        // Before 0.2.0, only a running server reports the feature level.
        if answer["feature_level"].is_null() {
            site.serve("data")?;
            answer = site.get("/api/v1/server")?;
        }
        Ok(serde_json::from_value(answer)?)
    }

    /// Reads the version of the fixture in this folder.
    pub fn read(fixture: &Path) -> Result<Self> {
        let path = fixture.join(FILE);
        let bytes = fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
        Ok(serde_json::from_slice(&bytes)?)
    }

    /// Returns the folder of the latest release in `releases`, among those whose version `is_eligible` accepts.
    pub fn latest_fixture(releases: &Path, is_eligible: impl Fn(&Self) -> bool) -> Result<PathBuf> {
        let mut fixtures = Vec::new();
        for entry in fs::read_dir(releases)? {
            let fixture = entry?.path();
            if fixture.join(FILE).exists() {
                let version = Self::read(&fixture)?;
                if is_eligible(&version) {
                    fixtures.push((version.feature_level, version.parts()?, fixture));
                }
            }
        }

        let (_, _, latest) = fixtures.into_iter().max().context("there is no such release")?;
        Ok(latest)
    }

    /// Writes the version into the folder of a fixture.
    pub(super) fn write(&self, fixture: &Path) -> Result<()> {
        Ok(fs::write(
            fixture.join(FILE),
            serde_json::to_string(self)? + "\n",
        )?)
    }

    /// Fails if the feature level has risen since `release` but the version number has not.
    pub fn check_against(&self, release: &Self) -> Result<()> {
        ensure!(
            self.feature_level <= release.feature_level || self.parts()? > release.parts()?,
            "the feature level has risen from {} to {}, so the version in Cargo.toml must be above {}; it is {}",
            release.feature_level,
            self.feature_level,
            release.number,
            self.number
        );
        Ok(())
    }

    /// Returns the major, minor and patch numbers. A suffix such as `-rc.1` does not make a version higher.
    fn parts(&self) -> Result<Vec<u32>> {
        let parts = self.number.split(['.', '-', '+']).take(3).map(str::parse);
        parts
            .collect::<Result<_, _>>()
            .with_context(|| format!("{} is no version number", self.number))
    }
}
