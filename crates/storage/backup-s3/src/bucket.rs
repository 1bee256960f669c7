//! Blocking access to the objects below one S3 prefix, with errors translated to backup errors.

use std::collections::BTreeMap;
use std::error::Error as StdError;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::{Arc, LazyLock, mpsc};
use std::{env, fmt, iter};

use backup::{Error, Fault, Piece};
use bytes::Bytes;
use client::Element;
use object_store::aws::AmazonS3;
use object_store::client::HttpError;
use object_store::path::Path;
use object_store::{GetOptions, ObjectMeta, ObjectStore, ObjectStoreExt, PutMode, RetryError};
use parking_lot::Mutex;
use tokio::runtime::{Builder, Runtime};

use crate::correction::Correction;
use crate::credentials::CredentialError;
use crate::environment::Environment;
use crate::host::Host;
use crate::settings::Settings;

/// Maximum number of [`Correction`]s applied for one request: one of each kind, plus a second change of region.
const CORRECTIONS_MAX: usize = 3;

/// The runtime for S3 requests. It has its own thread, so that a caller may block inside another runtime, as a restore
/// into Redis does.
static RUNTIME: LazyLock<io::Result<Runtime>> =
    LazyLock::new(|| Builder::new_multi_thread().worker_threads(1).enable_all().build());

/// A blocking client for the objects below one prefix of an S3 bucket.
#[derive(Debug, Clone)]
pub(crate) struct Bucket {
    /// The client, or a hint for the user if there are no credentials. Missing credentials are not reported until the
    /// first request, so that mistakes in the arguments are reported earlier.
    client: Result<Arc<Mutex<Client>>, String>,
    prefix: Path,
}

/// The `object_store` client, with the settings that it was built from.
struct Client {
    s3: AmazonS3,
    settings: Settings,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.s3)
    }
}

impl Bucket {
    /// Creates a client for an address of the form `BUCKET/PREFIX`.
    pub(crate) fn new(address: &str, allows_instance_role: bool, host: &dyn Host) -> Result<Self, Error> {
        let (name, prefix) = address.split_once('/').unwrap_or((address, ""));
        let is_plain = name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
        if !is_plain || !name.starts_with(char::is_alphanumeric) || name.starts_with("xn--") {
            return Err(Fault::Invalid
                .because("expected s3://BUCKET/PREFIX, with letters, digits, dots and hyphens in BUCKET"));
        }

        let prefix = Path::parse(prefix)
            .map_err(|error| Fault::Invalid.because(format!("the prefix is invalid: {error}")))?;

        let variables = |name: &str| env::var(name).ok();
        let environment = Environment::new(&variables)?;
        let client = match Settings::read(name, &environment, allows_instance_role, host)? {
            Ok(settings) => Ok(Arc::new(Mutex::new(Client {
                s3: settings.client()?,
                settings,
            }))),
            Err(advice) => Err(advice),
        };
        Ok(Self { client, prefix })
    }

    /// Runs `requests` for one object, and blocks until they finish. If the store's response yields a [`Correction`] (a
    /// client setting to change, such as the region), reconfigures the client and repeats the requests.
    pub(crate) fn call<T, F>(&self, name: &str, requests: impl Fn(AmazonS3, Path) -> F) -> io::Result<T>
    where
        T: Send + 'static,
        F: Future<Output = object_store::Result<T>> + Send + 'static,
    {
        let client = self
            .client
            .as_ref()
            .map_err(|advice| Fault::Denied.because(format!("there are no credentials for S3; {advice}")))?;
        let client = || client.lock();
        let path = Path::parse(format!("{}/{name}", self.prefix)).map_err(io::Error::other)?;
        let runtime = RUNTIME.as_ref().map_err(io::Error::other)?;

        let mut answers = Vec::new();
        while answers.len() <= CORRECTIONS_MAX {
            let s3 = client().s3.clone();
            let (sender, receiver) = mpsc::channel();
            let requests = requests(s3, path.clone());
            runtime.spawn(async move { sender.send(requests.await).is_ok() });

            let error = match receiver.recv().map_err(io::Error::other)? {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            let Some(correction) = causes(&error).find_map(|cause| cause.downcast_ref::<Correction>()) else {
                return Err(translate(&error, &path));
            };

            answers.push(correction.to_string());
            let mut client = client();
            client.settings.correct(correction);
            client.s3 = client.settings.client()?;
        }

        answers.sort();
        answers.dedup();
        let cause = format!(
            "for /{path}, the store keeps answering {}",
            answers.join(", and ")
        );
        Err(Fault::Rejected.because(cause).into())
    }

    /// Returns the name and the length of each of the [`objects`](Self::objects).
    pub(crate) fn list(&self) -> io::Result<BTreeMap<String, u64>> {
        let objects = self.objects()?.into_iter();
        Ok(objects.map(|(name, object)| (name, object.size)).collect())
    }

    /// Lists the objects directly below the prefix. Objects further down are skipped, because they may be another
    /// server's backups.
    pub(crate) fn objects(&self) -> io::Result<BTreeMap<String, ObjectMeta>> {
        let listed = self.call("", |client, prefix| async move {
            client.list_with_delimiter(Some(&prefix)).await
        });
        let listed = listed.map_err(|error| {
            if error.kind() == ErrorKind::NotFound {
                Fault::NoBucket.because(error.to_string()).into()
            } else {
                error
            }
        })?;

        let objects = listed
            .objects
            .into_iter()
            .filter(|object| object.location != self.prefix);
        Ok(objects
            .filter_map(|object| Some((object.location.filename()?.to_owned(), object)))
            .collect())
    }

    pub(crate) fn read(&self, name: &str, range: Range<u64>) -> io::Result<Piece> {
        let options = GetOptions {
            range: Some(range.into()),
            ..GetOptions::default()
        };

        let read = self.call(name, |client, path| {
            let options = options.clone();
            async move {
                let found = client.get_opts(&path, options).await?;
                Ok(Piece {
                    file_bytes: found.meta.size,
                    bytes: found.bytes().await?.into(),
                })
            }
        });

        match read {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(Piece::default()),
            read => read,
        }
    }

    /// Writes an object and returns its ETag. Returns `None` if the write condition in `mode` is not met.
    pub(crate) fn put(&self, name: &str, bytes: Bytes, mode: PutMode) -> io::Result<Option<String>> {
        self.call(name, |client, path| {
            let bytes = bytes.clone();
            let mode = mode.clone();
            async move {
                let is_conditional = mode != PutMode::Overwrite;
                match client.put_opts(&path, bytes.into(), mode.into()).await {
                    Ok(written) => Ok(Some(written.e_tag.unwrap_or_default())),
                    Err(
                        object_store::Error::AlreadyExists { .. } | object_store::Error::Precondition { .. },
                    ) if is_conditional => Ok(None),
                    Err(error) => Err(error),
                }
            }
        })
    }

    pub(crate) fn delete(&self, name: &str) -> io::Result<()> {
        self.call(name, |client, path| async move { client.delete(&path).await })
    }
}

/// Returns the backup error inside an I/O error from a [`Bucket`].
pub(crate) fn cause(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

/// Returns whether the store rejected a request as invalid, for example because the store does not support conditional
/// writes.
pub(crate) fn is_rejection(error: &io::Error) -> bool {
    matches!(
        cause(error),
        Some(Error::Location {
            fault: Fault::Rejected,
            ..
        })
    )
}

fn causes(error: &object_store::Error) -> impl Iterator<Item = &(dyn StdError + 'static)> {
    iter::successors(Some(error as &(dyn StdError + 'static)), |cause| {
        (*cause).source()
    })
}

fn translate(error: &object_store::Error, path: &Path) -> io::Error {
    if let Some(error) = causes(error).find_map(|cause| cause.downcast_ref::<CredentialError>()) {
        return error.fault.because(error.to_string()).into();
    }
    if let Some(cause) = causes(error).find_map(|cause| cause.downcast_ref::<HttpError>()?.source()) {
        return Fault::Unavailable.because(format!("cannot reach {cause}")).into();
    }

    let answer = causes(error).find_map(|cause| cause.downcast_ref::<RetryError>());
    let Some((status, body)) = answer.and_then(|answer| Some((answer.status()?, answer.body()))) else {
        return Fault::Rejected.because(error.to_string()).into();
    };

    // Only `Code` and `Message` are shown, because other fields can quote the request with its session token.
    let document = Element::parse(body.unwrap_or_default().as_bytes()).unwrap_or_default();
    let [code, message] =
        ["Code", "Message"].map(|name| document.child(name).map_or("", |field| field.text.as_str()));
    let cause = match code {
        "" => format!("the store answers {status} for /{path}"),
        _ => format!(
            "the store answers {} {code} for /{path}: {message}",
            status.as_u16()
        ),
    };

    let fault = match (status.as_u16(), code) {
        (_, "InvalidObjectState") => {
            return Error::Archived {
                file: format!("/{path}"),
            }
            .into();
        }
        (_, "NoSuchBucket") => Fault::NoBucket,
        (404, _) => return io::Error::new(ErrorKind::NotFound, cause),
        (416, _) => return io::Error::new(ErrorKind::UnexpectedEof, cause),
        (507, _) | (_, "QuotaExceeded" | "XMinioAdminBucketQuotaExceeded") => Fault::Full,
        (401 | 403, _) | (_, "ExpiredToken" | "InvalidToken") => Fault::Denied,
        (501, _) => Fault::Rejected,
        (408 | 429 | 500.., _) | (_, "RequestTimeout") => Fault::Unavailable,
        _ => Fault::Rejected,
    };
    fault.because(cause).into()
}
