//! Options for authentication between the nodes of a cluster.

use std::path::PathBuf;

use crate::declared_option::DeclaredOption;
use crate::error::ConfigError;
use crate::raw_options::RawOptions;
use crate::secret::{self, ClusterSecret};
use crate::sources::{Environment, ReadFile};
use crate::table::cluster as table;

/// Minimum length of a secret that resists brute-force guessing.
const SECRET_BYTES_MIN: usize = 32;

/// The method by which the nodes of a cluster authenticate each other.
#[derive(Debug, Clone)]
pub enum ClusterSecurity {
    /// Certificates signed by one certificate authority. The files have not been read yet.
    Tls {
        /// The authority's certificate, in PEM.
        ca: PathBuf,
        /// This node's certificate, in PEM.
        cert: PathBuf,
        /// This node's private key, in PEM.
        key: PathBuf,
    },
    /// A secret that all nodes share.
    Secret {
        /// The current secret. A secret shorter than 32 bytes causes an error, or only a warning if an alias variable
        /// set it. The length is measured before trimming.
        current: ClusterSecret,
        /// The secret that `current` replaces, which is still accepted.
        previous: Option<ClusterSecret>,
    },
    /// No authentication.
    Insecure,
}

pub(crate) fn check(
    raw: &RawOptions,
    environment: Environment<'_>,
    read_file: ReadFile<'_>,
    warnings: &mut Vec<String>,
) -> Result<ClusterSecurity, ConfigError> {
    let may_be_insecure = raw.boolean(&table::ALLOW_INSECURE)?;
    let read = |option: &'static DeclaredOption| {
        raw.given(option)
            .map(|text| secret::read_text(option.name, text, &raw.origin(option), environment, read_file))
            .transpose()
    };

    let security = if let Some(certificates) = certificates(raw)? {
        for unused in [&table::SECRET, &table::SECRET_PREVIOUS] {
            if raw.given(unused).is_some() {
                warnings.push(format!(
                    "{} is not used, because the nodes authenticate by certificates (cluster.tls_cert): leave out \
                     one of the two",
                    unused.name
                ));
            }
        }
        certificates
    } else if let Some(current) = read(&table::SECRET)? {
        check_length(
            raw,
            current.untrimmed.as_ref().unwrap_or(&current.trimmed).len(),
            warnings,
        )?;

        let previous = read(&table::SECRET_PREVIOUS)?.map(|text| text.trimmed);
        // A short previous secret only causes a warning, because rotating away from a short secret requires setting it
        // here.
        if let Some(previous) = previous.as_ref().filter(|text| text.len() < SECRET_BYTES_MIN) {
            let length = previous.len();
            warnings.push(format!(
                "cluster.secret_previous has {length} bytes and is easier to guess than the new secret: leave it \
                 out as soon as all nodes have the new one"
            ));
        }

        ClusterSecurity::Secret {
            current: ClusterSecret::new(current.trimmed),
            previous: previous.map(ClusterSecret::new),
        }
    } else {
        check_insecure(raw, may_be_insecure, warnings)?;
        return Ok(ClusterSecurity::Insecure);
    };

    if may_be_insecure {
        warnings.push(
            "cluster.allow_insecure has no effect now, but would let this node start without authentication if the \
             secret or the certificates went missing: leave it out"
                .to_owned(),
        );
    }
    Ok(security)
}

/// Returns the paths of the three TLS files, or `None` if none is set. Fails if only some are set.
fn certificates(raw: &RawOptions) -> Result<Option<ClusterSecurity>, ConfigError> {
    let path = |option| raw.parse_given(option, |text| (!text.is_empty()).then(|| PathBuf::from(text)));
    let options = [&table::TLS_CA, &table::TLS_CERT, &table::TLS_KEY];
    let [ca, cert, key] = [path(options[0])?, path(options[1])?, path(options[2])?];
    if let (Some(ca), Some(cert), Some(key)) = (ca, cert, key) {
        return Ok(Some(ClusterSecurity::Tls { ca, cert, key }));
    }

    let (given, missing): (Vec<&DeclaredOption>, Vec<&DeclaredOption>) = options
        .into_iter()
        .partition(|option| raw.given(option).is_some());
    if given.is_empty() {
        return Ok(None);
    }

    let names: Vec<&str> = missing.iter().map(|option| option.name).collect();
    let error = ConfigError::new(
        format!("{} must be set too", names.join(" and ")),
        "a node authenticates with its certificate and key, and checks the others against the CA",
        "set all three of cluster.tls_ca, cluster.tls_cert and cluster.tls_key, or none",
    );
    Err(given
        .into_iter()
        .fold(error, |error, option| error.at(raw.origin(option))))
}

fn check_length(raw: &RawOptions, length: usize, warnings: &mut Vec<String>) -> Result<(), ConfigError> {
    if length >= SECRET_BYTES_MIN {
        return Ok(());
    }

    let Some(variable) = raw.alias(&table::SECRET) else {
        return Err(ConfigError::new(
            "cluster.secret is too short",
            format!("it has {length} bytes; fewer than {SECRET_BYTES_MIN} can be guessed from captured network traffic"),
            "create one with: openssl rand -hex 32",
        )
        .at(raw.origin(&table::SECRET)));
    };

    warnings.push(format!(
        "WEAK CLUSTER SECRET: {variable} has {length} bytes; fewer than {SECRET_BYTES_MIN} can be guessed from captured \
         network traffic: create one with `openssl rand -hex 32`, and set HOLDFAST_CLUSTER_SECRET_PREVIOUS to the old one \
         while you restart the nodes"
    ));
    Ok(())
}

/// Rejects a cluster without authentication, unless `cluster.allow_insecure` is set.
fn check_insecure(
    raw: &RawOptions,
    may_be_insecure: bool,
    warnings: &mut Vec<String>,
) -> Result<(), ConfigError> {
    if raw.given(&table::SECRET_PREVIOUS).is_some() {
        return Err(ConfigError::new(
            "cluster.secret_previous is set and cluster.secret is not",
            "the previous secret only works together with a new one",
            "set cluster.secret to the new secret",
        )
        .at(raw.origin(&table::SECRET_PREVIOUS)));
    }

    if may_be_insecure {
        warnings.push(
            "INSECURE CLUSTER: without a secret or certificates, anyone who can reach cluster.listen can read every \
             message and change everything: set cluster.secret, except for tests on one machine"
                .to_owned(),
        );
        return Ok(());
    }

    Err(ConfigError::new(
        "the cluster has no secret and no certificates",
        "anyone who can reach cluster.listen could read every message and change everything",
        "run `openssl rand -hex 32` once, and set HOLDFAST_CLUSTER_SECRET to its output on all nodes; for a test on \
         one machine, set HOLDFAST_CLUSTER_ALLOW_INSECURE=true instead. If the cluster already exists and this node has \
         lost its data directory, create no secret, but see `holdfast cluster join --help`",
    )
    .at(raw.origin(&table::LISTEN)))
}
