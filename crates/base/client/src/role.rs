//! The sessions of a role. All connections share one session, which is renewed before it expires.
//!
//! A renewal runs on its own thread, so it delays no call while the session is valid. A dropped call or a blocked
//! runtime cannot stall the renewal for other calls, such as a worker's heartbeats.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fmt, io, thread};

use parking_lot::Mutex;
use tokio::runtime::Builder;
use tokio::sync::watch;

use crate::credentials::SessionToken;
use crate::endpoint::Endpoint;
use crate::error::CallError;
use crate::signer::unix_seconds;
use crate::sts::{self, RoleSession};
use crate::web_identity::WebIdentity;

/// Minimum time between two renewals.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
/// Maximum delay before retrying a failed renewal, while the session is still valid.
const BACKOFF_SECONDS_MAX: u64 = 30;

type Outcome = Result<Arc<RoleSession>, CallError>;
/// A renewal in progress. The value is `None` until the renewal ends.
type Renewal = watch::Receiver<Option<Outcome>>;

/// Source of a client's session token.
#[derive(Debug, Clone)]
pub enum TokenSource {
    /// A token that was configured together with the key, and is never renewed.
    Fixed(SessionToken),
    /// A token that STS issues together with a key.
    Role(Role),
}

/// A role that clients of one server assume. Clones share their session.
#[derive(Clone)]
pub struct Role(Arc<RoleInner>);

struct RoleInner {
    identity: WebIdentity,
    state: Mutex<State>,
    /// Error message of the most recent failed renewal.
    failure: watch::Sender<String>,
}

#[derive(Default)]
struct State {
    session: Option<Arc<RoleSession>>,
    /// The endpoint that issued the first session. All renewals use this endpoint, so that the identity token is never
    /// sent elsewhere.
    endpoint: Option<Arc<Endpoint>>,
    renewal: Option<Renewal>,
    requested_at: Option<Instant>,
    /// Number of failed renewals since the last successful renewal.
    failures: u32,
    /// Earliest time to retry a failed renewal while the session is still valid, in seconds since 1970.
    retry_at: u64,
}

impl Role {
    /// Creates a role without a session. The first call requests a session.
    pub fn new(identity: WebIdentity) -> Self {
        Self(Arc::new(RoleInner {
            identity,
            state: Mutex::default(),
            failure: watch::Sender::default(),
        }))
    }

    /// Returns the role's ARN and token file.
    pub fn identity(&self) -> &WebIdentity {
        &self.0.identity
    }

    /// Returns a valid session. If there is none, waits for the endpoint to issue a new session.
    pub async fn session(&self, endpoint: &Arc<Endpoint>) -> Result<Arc<RoleSession>, CallError> {
        let mut renewal = {
            let mut state = self.0.state.lock();
            let now = unix_seconds();
            state.session.take_if(|session| !session.is_valid(now));

            if let Some(session) = state.session.clone() {
                if session.is_due(now) && now >= state.retry_at {
                    // If no thread can be spawned, keep using the session, as after any failed renewal.
                    drop(self.renewal(&mut state, endpoint));
                }
                return Ok(session);
            }
            self.renewal(&mut state, endpoint).map_err(cannot_renew)?
        };

        let ended = renewal.wait_for(Option::is_some).await.map_err(cannot_renew)?;
        ended.clone().expect("the outcome was waited for")
    }

    /// Calls `report` with the cause of each failed renewal, and never returns. No call fails while the session is
    /// valid, so this is the only early warning.
    pub async fn report_failed_renewals(&self, report: impl Fn(&str)) -> Infallible {
        let mut failures = self.0.failure.subscribe();
        while failures.changed().await.is_ok() {
            let cause = failures.borrow_and_update().clone();
            report(&cause);
        }
        // Unreachable in practice: the channel's sender lives as long as `self`, so the loop never ends.
        pending().await
    }

    /// Returns the renewal in progress, or starts a new renewal.
    fn renewal(&self, state: &mut State, endpoint: &Arc<Endpoint>) -> io::Result<Renewal> {
        if let Some(renewal) = &state.renewal {
            return Ok(renewal.clone());
        }

        let role = self.clone();
        let endpoint = Arc::clone(state.endpoint.as_ref().unwrap_or(endpoint));
        let since = state
            .requested_at
            .map_or(INTERVAL_MIN, |requested_at| requested_at.elapsed());

        let (outcome, renewal) = watch::channel(None);
        thread::Builder::new()
            .name("role-session".to_owned())
            .spawn(move || {
                thread::sleep(INTERVAL_MIN.saturating_sub(since));
                outcome.send_replace(Some(role.renew(endpoint)));
            })?;
        Ok(state.renewal.insert(renewal).clone())
    }

    fn renew(&self, endpoint: Arc<Endpoint>) -> Outcome {
        let began = Instant::now();
        let outcome = self.ask(&endpoint);

        let mut state = self.0.state.lock();
        state.renewal = None;
        // Skip the minimum renewal interval after a refused connection, because the server received no request. A CLI
        // command then connects to a starting server as quickly as it would with an access key.
        if !matches!(
            outcome,
            Err(CallError::NoAnswer {
                is_port_closed: true,
                ..
            })
        ) {
            state.requested_at = Some(began);
        }

        match &outcome {
            Ok(session) => {
                state.session = Some(Arc::clone(session));
                state.endpoint = Some(endpoint);
                state.failures = 0;
                state.retry_at = 0;
            }
            Err(error) => {
                // Report only failed renewals. A failure to get the first session is returned to the waiting call
                // instead.
                if state.endpoint.is_some() {
                    self.0.failure.send_replace(error.to_string());
                }
                state.retry_at =
                    unix_seconds() + BACKOFF_SECONDS_MAX.min(2_u64.saturating_pow(state.failures));
                state.failures = state.failures.saturating_add(1);
            }
        }

        outcome
    }

    fn ask(&self, endpoint: &Endpoint) -> Outcome {
        let runtime = Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(cannot_renew)?;
        let session = runtime.block_on(sts::assume(endpoint, self.identity()));
        // A DNS lookup that is still running must not delay the outcome.
        runtime.shutdown_background();
        session.map(Arc::new)
    }
}

impl fmt::Debug for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Role({})", self.identity().role_arn())
    }
}

fn cannot_renew(error: impl fmt::Display) -> CallError {
    CallError::no_answer("session", format!("cannot ask for a session: {error}"))
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;
    use std::path::PathBuf;
    use std::sync::mpsc;
    use std::{env, fs, process};

    use tokio::task::JoinSet;
    use types::WallTime;

    use super::*;

    /// An STS that gives the answers which it is handed, one for each connection.
    struct Sts {
        endpoint: Arc<Endpoint>,
        answers: mpsc::Sender<(u16, String)>,
        requests: mpsc::Receiver<(Instant, String)>,
        token_file: PathBuf,
        role: Role,
    }

    impl Sts {
        fn start() -> Self {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let address = listener.local_addr().unwrap();
            let (answers, to_give) = mpsc::channel::<(u16, String)>();
            let (heard, requests) = mpsc::channel();
            thread::spawn(move || {
                for (status, body) in to_give {
                    let (mut stream, _) = listener.accept().unwrap();
                    let mut request = String::new();
                    while !request.ends_with("-token") {
                        let mut bytes = [0; 1_024];
                        let count = stream.read(&mut bytes).unwrap();
                        request += str::from_utf8(&bytes[..count]).unwrap();
                    }
                    heard.send((Instant::now(), request)).unwrap();
                    write!(
                        stream,
                        "HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n{body}",
                        body.len()
                    )
                    .unwrap();
                }
            });
            let token_file =
                env::temp_dir().join(format!("holdfast-token-{}-{}", process::id(), address.port()));
            fs::write(&token_file, "first-token").unwrap();
            Self {
                endpoint: Arc::new(format!("http://{address}").parse().unwrap()),
                answers,
                requests,
                role: Role::new(WebIdentity::new("arn", &token_file)),
                token_file,
            }
        }

        async fn key(&self) -> String {
            self.role
                .session(&self.endpoint)
                .await
                .unwrap()
                .access_key_id
                .clone()
        }

        async fn await_renewal(&self) {
            let renewal = self.role.0.state.lock().renewal.clone();
            if let Some(mut renewal) = renewal {
                renewal.wait_for(Option::is_some).await.unwrap();
            }
        }
    }

    impl Drop for Sts {
        fn drop(&mut self) {
            fs::remove_file(&self.token_file).unwrap();
        }
    }

    fn answer(key: &str, life_seconds: u64) -> String {
        let end = WallTime::from_millis((unix_seconds() + life_seconds) * 1_000).to_rfc3339();
        format!(
            "<R><Credentials><AccessKeyId>{key}</AccessKeyId><SecretAccessKey>s</SecretAccessKey>\
             <SessionToken>t</SessionToken><Expiration>{end}</Expiration></Credentials></R>"
        )
    }

    #[tokio::test]
    async fn all_callers_share_one_renewal_which_reads_the_file_anew_and_waits_its_turn() {
        let sts = Sts::start();
        let began = Instant::now();
        for key in ["A", "B", "C"] {
            sts.answers.send((200, answer(key, 3_600))).unwrap();
        }
        let first = sts.role.session(&sts.endpoint).await.unwrap();
        fs::write(&sts.token_file, "\u{feff}second-token\r\n").unwrap();
        first.invalidate();
        let mut callers = JoinSet::new();
        for _ in 0..20 {
            let role = sts.role.clone();
            let endpoint = sts.endpoint.clone();
            callers.spawn(async move { role.session(&endpoint).await.unwrap() });
        }
        assert!(
            callers
                .join_all()
                .await
                .iter()
                .all(|session| session.access_key_id == "B")
        );
        // A connection that learns of the refusal later takes the new session too.
        first.invalidate();
        assert_eq!(sts.key().await, "B");

        let [_, (at, request)] = &sts.requests.try_iter().collect::<Vec<_>>()[..] else {
            panic!("STS was not asked twice");
        };
        assert!(request.ends_with("&WebIdentityToken=second-token"), "{request}");
        assert!(*at >= began + INTERVAL_MIN);
    }

    #[tokio::test]
    async fn a_due_session_is_used_until_a_renewal_succeeds() {
        let sts = Sts::start();
        let due = RoleSession::read(answer("A", 200).as_bytes(), 0).unwrap();
        sts.role.0.state.lock().session = Some(Arc::new(due));
        sts.role.0.state.lock().endpoint = Some(Arc::clone(&sts.endpoint));
        let failures = sts.role.0.failure.subscribe();
        // STS has no answer yet, and the call does not wait for one.
        assert_eq!(sts.key().await, "A");
        sts.answers.send((503, String::new())).unwrap();
        sts.await_renewal().await;
        assert_eq!(sts.role.0.state.lock().failures, 1);
        assert!(failures.borrow().contains("503"));

        sts.role.0.state.lock().retry_at = u64::MAX;
        assert_eq!(sts.key().await, "A");
        assert!(sts.role.0.state.lock().renewal.is_none());

        sts.role.0.state.lock().retry_at = 0;
        assert_eq!(sts.key().await, "A");
        sts.answers.send((200, answer("B", 3_600))).unwrap();
        sts.await_renewal().await;
        assert_eq!(sts.key().await, "B");
    }
}
