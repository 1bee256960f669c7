//! Authenticates callers by `admin.token`, `admin.viewer_token`, a personal token or a session cookie. With `--dev`,
//! every caller is an admin.

use std::collections::{BTreeMap, HashMap};
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use auth::IssuerSettings;
use broker::Broker;
use config::AdminToken;
use http::header::AUTHORIZATION;
use http::{Extensions, HeaderMap, HeaderValue, StatusCode};
use parking_lot::Mutex;
use queue_core::{Operators, SAFE_DEFAULTS_LEVEL, SIGN_OUTS_MAX};
use tokio::time::timeout;
use types::WallTime;

use crate::access::directory::{APPLY_TIMEOUT, Directory};
use crate::access::session::{Browser, Cookie, LIFE_SECONDS, SessionKey, Site};
use crate::access::tokens::{TOKEN_PREFIX, token_hash};
use crate::protocol::answer::{AdminAnswer, AdminError, MissingRights, authorization};
use crate::protocol::caller::{ADMIN, Caller, DEV, Role, VIEWER};
use crate::protocol::console_session::ConsoleSession;
use crate::protocol::operator_choice::OperatorChoice;
use crate::protocol::refusals::refused;

/// Prefix of the token in the `Authorization` header.
const SCHEME: &str = "Bearer ";
/// Header in which a client without a personal token can name itself. The audit log records the name next to the
/// authentication method.
const ACTOR: &str = "x-holdfast-actor";
/// Maximum length of the name in the [`ACTOR`] header.
const ACTOR_BYTES_MAX: usize = 64;

/// Delay before the response to the first failed authentication. The delay doubles with each consecutive failure, up to
/// [`PAUSE_MAX`].
const PAUSE: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// Maximum number of completed sign-ins that a node remembers.
const RETIRED_MAX: usize = 10_000;

/// Authenticator for all admin requests.
#[derive(Debug, Clone)]
pub struct Gate {
    token: Option<AdminToken>,
    previous: Option<AdminToken>,
    viewer: Option<AdminToken>,
    /// Whether authentication is disabled (`--dev`).
    pub is_dev: bool,
    /// Number of failed authentications since `admin.token` was last accepted.
    refused: Arc<AtomicU32>,
    /// Source of the stored operators and of the key that signs sessions.
    state: Option<(Arc<Directory>, Broker)>,
    /// The URLs of the issuers with which people can sign in, by name.
    issuer_urls: Arc<BTreeMap<String, String>>,
    /// Cookies of the sign-ins that this node has completed, each with its expiry.
    retired: Arc<Mutex<HashMap<String, WallTime>>>,
}

impl Gate {
    /// Creates a gate that accepts the admin token, or any caller if `is_dev` is set.
    #[must_use]
    pub fn new(token: Option<AdminToken>, is_dev: bool) -> Self {
        Self {
            token,
            previous: None,
            viewer: None,
            is_dev,
            refused: Arc::default(),
            state: None,
            issuer_urls: Arc::default(),
            retired: Arc::default(),
        }
    }

    /// Also accepts the previous admin token during a rotation, and the sessions opened under that token.
    #[must_use]
    pub fn with_previous(mut self, previous: Option<AdminToken>) -> Self {
        self.previous = previous;
        self
    }

    /// Also accepts `admin.viewer_token`.
    #[must_use]
    pub fn with_viewer(mut self, viewer: Option<AdminToken>) -> Self {
        self.viewer = viewer;
        self
    }

    /// Also accepts personal tokens and sessions.
    #[must_use]
    pub fn with_operators(mut self, directory: &Arc<Directory>, broker: &Broker) -> Self {
        self.state = Some((Arc::clone(directory), broker.clone()));
        self
    }

    /// Also accepts the sessions of people who signed in with one of `issuers`.
    #[must_use]
    pub fn with_issuers(mut self, issuers: &[IssuerSettings]) -> Self {
        let urls = issuers
            .iter()
            .filter(|issuer| issuer.client.is_some())
            .map(|issuer| (issuer.name.clone(), issuer.url.clone()));
        self.issuer_urls = Arc::new(urls.collect());
        self
    }

    /// Checks that the `Authorization` header belongs to an admin.
    pub fn check(&self, authorization: Option<&str>) -> Result<(), AdminAnswer> {
        self.by_token(bearer(authorization))?.require(Role::Admin)
    }

    /// Authenticates a request to the control port and returns the caller.
    pub fn identify(&self, headers: &HeaderMap, extensions: &Extensions) -> Result<Caller, AdminAnswer> {
        let token = bearer(authorization(headers));
        if token.is_none() && !self.is_dev {
            let browser = Browser::from_request(headers, extensions);
            if let Some(cookie) = &browser.cookie {
                let caller = self.by_cookie(cookie, &browser)?;
                return match &browser.operator {
                    Some(name) if **name != *caller.name => self.switched(caller, name),
                    Some(_) | None => Ok(caller),
                };
            }
        }

        let mut caller = self.by_token(token)?;
        let is_plain = |name: &&str| {
            (1..=ACTOR_BYTES_MAX).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_graphic())
        };
        let claimed = headers.get(ACTOR).and_then(|name| name.to_str().ok());
        if let Some(name) = claimed.filter(is_plain)
            && !caller.is_person
        {
            caller.actor = format!("{name} ({})", caller.actor);
        }

        Ok(caller)
    }

    /// Authenticates like [`Gate::identify`], but delays the response after each wrong token to slow down guessing.
    pub async fn identify_slowly(
        &self,
        headers: &HeaderMap,
        extensions: &Extensions,
    ) -> Result<Caller, AdminAnswer> {
        let mut found = self.identify(headers, extensions);

        let is_personal = bearer(authorization(headers)).is_some_and(|token| token.starts_with(TOKEN_PREFIX));
        if let (true, Some((_, broker))) = (is_personal && found.is_err(), &self.state) {
            // The operator may have been created by an entry that this node has not applied.
            found = match broker.learn_rights().await {
                Ok(()) => self.identify(headers, extensions),
                Err(error) => Err(refused(&error)),
            };
        }

        if authorization(headers).is_some() {
            self.pace(&found).await;
        }
        found
    }

    /// Authenticates a request for metrics by its `Authorization` header, and requires the role `viewer`.
    pub async fn identify_scraper(&self, authorization: Option<&str>) -> Result<Caller, AdminAnswer> {
        let value = authorization.and_then(|text| HeaderValue::from_str(text).ok());
        let headers: HeaderMap = value.map(|value| (AUTHORIZATION, value)).into_iter().collect();
        let extensions = Extensions::new();

        let mut found = self.identify_slowly(&headers, &extensions).await;
        if let (Ok(caller), Some((_, broker))) = (&found, &self.state)
            && caller.is_person
        {
            // The operator may have been removed by an entry that this node has not applied.
            broker.refresh_rights().await.map_err(|error| refused(&error))?;
            found = self.identify(&headers, &extensions);
        }

        // A server without an admin token returns 403 to everybody, although a viewer token may open its metrics.
        let is_rejected = |answer: &AdminAnswer| answer.status == StatusCode::FORBIDDEN;
        let caller = match found {
            Err(answer) if is_rejected(&answer) => return Err(needs_viewer_token()),
            found => found?,
        };

        caller.require(Role::Viewer)?;
        Ok(caller)
    }

    /// Opens a session with a token. Returns the caller and, without `--dev`, the value of the session cookie.
    pub(crate) async fn open_session(
        &self,
        token: &str,
        browser: &Browser,
    ) -> Result<(Caller, Option<String>), AdminAnswer> {
        let found = self.by_token(Some(token.trim()));
        self.pace(&found).await;
        self.start_session(found?, browser)
    }

    /// Starts a session for an authenticated caller. Returns the caller with the session's expiry and, without `--dev`,
    /// the value of the cookie.
    pub(crate) fn start_session(
        &self,
        mut caller: Caller,
        browser: &Browser,
    ) -> Result<(Caller, Option<String>), AdminAnswer> {
        if self.is_dev {
            return Ok((caller, None));
        }
        let Some((directory, broker)) = &self.state else {
            return Ok((caller, None));
        };

        let expires = WallTime::from_millis(broker.wall_now().as_millis() + 1_000 * LIFE_SECONDS);
        let operator_expiry = directory.records().operator_expiries.get(&*caller.name).copied();
        let expires = operator_expiry.map_or(expires, |expiry| expiry.min(expires));

        let key = self.session_keys(directory, broker, &caller)?.into_iter().next();
        let key = key.ok_or_else(|| self.unauthorized("this node does not have the operator's issuer"))?;

        let others = OperatorChoice::encode(caller.choices.get(1..).unwrap_or_default());
        let sign = |expires| {
            let proof = browser.proof.as_deref();
            key.sign(&caller.name, caller.person.as_deref(), &others, expires, proof)
        };

        // All sessions of an operator that expires soon end at the same time, so a new cookie can equal a closed one.
        let records = directory.records();
        let is_open =
            |end: &WallTime| !ConsoleSession::new(&caller.name, &sign(*end), *end).is_closed(&records);
        let mut ends = (0..SIGN_OUTS_MAX as u64)
            .map(|earlier| WallTime::from_millis(expires.as_millis().saturating_sub(earlier)));
        let expires = ends.find(is_open).unwrap_or(expires);

        let cookie = sign(expires);
        caller.expires = Some(expires);
        Ok((caller, Some(cookie)))
    }

    /// Makes every node reject the request's session cookie from now on, in case the cookie was copied.
    pub(crate) async fn close_session(&self, browser: &Browser) -> Result<(), AdminAnswer> {
        let (Some(cookie), Some((directory, broker))) = (&browser.cookie, &self.state) else {
            return Ok(());
        };
        let (actor, session) = match self.by_cookie(cookie, browser) {
            Ok(Caller {
                actor,
                session: Some(session),
                ..
            }) => (actor, session),
            Err(failure) if failure.status.is_server_error() => return Err(failure),
            Ok(_) | Err(_) => return Ok(()),
        };

        let closing = session.closing(broker.feature_level(), &actor);
        broker.operate(closing).await.map_err(|error| refused(&error))?;
        directory
            .wait_until(APPLY_TIMEOUT, |records| session.is_closed(records))
            .await;
        Ok(())
    }

    /// Records a sign-in cookie as used, so that this node rejects the cookie until its expiry. Records nothing if the
    /// list is full. Returns false if the cookie was already recorded.
    pub(crate) fn retire(&self, cookie: &str, expires: WallTime, now: WallTime) -> bool {
        let mut retired = self.retired.lock();
        retired.retain(|_, expires| *expires > now);
        let is_new = !retired.contains_key(cookie);
        if retired.len() < RETIRED_MAX {
            retired.insert(cookie.to_owned(), expires);
        }
        is_new
    }

    /// Returns the key that signs sign-in cookies, which hold the state of an unfinished sign-in. Such a cookie grants
    /// nothing without the identity provider, so the key need not change with `admin.token`.
    pub(crate) fn sign_in_key(broker: &Broker) -> Result<SessionKey, AdminAnswer> {
        let key = broker.derived_key(b"sign-ins").map_err(|error| refused(&error))?;
        Ok(SessionKey::new(&key, &[]))
    }

    async fn pace(&self, found: &Result<Caller, AdminAnswer>) {
        match found {
            // Only the admin token resets the delay for failed authentications. Otherwise a viewer could reset the
            // delay between guesses at a more powerful token.
            Ok(caller) if caller.is_person || caller.role != Role::Admin => {}
            Ok(_) => self.refused.store(0, Ordering::Relaxed),
            Err(_) => {
                let before = self.refused.fetch_add(1, Ordering::Relaxed).min(16);
                let pause = PAUSE_MAX.min(PAUSE * 2_u32.pow(before));
                // Sleeps for `pause`: the inner future never completes.
                timeout(pause, pending::<()>()).await.unwrap_or_default();
            }
        }
    }

    fn by_token(&self, given: Option<&str>) -> Result<Caller, AdminAnswer> {
        if self.is_dev {
            return Ok(Caller::admin(DEV, DEV));
        }

        for (token, actor) in [
            (&self.token, "admin token"),
            (&self.previous, "previous admin token"),
        ] {
            if let (Some(token), Some(given)) = (token, given)
                && token.is(given.as_bytes())
            {
                return Ok(Caller::admin(ADMIN, actor));
            }
        }

        if let (Some(token), Some(given)) = (&self.viewer, given)
            && token.is(given.as_bytes())
        {
            return Ok(Caller::viewer());
        }

        let personal = given.filter(|given| given.starts_with(TOKEN_PREFIX));
        if let (Some(given), Some((directory, broker))) = (personal, &self.state) {
            // Check whether the node has caught up before reading the records. In the reverse order, a lookup in stale
            // records could be taken as final.
            let knows_all = broker.knows_keys();
            let hash = token_hash(given);
            let records = directory.records();
            let now = broker.wall_now();

            if let Some((name, operator)) = records
                .operators
                .iter()
                .find(|(_, known)| known.token_hash == hash)
            {
                let expires = records.operator_expiries.get(name).copied();
                if let Some(end) = expires.filter(|end| *end <= now) {
                    directory.last_refused.set(operator, now);
                    return Err(self.unauthorized(&format!("the token expired at {}", end.to_rfc3339())));
                }

                require_fresh(broker)?;
                directory.last_seen.set(operator, now);
                return Ok(Caller {
                    expires,
                    ..Caller::operator(name, operator)
                });
            }

            knows_all.map_err(|error| refused(&error))?;
        }

        Err(self.unauthorized(match given {
            Some(_) => "the token is wrong",
            None => "no token was sent",
        }))
    }

    fn by_cookie(&self, text: &str, browser: &Browser) -> Result<Caller, AdminAnswer> {
        let ended = || self.unauthorized("the session has ended");
        let foreign =
            || self.unauthorized("the session is valid only for requests from this server's own pages");

        let (Some(cookie), Some((directory, broker))) = (Cookie::parse(text), &self.state) else {
            return Err(ended());
        };

        let proof = if cookie.is_bound() {
            browser.proof.as_deref()
        } else {
            None
        };
        if browser.site == Site::Other || (browser.site == Site::Unknown && proof.is_none()) {
            return Err(foreign());
        }

        let knows_all = broker.knows_keys();
        let operators = self.operators();
        let operator = operators.get(cookie.name);
        let claimed = match operator {
            Some(operator) => Some(Caller::operator(cookie.name, operator)),
            None if cookie.name == VIEWER => self.viewer.as_ref().map(|_| Caller::viewer()),
            None => (cookie.name == ADMIN && self.token.is_some()).then(|| Caller::admin(ADMIN, ADMIN)),
        };
        let keys = match &claimed {
            Some(caller) => self.session_keys(directory, broker, caller)?,
            None => Vec::new(),
        };

        let key = keys.iter().find(|key| key.has_signed(&cookie));
        let (Some(mut caller), Some(key)) = (claimed, key) else {
            return Err(knows_all.map_or_else(|error| refused(&error), |()| ended()));
        };

        let now = broker.wall_now();
        let session = ConsoleSession::new(cookie.name, text, cookie.expires);
        if cookie.expires <= now || session.is_closed(&directory.records()) {
            return Err(ended());
        }

        // Require the proof (a random text that only the console knows), because browsers also send the cookie to
        // servers on other ports of this host.
        if cookie.is_bound() && !proof.is_some_and(|proof| key.is_proof(&cookie, proof)) {
            return Err(foreign());
        }

        if let Some(operator) = operator {
            require_fresh(broker)?;
            directory.last_seen.set(operator, now);
        }

        caller.is_person = true;
        caller.expires = Some(cookie.expires);
        caller.session = Some(session);

        let (Some(person), Some(operator)) = (cookie.person(), operator) else {
            return Ok(caller);
        };

        caller.choices.push(OperatorChoice::new(cookie.name, operator));
        if let Some(others) = cookie.others {
            caller
                .choices
                .extend(OperatorChoice::decode(others, &directory.records(), now));
        }

        Ok(caller.signed_in_as(&person))
    }

    /// Switches a signed-in person from the session's default operator to the operator `name`.
    fn switched(&self, default: Caller, name: &str) -> Result<Caller, AdminAnswer> {
        let lacking = || self.unauthorized("the session does not have the operator in X-Holdfast-Operator");
        let ((directory, broker), person) = self.state.as_ref().zip(default.person).ok_or_else(lacking)?;

        let records = directory.records();
        let choice = default.choices.iter().find(|choice| *choice.name == *name);
        let operator = choice
            .and_then(|choice| choice.find(&records))
            .ok_or_else(lacking)?;

        directory.last_seen.set(operator, broker.wall_now());
        let ends = [default.expires, records.operator_expiries.get(name).copied()];
        Ok(Caller {
            choices: default.choices,
            session: default.session,
            expires: ends.into_iter().flatten().min(),
            ..Caller::operator(name, operator).signed_in_as(&person)
        })
    }

    /// Returns the keys that may have signed a caller's cookie. The first key signs new cookies. The list is empty if
    /// the caller's issuer is no longer configured.
    ///
    /// A session ends when any input of its key changes: the journal's history, `admin.token`, the operator, the seal
    /// key or the issuer's URL. Backups contain neither `admin.token` nor the seal key, so if either is set, a backup
    /// is not enough to forge a cookie.
    fn session_keys(
        &self,
        directory: &Directory,
        broker: &Broker,
        caller: &Caller,
    ) -> Result<Vec<SessionKey>, AdminAnswer> {
        let issuer_url = match directory.records().claim_rules.get(&*caller.name) {
            Some(rule) => self.issuer_urls.get(&*rule.issuer).map(String::as_str),
            None => Some(""),
        };
        let Some(issuer_url) = issuer_url else {
            return Ok(Vec::new());
        };

        let mut seal_parts = directory.secrets.session_parts();
        if seal_parts.is_empty() {
            seal_parts.push(&[]);
        }
        let own_secret = match (&caller.token_hash, &self.viewer) {
            (Some(hash), _) => hash.as_slice(),
            (None, Some(token)) if &*caller.name == VIEWER => token.expose(),
            (None, _) => &[],
        };

        // Below this level, a sign-out is not stored for good. All sessions from that time end when the level rises.
        let purpose: &[u8] = if broker.feature_level() >= SAFE_DEFAULTS_LEVEL {
            b"closable sessions "
        } else {
            b"sessions "
        };

        let current = self.token.as_ref().map_or(&[][..], AdminToken::expose);
        let mut keys = Vec::new();
        for token in [current]
            .into_iter()
            .chain(self.previous.as_ref().map(AdminToken::expose))
        {
            let server_key = broker.history_key(&[purpose, token].concat());
            let key = SessionKey::new(&server_key.map_err(|error| refused(&error))?, own_secret);
            keys.extend(seal_parts.iter().map(|part| key.bound_to(part, issuer_url)));
        }

        Ok(keys)
    }

    fn operators(&self) -> Arc<Operators> {
        let records = self.state.as_ref().map(|(directory, _)| directory.records());
        records.map(|records| records.operators).unwrap_or_default()
    }

    fn unauthorized(&self, cause: &str) -> AdminAnswer {
        if self.token.is_none() && self.operators().is_empty() {
            let error = AdminError {
                code: "forbidden",
                message: "operator commands are disabled on this server".to_owned(),
                cause: "the server has no operator token".to_owned(),
                hint: "set HOLDFAST_ADMIN_TOKEN, or admin.token in the configuration file, and restart; for local development, use --dev"
                    .to_owned(),
                retryable: false,
            };
            let missing = MissingRights {
                no_token: Some(true),
                ..MissingRights::default()
            };
            return AdminAnswer::lacking(StatusCode::FORBIDDEN, &error, missing);
        }

        let error = AdminError {
            code: "unauthorized",
            message: "this needs the operator token".to_owned(),
            cause: cause.to_owned(),
            hint: "send the server's admin.token as `Authorization: Bearer TOKEN`, or a personal token"
                .to_owned(),
            retryable: false,
        };
        AdminAnswer::refused(StatusCode::UNAUTHORIZED, &error).with("www-authenticate", "Bearer")
    }
}

fn needs_viewer_token() -> AdminAnswer {
    let error = AdminError {
        code: "unauthorized",
        message: "the metrics need an operator token".to_owned(),
        cause: "no valid token was sent".to_owned(),
        hint: "start the server with HOLDFAST_VIEWER_TOKEN, and send that token as `Authorization: Bearer TOKEN`"
            .to_owned(),
        retryable: false,
    };
    AdminAnswer::refused(StatusCode::UNAUTHORIZED, &error).with("www-authenticate", "Bearer")
}

/// Fails if this node's copy of the operators may be stale. Other partitions keep serving while the first partition is
/// unavailable, so a token removed in the first partition would otherwise still be accepted.
fn require_fresh(broker: &Broker) -> Result<(), AdminAnswer> {
    if broker.is_partitioned() {
        broker.require_fresh_keys().map_err(|error| refused(&error))
    } else {
        Ok(())
    }
}

/// Returns the bearer token of an `Authorization` header. Other schemes are ignored, because they may be meant for a
/// proxy.
fn bearer(authorization: Option<&str>) -> Option<&str> {
    let (scheme, token) = authorization?.split_at_checked(SCHEME.len())?;
    scheme.eq_ignore_ascii_case(SCHEME).then(|| token.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_token_opens_and_only_dev_needs_none() {
        let options = |token: Option<&str>| {
            let mut flags = config::Flags::default();
            flags.set("data-dir", "unused");
            let environment = |name: &str| {
                let is_token = name == "HOLDFAST_ADMIN_TOKEN";
                is_token.then(|| token.map(str::to_owned)).flatten()
            };
            let read_file = |_: &std::path::Path| Err(std::io::ErrorKind::NotFound.into());
            config::load(&flags, &environment, &read_file)
                .unwrap()
                .admin
                .token
        };
        let check = |token, is_dev, header| {
            let gate = Gate::new(options(token), is_dev);
            gate.check(header).map_err(|answer| answer.status.as_u16())
        };
        assert_eq!(check(None, true, None), Ok(()));
        assert_eq!(check(None, false, Some("Bearer ")), Err(403));
        assert_eq!(check(Some("t0"), false, None), Err(401));
        for (header, expected) in [
            ("Bearer t0", Ok(())),
            ("bearer  t0 ", Ok(())),
            ("Bearer t1", Err(401)),
            ("Bearer t", Err(401)),
            ("Bearer", Err(401)),
            ("Basic t0", Err(401)),
            ("t0", Err(401)),
            ("", Err(401)),
        ] {
            assert_eq!(check(Some("t0"), false, Some(header)), expected, "{header:?}");
        }
    }
}
