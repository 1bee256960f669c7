//! The configuration file of servers at feature level 21 and above, with the files that their clients need.
//!
//! Each archive holds a copy of these files, so the current build is also tested on the release's configuration. The
//! keys protect only test data.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use anyhow::Result;
use serde_json::json;

/// The configuration file. If the file exists in a site's directory, the server reads the seal key from the file.
pub(super) const CONFIG_FILE: &str = "server.toml";
/// The token with which a workload assumes a role.
pub(super) const TOKEN_FILE: &str = "workload.jwt";
const JWKS_FILE: &str = "jwks.json";
/// All files that [`Settings::write`] writes.
pub(super) const FILES: [&str; 3] = [CONFIG_FILE, TOKEN_FILE, JWKS_FILE];

/// The initial seal key, with or without a configuration file. Stored data depends on the key, so never change the
/// value.
pub(super) const SEAL_KEY: &str = "seal key of the release fixtures, no secret";
/// The seal key that replaces [`SEAL_KEY`] in a rotation.
pub(super) const NEW_SEAL_KEY: &str = "rotated seal key of the release fixtures, no secret";

/// A workload token with the subject `shop:worker`, which expires in the year 2200.
const TOKEN: &str = "eyJhbGciOiJFUzI1NiIsImtpZCI6IjEifQ.\
    eyJpc3MiOiJodHRwczovL2lzc3Vlci5pbnZhbGlkIiwiYXVkIjoiaG9sZGZhc3QiLCJzdWIiOiJzaG9wOndvcmtlciIsImV4cCI6NzI1ODExODQwMH0.\
    Tb7v_m7yoJLWd2g9StY0ICRRjRrd16fe4zEDYH4A0X47Y59h8ZWg4kdvo19_Y48aQw2GHQR46RWomPYr4VIOnA";

/// The settings that differ between starts of a server.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    pub(super) seal_key: &'static str,
    pub(super) previous_seal_key: Option<&'static str>,
    pub(super) encrypts: bool,
    /// The address of the issuer `people`. The server connects to this address, so archives never contain one.
    pub(super) sign_in: Option<SocketAddr>,
}

impl Settings {
    /// The settings of a new server: no encryption, and only the issuer `workloads`.
    pub(super) const PLAIN: Self = Self {
        seal_key: SEAL_KEY,
        previous_seal_key: None,
        encrypts: false,
        sign_in: None,
    };

    /// Writes the files into a site's directory. The settings take effect at the next server start.
    pub(super) fn write(self, home: &Path) -> Result<()> {
        let encryption = if self.encrypts { "seal" } else { "off" };
        let mut lines = vec![
            format!("[store]\nencryption = {encryption:?}"),
            format!("[auth]\nseal_key = {:?}", self.seal_key),
        ];
        lines.extend(
            self.previous_seal_key
                .map(|key| format!("seal_key_previous = {key:?}")),
        );
        // The issuer's keys are in a file, so the server never contacts this URL.
        lines.push(issuer(&[
            ("name", "workloads"),
            ("url", "https://issuer.invalid"),
            ("audience", "holdfast"),
            ("jwks_file", JWKS_FILE),
        ]));
        if let Some(address) = self.sign_in {
            lines.push(issuer(&[
                ("name", "people"),
                ("url", &format!("http://{address}")),
                ("client_id", "holdfast"),
                ("redirect_url", &format!("http://{address}/console/")),
            ]));
        }

        fs::write(home.join(CONFIG_FILE), lines.join("\n") + "\n")?;

        let key = json!({
            "kty": "EC", "crv": "P-256", "alg": "ES256", "kid": "1",
            "x": "GVYSjD1lm-YKd0Ci8uBLAUhRCkyjUKO4ec3k6NY8YRE", "y": "3CxbblO6I44z3O3RrVanjbPbfhKIf13edN87Xf3tKpo",
        });
        fs::write(home.join(JWKS_FILE), json!({ "keys": [key] }).to_string())?;
        Ok(fs::write(home.join(TOKEN_FILE), TOKEN)?)
    }
}

/// The configuration file of an unpacked archive, which decides how the store is opened.
#[derive(Debug)]
pub(super) struct Configuration(String);

impl Configuration {
    /// Returns a configuration that sets nothing, and so has no seal key.
    pub(super) const fn empty() -> Self {
        Self(String::new())
    }

    /// Reads the configuration in a site's directory. A server without a file has only [`SEAL_KEY`].
    pub(super) fn read(home: &Path) -> Result<Self> {
        let path = home.join(CONFIG_FILE);
        if path.exists() {
            Ok(Self(fs::read_to_string(path)?))
        } else {
            Ok(Self::empty().with_seal_key())
        }
    }

    /// Writes the file. The settings take effect at the next server start.
    pub(super) fn write(&self, home: &Path) -> Result<()> {
        Ok(fs::write(home.join(CONFIG_FILE), &self.0)?)
    }

    /// Returns whether today's server encrypts with this configuration.
    pub(super) fn encrypts(&self) -> bool {
        self.0.contains("seal_key") && !self.0.contains(r#"encryption = "off""#)
    }

    /// Returns the configuration without `store.encryption`, and with [`SEAL_KEY`] if it had no seal key.
    pub(super) fn with_seal_key(&self) -> Self {
        if self.0.contains("seal_key") {
            let lines = self.0.split_inclusive('\n');
            Self(lines.filter(|line| !line.starts_with("encryption")).collect())
        } else {
            Self(format!("{}[auth]\nseal_key = {SEAL_KEY:?}\n", self.0))
        }
    }
}

fn issuer(fields: &[(&str, &str)]) -> String {
    let lines: Vec<_> = fields
        .iter()
        .map(|(name, value)| format!("{name} = {value:?}"))
        .collect();
    format!("[[auth.issuers]]\n{}", lines.join("\n"))
}
