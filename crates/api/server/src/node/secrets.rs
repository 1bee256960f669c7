//! Builds the objects that use the configured secrets to verify requests and to decrypt stored data.

use std::collections::BTreeSet;
use std::sync::Arc;

use admin_api::{Directory, Gate, SecretBox};
use api_router::Api;
use auth::{BEARER_KEY_ID, Mode, Verifier};
use broker::{Broker, Encryption};
use config::Options;
use identity::Issuers;

/// Minimum length of a secret that does not count as weak.
const SECRET_BYTES_MIN: usize = 12;
const DISTINCT_BYTES_MIN: usize = 5;

/// Creates the request [`Verifier`], and the [`Directory`] that supplies the verifier with accounts and keys.
pub(crate) fn directory(options: &Options) -> (Arc<Verifier>, Arc<Directory>) {
    let auth = &options.auth;
    let mode = if auth.dev { Mode::Dev } else { Mode::Keys };
    let verifier = Verifier::new(mode, options.server.region.clone(), auth.keys.iter().cloned());
    let verifier = Arc::new(verifier.with_previous_bearer(auth.api_key_previous.clone()));
    let directory = Directory::new(Arc::clone(&verifier), secret_box(options), auth.dev);
    (verifier, Arc::new(directory))
}

/// Lets the APIs issue and accept role sessions: the temporary credentials that STS returns for an issuer's token.
pub(crate) fn with_issuers(api: Api, options: &Options, directory: &Directory) -> Api {
    directory.open_sessions_with(api.core.broker(), options.auth.dev);
    api.with_issuers(Issuers::new(&options.auth.issuers))
}

pub(crate) fn gate(options: &Options, directory: &Arc<Directory>, broker: &Broker) -> Gate {
    Gate::new(options.admin.token.clone(), options.auth.dev)
        .with_previous(options.admin.token_previous.clone())
        .with_viewer(options.admin.viewer_token.clone())
        .with_operators(directory, broker)
        .with_issuers(&options.auth.issuers)
}

pub(crate) fn encryption(options: &Options, directory: &Directory) -> Encryption {
    Encryption {
        is_on: options.store.encryption == config::Encryption::Seal,
        is_default: options.store.is_encryption_default,
        wrap: Some(directory.secrets.clone()),
    }
}

/// Returns the names of the options whose secrets are easy to guess. Previous secrets are ignored, because they are
/// being replaced.
pub(crate) fn weak_secrets(options: &Options) -> Vec<&'static str> {
    let is_weak = |secret: &[u8]| {
        let distinct: BTreeSet<_> = secret.iter().collect();
        secret.len() < SECRET_BYTES_MIN || distinct.len() < DISTINCT_BYTES_MIN
    };

    let auth = &options.auth;
    let token = options.admin.token.as_ref();
    let mut secrets: Vec<_> = auth
        .seal_key
        .as_ref()
        .map(|key| ("auth.seal_key", key.expose()))
        .into_iter()
        .collect();

    // A development server does not check the token or the access keys.
    if !auth.dev {
        secrets.extend(token.map(|token| ("admin.token", token.expose())));
        let viewer_token = options.admin.viewer_token.as_ref();
        secrets.extend(viewer_token.map(|token| ("admin.viewer_token", token.expose())));
        secrets.extend(auth.keys.iter().map(|key| {
            let is_api_key = key.access_key_id == BEARER_KEY_ID;
            let option = if is_api_key {
                "auth.api_key"
            } else {
                "secret_access_key"
            };
            (option, key.secret.expose().as_bytes())
        }));
    }

    let mut weak: Vec<_> = secrets
        .into_iter()
        .filter_map(|(option, secret)| is_weak(secret).then_some(option))
        .collect();
    weak.dedup();
    weak
}

/// Adds a warning to the options for each weak secret. The warning reveals nothing else about the secret, not even its
/// length.
pub(crate) fn warn_of_weak_secrets(mut options: Options) -> Options {
    let warnings = weak_secrets(&options).into_iter().map(|option| {
        format!(
            "{option} is weak, so it can be guessed: replace it with the output of `openssl rand -hex 32`, as in \
             `holdfast docs runbooks weak-secrets`"
        )
    });
    options.warnings.extend(warnings);
    options
}

/// Returns the [`SecretBox`] that decrypts stored secrets with the configured seal keys.
fn secret_box(options: &Options) -> SecretBox {
    SecretBox::new(
        options.auth.seal_key.as_ref(),
        options.auth.seal_key_previous.as_ref(),
    )
}
