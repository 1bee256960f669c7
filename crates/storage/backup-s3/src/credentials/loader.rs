//! Runs `aws-config` on validated settings, in place of the process's environment and files.
//!
//! On its own, the library would treat an empty variable as set, send a token with the line break of its file, and send
//! an identity token to `AWS_ENDPOINT_URL`, which may name a queue server.

use std::collections::HashMap;
use std::path::Path;

use aws_config::{BehaviorVersion, ConfigLoader, Region};
use aws_credential_types::Credentials;
use aws_credential_types::provider::ProvideCredentials;
use aws_types::os_shim_internal::{Env, Fs};
use client::read_token_file;

use super::connector::Connector;
use super::error::CredentialError;

/// The variables that disable the last provider of the library's chain, which calls the instance metadata service.
const NO_INSTANCE_METADATA: [(&str, &str); 2] = [
    ("AWS_EC2_METADATA_DISABLED", "true"),
    ("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://127.0.0.1:0"),
];

/// The settings that the library sees.
pub(super) struct Loader {
    connector: Connector,
    region: Region,
    variables: HashMap<String, String>,
    token_file: Option<String>,
}

impl Loader {
    pub(super) fn new(connector: Connector, region: &str) -> Self {
        let variables = NO_INSTANCE_METADATA.map(|(name, value)| (name.to_owned(), value.to_owned()));
        Self {
            connector,
            region: Region::new(region.to_owned()),
            variables: variables.into(),
            token_file: None,
        }
    }

    pub(super) fn set(&mut self, variable: &str, value: impl Into<String>) {
        self.variables.insert(variable.to_owned(), value.into());
    }

    pub(super) fn set_token_file(&mut self, variable: &str, path: String) {
        self.set(variable, &path);
        self.token_file = Some(path);
    }

    /// Returns the library's loader, which sees no file.
    pub(super) fn config(&self) -> ConfigLoader {
        aws_config::defaults(BehaviorVersion::latest())
            .http_client(self.connector.clone())
            .region(self.region.clone())
            .env(Env::from(self.variables.clone()))
            .fs(Fs::from_slice(&[]))
    }

    /// Fetches credentials from the provider that the variables select.
    pub(super) async fn credentials(&self) -> Result<Credentials, CredentialError> {
        let Some(path) = &self.token_file else {
            return fetch(self.config()).await;
        };

        // The file is read for each renewal, because the platform rotates the token.
        let token = read_token_file(Path::new(path)).map_err(CredentialError::denied)?;
        let config = self
            .config()
            .fs(Fs::from_slice(&[(path.as_str(), token.as_str())]));

        fetch(config).await.map_err(|error| CredentialError {
            fault: error.fault,
            cause: error.cause.replace(&token, "TOKEN"),
        })
    }
}

async fn fetch(config: ConfigLoader) -> Result<Credentials, CredentialError> {
    let config = Box::pin(config.load()).await;
    let chain = config.credentials_provider().expect("the default chain is set");
    Ok(chain.provide_credentials().await?)
}
