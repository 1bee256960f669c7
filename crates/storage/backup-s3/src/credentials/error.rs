//! The errors of choosing a source of credentials, and of fetching credentials from the source.

use std::error::Error as StdError;
use std::{fmt, iter};

use aws_credential_types::provider::error::CredentialsError;
use backup::{Error, Fault};

/// The reason why the settings yield no credential provider.
#[derive(Debug)]
pub(crate) enum Rejection {
    /// A setting has a malformed value.
    Invalid(Error),
    /// No source is set, or the first source is incomplete or unsupported. The text is advice for the user.
    NoCredentials(String),
}

impl From<Error> for Rejection {
    fn from(error: Error) -> Self {
        Self::Invalid(error)
    }
}

/// A failure to fetch credentials. It is passed through `object_store` as the source of an error.
#[derive(Debug, Clone)]
pub(crate) struct CredentialError {
    pub(crate) fault: Fault,
    pub(super) cause: String,
}

impl CredentialError {
    pub(super) fn denied(cause: impl Into<String>) -> Self {
        Self {
            fault: Fault::Denied,
            cause: cause.into(),
        }
    }

    pub(super) fn unavailable(cause: impl Into<String>) -> Self {
        Self {
            fault: Fault::Unavailable,
            cause: cause.into(),
        }
    }

    /// Puts the failed operation before the cause.
    pub(super) fn with_context(self, context: &str) -> Self {
        Self {
            fault: self.fault,
            cause: format!("{context}: {}", self.cause),
        }
    }
}

impl fmt::Display for CredentialError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.cause)
    }
}

impl StdError for CredentialError {}

impl From<CredentialsError> for CredentialError {
    /// Converts an error of `aws-config`. The outermost error is left out, because that error only names a category.
    fn from(error: CredentialsError) -> Self {
        let error: &(dyn StdError + 'static) = &error;
        let causes = || iter::successors(Some(error.source().unwrap_or(error)), |cause| (*cause).source());

        match causes().find_map(|cause| cause.downcast_ref::<Self>()) {
            Some(of_connector) => of_connector.clone(),
            None => {
                let texts: Vec<String> = causes().map(ToString::to_string).collect();
                Self::denied(texts.join(": "))
            }
        }
    }
}

impl From<CredentialError> for object_store::Error {
    fn from(error: CredentialError) -> Self {
        Self::Generic {
            store: "credentials",
            source: Box::new(error),
        }
    }
}
