//! The verifier, which authenticates a raw request and returns the principal who signed the request.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;

use digests::{Hash, Sha256};
use parking_lot::RwLock;
use subtle::ConstantTimeEq;
use types::{Region, TenantId, WallTime};

use crate::canonical::{self, AbsentHeader, Parts, Query};
use crate::directory::{Directory, KnownKey};
use crate::pieces::pieces;
use crate::presented_signature::{
    self, ALGORITHM, Credential, PresentedSignature, SIGNATURE_PARAMETER, SignatureLocation, TERMINATOR,
};
use crate::session::{self, FoundSession, SessionCredentials, SessionId, SessionKeys, Sessions};
use crate::sign_date::SignDate;
use crate::signing_key::{SigningKeys, mac};
use crate::{AccountRules, AssumedRole, AuthError, Headers, Key, ManagedKey, Role, Scope, Secret};

/// The header that every signature must cover.
const HOST: &str = "host";
/// Maximum difference between a signature's date and the server's clock, in either direction.
const SKEW_SECONDS_MAX: u64 = 15 * 60;
/// The default service in a signature's credential scope.
const SERVICE: &str = "sqs";
/// Maximum length of an unverified access key id that is used as a sender id.
const CLAIMED_KEY_ID_BYTES_MAX: usize = 128;
/// Maximum number of characters of the `Host` header that an error quotes: the longest host name, a colon and a port.
const SHOWN_HOST_CHARS_MAX: usize = 259;
/// Maximum size of each scratch buffer that a thread keeps between requests.
const SCRATCH_BYTES_MAX: usize = 64 * 1024;

/// The authentication mode of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Accepts requests without checking their signatures. An access key id of twelve digits selects the account, whose
    /// suspension and request rate still apply.
    Dev,
    /// Accepts only requests that are authenticated with a known key.
    Keys,
}

/// A raw HTTP request, as received.
#[derive(Debug, Clone, Copy)]
pub struct SignedRequest<'a> {
    /// The method, such as `POST`.
    pub method: &'a str,
    /// The path, neither decoded nor normalised.
    pub path: &'a str,
    /// The query string after the question mark, not decoded.
    pub query: Option<&'a str>,
    /// All headers.
    pub headers: Headers<'a>,
    /// The whole body.
    pub body: &'a [u8],
    /// SHA-256 of the body, if the server has already computed the hash.
    pub body_hash: Option<[u8; 32]>,
}

/// The authenticated identity behind a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal {
    /// The account that the request acts for.
    pub tenant: TenantId,
    /// The key that signed the request. Messages carry this id as their sender id.
    pub access_key_id: Arc<str>,
    /// Scopes that restrict the key. `None` means unrestricted.
    pub scopes: Option<Arc<[Scope]>>,
    /// Time from which the key is rejected.
    pub expires: Option<WallTime>,
}

impl Principal {
    /// Returns whether the key has all permissions of its account.
    pub fn is_unrestricted(&self) -> bool {
        let scopes = self.scopes.as_deref();
        scopes.is_none_or(|scopes| scopes.contains(&Scope::Admin))
    }

    /// Returns whether the key's scopes allow an action on a queue. Actions have the names used in queue policies.
    pub fn may(&self, action: Option<&str>, queue: &str) -> bool {
        let scopes = self.scopes.as_deref();
        scopes.is_none_or(|scopes| scopes.iter().any(|scope| scope.allows(action, queue)))
    }
}

/// Authenticator of requests. All threads share one verifier.
#[derive(Debug)]
pub struct Verifier {
    mode: Mode,
    region: Region,
    /// Keys from the configuration file.
    keys: HashMap<Arc<str>, KnownKey>,
    /// The previous bearer token, which is still accepted during a rotation.
    previous_bearer: Option<crate::secret::Secret>,
    dev_principal: Principal,
    /// Accounts, keys and roles that operators manage. Every request reads the directory, and an update replaces the
    /// whole directory.
    directory: RwLock<Arc<Directory>>,
    sessions: Sessions,
}

/// The key or session that a request claims to be signed with.
enum Signer<'a> {
    Key(&'a KnownKey),
    Session(FoundSession, Principal),
}

impl Signer<'_> {
    fn keys(&self) -> (&Secret, &SigningKeys) {
        match self {
            Self::Key(key) => (&key.secret, &key.signing_keys),
            Self::Session(found, _) => (&found.session.secret, &found.session.signing_keys),
        }
    }

    fn tenant(&self) -> TenantId {
        match self {
            Self::Key(key) => key.principal.tenant,
            Self::Session(_, principal) => principal.tenant,
        }
    }
}

/// Buffers that a thread reuses across requests.
#[derive(Debug, Default)]
struct Scratch {
    query: Query,
    text: Vec<u8>,
}

thread_local! {
    static SCRATCH: RefCell<Scratch> = RefCell::default();
}

impl Verifier {
    /// Creates a verifier for a server's region and keys.
    ///
    /// # Panics
    ///
    /// Panics if two keys have the same access key id. The `config` crate rejects such a configuration.
    pub fn new(mode: Mode, region: Region, keys: impl IntoIterator<Item = Key>) -> Self {
        let mut known = HashMap::new();
        for key in keys {
            let value = KnownKey::new(ManagedKey {
                key,
                scopes: Vec::new(),
                expires: None,
            });
            let twin = known.insert(Arc::clone(&value.principal.access_key_id), value);
            assert!(twin.is_none(), "two keys have the same access key id");
        }

        Self {
            mode,
            region,
            keys: known,
            previous_bearer: None,
            dev_principal: Principal {
                tenant: TenantId::DEV,
                access_key_id: TenantId::DEV.to_string().into(),
                scopes: None,
                expires: None,
            },
            directory: RwLock::default(),
            sessions: Sessions::default(),
        }
    }

    /// Also accepts a previous bearer token, as the same principal as the current token.
    #[must_use]
    pub fn with_previous_bearer(mut self, token: Option<crate::secret::Secret>) -> Self {
        self.previous_bearer = token;
        self
    }

    /// Replaces the account restrictions and the managed keys. A key from the configuration file takes precedence over
    /// a managed key with the same id.
    pub fn set_accounts_and_keys(
        &self,
        accounts: impl IntoIterator<Item = AccountRules>,
        keys: impl IntoIterator<Item = ManagedKey>,
    ) {
        let next = self.directory().next(accounts, keys);
        *self.directory.write() = Arc::new(next);
    }

    /// Replaces the roles. Only one thread at a time may call this method or [`Self::set_accounts_and_keys`].
    pub fn set_roles(&self, roles: impl IntoIterator<Item = Role>) {
        let next = self.directory().with_roles(roles);
        *self.directory.write() = Arc::new(next);
    }

    /// Sets the source of the session keys. Only the first call has an effect.
    pub fn open_sessions_with(&self, keys: SessionKeys) {
        self.sessions.keys.get_or_init(|| keys);
    }

    /// Returns a role of an account.
    pub fn role(&self, tenant: TenantId, name: &str) -> Option<Arc<Role>> {
        self.directory().role_named(tenant, name).cloned()
    }

    /// Issues session credentials for a caller who has already been allowed to assume the role. Returns `None` if this
    /// node has no session key yet.
    pub fn open_session(
        &self,
        role: &Role,
        name: &str,
        expires: WallTime,
        random: u64,
    ) -> Option<SessionCredentials> {
        let role = role.id;
        self.sessions.open(SessionId { role, expires }, name, random)
    }

    /// Returns the identifiers of the session that signed a request, or `None` if a long-lived key signed the request.
    pub fn assumed_role(
        &self,
        principal: &Principal,
        headers: Headers<'_>,
        query: Option<&str>,
    ) -> Option<AssumedRole> {
        let id = SessionId::parse(&principal.access_key_id)?;
        let mut parameters = Query::default();
        parameters.read(query);
        let token = presented_signature::session_token(headers, &parameters)?;
        let (name, _) = session::split(&token)?;
        Some(self.directory().role(id.role)?.assumed_as(name))
    }

    fn directory(&self) -> Arc<Directory> {
        Arc::clone(&self.directory.read())
    }

    /// Verifies a request to SQS, and returns the principal who signed the request.
    ///
    /// A session token must be covered by the signature. With a long-lived key, the token is otherwise ignored, so a
    /// leftover token in a client's environment grants nothing beyond the key's permissions.
    pub fn verify(&self, request: &SignedRequest<'_>, now: WallTime) -> Result<Principal, AuthError> {
        self.verify_for(SERVICE, request, now)
    }

    /// Verifies a request like [`Self::verify`], for any service, such as `sns`.
    pub fn verify_for(
        &self,
        service: &'static str,
        request: &SignedRequest<'_>,
        now: WallTime,
    ) -> Result<Principal, AuthError> {
        SCRATCH.with_borrow_mut(|scratch| {
            scratch.query.read(request.query);

            let verified = match self.mode {
                Mode::Dev => {
                    let id = presented_signature::claimed_access_key_id(request.headers, &scratch.query);
                    self.admit_claimed(id.as_deref(), now)
                }
                Mode::Keys => self.verify_signature(service, request, now, scratch),
            };

            scratch.query.shrink(SCRATCH_BYTES_MAX);
            scratch.text.clear();
            scratch.text.shrink_to(SCRATCH_BYTES_MAX);
            verified
        })
    }

    /// Authenticates a request that carries an access key as HTTP Basic credentials, or a bearer token. Returns `None`
    /// if the request has neither.
    ///
    /// The secret is sent in plain text, so the caller must ensure that the connection is private.
    pub fn verify_password(
        &self,
        headers: Headers<'_>,
        now: WallTime,
    ) -> Option<Result<Principal, AuthError>> {
        let given = presented_signature::password(headers)?;
        let (id, secret) = given.split_once(':').unwrap_or((&given, ""));
        Some(match self.mode {
            Mode::Dev => self.admit_claimed(Some(id), now),
            Mode::Keys => self.check_password(id, secret, now),
        })
    }

    fn check_password(&self, id: &str, secret: &str, now: WallTime) -> Result<Principal, AuthError> {
        let directory = self.directory();
        let is_given = |known: &Secret| known.expose().as_bytes().ct_eq(secret.as_bytes()).into();
        let key = self.key(&directory, id, now).map_err(|unknown| {
            let expired = directory.key(id);
            expired.map_or(unknown, |key| key.refuse(is_given(&key.secret), now))
        })?;

        let previous = self.previous_bearer.iter();
        let previous = previous.filter(|_| id == presented_signature::BEARER_KEY_ID);
        let mut accepted = previous.chain([&key.secret]);
        if !accepted.any(is_given) {
            let text = "The password is not the secret of this access key.";
            return Err(AuthError::SignatureDoesNotMatch(text.to_owned()));
        }

        key.mark_used(now);
        directory.admit(key.principal.tenant, now)?;
        Ok(key.principal.clone())
    }

    /// Returns the account of the key that a request names, if the key is currently valid. The signature is not
    /// verified, so the sender may not have the secret.
    pub fn claimed_account(
        &self,
        headers: Headers<'_>,
        query: Option<&str>,
        now: WallTime,
    ) -> Option<TenantId> {
        SCRATCH.with_borrow_mut(|scratch| {
            scratch.query.read(query);
            let claimed = presented_signature::claimed_access_key_id(headers, &scratch.query);
            let directory = self.directory();
            let signer =
                claimed.and_then(|id| self.signer(&directory, &id, (headers, &scratch.query), now).ok());
            let account = signer.map(|signer| signer.tenant());
            scratch.query.shrink(SCRATCH_BYTES_MAX);
            account
        })
    }

    /// Revalidates the principal of an accepted request, whose key may have expired or whose account may have been
    /// suspended since. Returns the current principal, or the error that a new request would get. Does not count
    /// against the rate limit.
    pub fn confirm(&self, principal: &Principal, now: WallTime) -> Result<Principal, AuthError> {
        let id = &*principal.access_key_id;
        let directory = self.directory();

        let current = match self.mode {
            Mode::Dev => self.claimed(Some(id), now),
            Mode::Keys => match self.key(&directory, id, now) {
                Ok(key) => key.principal.clone(),
                Err(unknown) => {
                    let session = SessionId::parse(id).ok_or(unknown)?;
                    directory.session(session, Arc::clone(&principal.access_key_id), now)?
                }
            },
        };

        directory.check(current.tenant)?;
        Ok(current)
    }

    /// Returns the time at which this verifier last authenticated a request with a managed key.
    pub fn last_used(&self, access_key_id: &str) -> Option<WallTime> {
        self.directory().key(access_key_id)?.last_used()
    }

    /// Calls `visit` for each managed key that has authenticated a request on this node, with the time of the last
    /// request.
    pub fn for_each_used_key(&self, mut visit: impl FnMut(&Principal, WallTime)) {
        for key in self.directory().keys() {
            if let Some(at) = key.last_used() {
                visit(&key.principal, at);
            }
        }
    }

    /// Returns the expired keys that clients have used with the right secret on this node, each with the time of the
    /// last attempt.
    pub fn refused_keys(&self) -> Vec<(Arc<str>, WallTime)> {
        let refused = |key: &Arc<KnownKey>| {
            let at = key.last_refused()?;
            Some((Arc::clone(&key.principal.access_key_id), at))
        };
        self.directory().keys().filter_map(refused).collect()
    }

    /// Returns whether signatures are verified, which requires the hash of each body.
    pub fn checks_signatures(&self) -> bool {
        self.mode == Mode::Keys
    }

    /// Returns whether an operator has suspended an account.
    pub fn is_suspended(&self, tenant: TenantId) -> bool {
        self.directory().check(tenant).is_err()
    }

    /// Returns the key with this id, if the key has not expired. A key from the configuration file takes precedence.
    fn key<'a>(
        &'a self,
        directory: &'a Directory,
        id: &str,
        now: WallTime,
    ) -> Result<&'a KnownKey, AuthError> {
        let fixed = self.keys.get(id);
        fixed
            .or_else(|| directory.key(id).map(|key| &**key))
            .filter(|key| key.principal.expires.is_none_or(|expires| now < expires))
            .ok_or(AuthError::InvalidClientTokenId)
    }

    /// Returns the key or the session that a request names, if currently valid.
    #[inline]
    fn signer<'a>(
        &'a self,
        directory: &'a Directory,
        id: &str,
        (headers, query): (Headers<'_>, &Query),
        now: WallTime,
    ) -> Result<Signer<'a>, AuthError> {
        if let Ok(key) = self.key(directory, id, now) {
            return Ok(Signer::Key(key));
        }

        let token = presented_signature::session_token(headers, query);
        let found = self.sessions.find(id, token.as_deref())?;
        let principal = directory.session(found.session.id, Arc::clone(&found.session.access_key_id), now)?;
        Ok(Signer::Session(found, principal))
    }

    /// Admits a request with a claimed access key id, unless the account is suspended or has exceeded its request rate.
    fn admit_claimed(&self, id: Option<&str>, now: WallTime) -> Result<Principal, AuthError> {
        let principal = self.claimed(id, now);
        self.directory().admit(principal.tenant, now)?;
        Ok(principal)
    }

    /// Returns the principal for a claimed access key id without any verification, as [`Mode::Dev`] requires.
    fn claimed(&self, id: Option<&str>, now: WallTime) -> Principal {
        let is_printable = |id: &str| !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_graphic());
        let known = id.and_then(|id| self.directory().key(id).cloned());
        if let Some(known) = known {
            known.mark_used(now);
            return known.principal.clone();
        }

        // On a development server, sessions never expire, and neither do keys.
        if let Some((id, session)) = id.zip(id.and_then(SessionId::parse))
            && let Ok(principal) = self.directory().session(session, id.into(), WallTime::default())
        {
            return Principal {
                expires: None,
                ..principal
            };
        }

        match id {
            Some(id) if id.len() <= CLAIMED_KEY_ID_BYTES_MAX && is_printable(id) => Principal {
                tenant: TenantId::from_digits(id).unwrap_or(TenantId::DEV),
                access_key_id: id.into(),
                scopes: None,
                expires: None,
            },
            _ => self.dev_principal.clone(),
        }
    }

    fn verify_signature(
        &self,
        service: &'static str,
        request: &SignedRequest<'_>,
        now: WallTime,
        scratch: &mut Scratch,
    ) -> Result<Principal, AuthError> {
        let Scratch { query, text } = scratch;
        let query = &*query;

        let presented = PresentedSignature::find(request.headers, query)?;
        let credential = Credential::parse(&presented.credential)?;
        self.check_scope(service, &credential, &presented.date)?;
        check_time(&presented, now)?;

        let directory = self.directory();
        let id = credential.access_key_id;
        let (signer, has_expired) = match self.signer(&directory, id, (request.headers, query), now) {
            Ok(signer) => (signer, false),
            // Fall back to an expired key: if the lookup failed but the directory has the key, the key has expired.
            Err(unknown) => (Signer::Key(directory.key(id).ok_or(unknown)?), true),
        };

        let checked = self.check_signature(service, request, &presented, &signer, query, text);
        let principal = match signer {
            Signer::Key(key) if has_expired => return Err(key.refuse(checked.is_ok(), now)),
            Signer::Key(key) => {
                checked?;
                key.mark_used(now);
                key.principal.clone()
            }
            Signer::Session(found, principal) => {
                checked?;
                self.sessions.keep(&found);
                principal
            }
        };

        directory.admit(principal.tenant, now)?;
        Ok(principal)
    }

    /// Checks that the presented signature is the signature of this request under the signer's secret. `text` is a
    /// scratch buffer.
    #[inline]
    fn check_signature(
        &self,
        service: &'static str,
        request: &SignedRequest<'_>,
        presented: &PresentedSignature<'_>,
        signer: &Signer<'_>,
        query: &Query,
        text: &mut Vec<u8>,
    ) -> Result<(), AuthError> {
        check_coverage(presented, request.headers)?;
        let body_hash = request.body_hash.unwrap_or_else(|| Sha256::of(request.body));
        check_body_hash(&body_hash, request.headers, query)?;

        text.clear();
        let parts = Parts {
            method: request.method,
            path: request.path,
            query,
            query_without: match presented.location {
                SignatureLocation::Header { .. } => None,
                SignatureLocation::Query { .. } => Some(SIGNATURE_PARAMETER),
            },
            headers: request.headers,
            signed_headers: &presented.signed_headers,
            body_hash: &body_hash,
        };
        canonical::write_request(text, &parts).map_err(|AbsentHeader(name)| {
            AuthError::SignatureDoesNotMatch(format!("The signed header '{name}' is not in the request."))
        })?;
        let request_hash = Sha256::of(text);
        text.clear();
        self.write_string_to_sign(text, service, &presented.date, &request_hash);

        let (secret, signing_keys) = signer.keys();
        let signing_key = signing_keys.for_day(secret, presented.date.day(), self.region.as_str(), service);
        let expected = mac(&signing_key, text);
        let expected = canonical::to_hex(&expected);
        if !is_same_signature(&expected, presented.signature.as_bytes()) {
            return Err(mismatch(request.headers));
        }
        Ok(())
    }

    fn check_scope(
        &self,
        service: &str,
        credential: &Credential<'_>,
        date: &SignDate,
    ) -> Result<(), AuthError> {
        let text = if credential.region != self.region.as_str() {
            format!(
                "Credential should be scoped to a valid region, not '{}'. The region of this server is '{}'.",
                credential.region, self.region
            )
        } else if credential.service != service {
            format!("Credential should be scoped to correct service: '{service}'.")
        } else if credential.terminator != TERMINATOR {
            format!("Credential should be scoped with a valid terminator: '{TERMINATOR}'.")
        } else if credential.day.as_bytes() != date.day() {
            format!(
                "Date in Credential scope does not match YYYYMMDD from ISO-8601 version of date from HTTP: \
                 '{}' != '{}', from '{}'.",
                credential.day,
                &date.as_str()[..8],
                date.as_str()
            )
        } else {
            return Ok(());
        };
        Err(AuthError::SignatureDoesNotMatch(text))
    }

    fn write_string_to_sign(
        &self,
        out: &mut Vec<u8>,
        service: &str,
        date: &SignDate,
        request_hash: &[u8; 32],
    ) {
        out.extend_from_slice(ALGORITHM.as_bytes());
        out.push(b'\n');
        out.extend_from_slice(date.as_str().as_bytes());
        out.push(b'\n');
        out.extend_from_slice(&date.day());
        for part in [self.region.as_str(), service, TERMINATOR] {
            out.push(b'/');
            out.extend_from_slice(part.as_bytes());
        }
        out.push(b'\n');
        canonical::write_hex(out, request_hash);
    }
}

/// Returns the service for which a request claims to be signed. Nothing is verified.
pub fn claimed_service(headers: Headers<'_>, query: Option<&str>) -> Option<String> {
    claimed_part(headers, query, 3)
}

/// Returns the slash-separated element at `index` of a request's unverified credential.
pub(crate) fn claimed_part(headers: Headers<'_>, query: Option<&str>, index: usize) -> Option<String> {
    SCRATCH.with_borrow_mut(|scratch| {
        scratch.query.read(query);
        let credential = presented_signature::claimed_credential(headers, &scratch.query);
        let part = credential.and_then(|text| text.split('/').nth(index).map(str::to_owned));
        scratch.query.shrink(SCRATCH_BYTES_MAX);
        part
    })
}

/// Checks that the signature is valid at the server's current time.
fn check_time(presented: &PresentedSignature<'_>, now: WallTime) -> Result<(), AuthError> {
    let signed_at = presented.date.unix_seconds();
    let now_seconds = now.as_seconds();
    let text_of = |seconds| {
        SignDate::from_unix_seconds(seconds).map_or_else(String::new, |date| date.as_str().to_owned())
    };

    if signed_at > now_seconds + SKEW_SECONDS_MAX {
        return Err(AuthError::RequestExpired(format!(
            "Signature not yet current: {} is still later than {} ({} + 15 min.)",
            presented.date.as_str(),
            text_of(now_seconds + SKEW_SECONDS_MAX),
            text_of(now_seconds)
        )));
    }

    match presented.location {
        SignatureLocation::Header { .. } if now_seconds > signed_at + SKEW_SECONDS_MAX => {
            Err(AuthError::RequestExpired(format!(
                "Signature expired: {} is now earlier than {} ({} - 15 min.)",
                presented.date.as_str(),
                text_of(now_seconds - SKEW_SECONDS_MAX),
                text_of(now_seconds)
            )))
        }
        SignatureLocation::Query { expires_seconds }
            if now_seconds > signed_at + u64::from(expires_seconds) =>
        {
            Err(AuthError::RequestExpired(format!(
                "Request has expired: it was signed at {} for {expires_seconds} s, and it is {} now.",
                presented.date.as_str(),
                text_of(now_seconds)
            )))
        }
        SignatureLocation::Header { .. } | SignatureLocation::Query { .. } => Ok(()),
    }
}

/// Checks that the signature covers every header that determines the request's action, destination, identity and time.
fn check_coverage(presented: &PresentedSignature<'_>, headers: Headers<'_>) -> Result<(), AuthError> {
    let is_signed = |name: &str| pieces(&presented.signed_headers, b';').any(|signed| signed == name);
    for name in [HOST, "x-amz-target", "x-amz-security-token"] {
        let is_present = presented_signature::single_header(headers, name)?.is_some();
        if (is_present || name == HOST) && !is_signed(name) {
            return Err(unsigned(name));
        }
    }

    match presented.location {
        SignatureLocation::Header { date_header } if !is_signed(date_header) => Err(unsigned(date_header)),
        // The date of a presigned URL is in the query, which is signed as a whole.
        SignatureLocation::Header { .. } | SignatureLocation::Query { .. } => Ok(()),
    }
}

/// Checks the body hash that a client may optionally state. SQS supports neither unsigned nor streamed bodies.
fn check_body_hash(body_hash: &[u8; 32], headers: Headers<'_>, query: &Query) -> Result<(), AuthError> {
    let in_header = presented_signature::single_header(headers, "x-amz-content-sha256")?;
    let in_query = query.find("X-Amz-Content-Sha256").map_err(|_| {
        AuthError::IncompleteSignature(
            "The query parameter 'X-Amz-Content-Sha256' is given twice.".to_owned(),
        )
    })?;

    for stated in [in_header, in_query.as_deref()].into_iter().flatten() {
        if canonical::parse_hex(stated.trim().as_bytes()) != Some(*body_hash) {
            return Err(AuthError::SignatureDoesNotMatch(
                "The provided 'x-amz-content-sha256' does not match what was computed; \
                 unsigned and streamed payloads are not accepted."
                    .to_owned(),
            ));
        }
    }
    Ok(())
}

fn unsigned(name: &str) -> AuthError {
    AuthError::SignatureDoesNotMatch(format!(
        "'{name}' must be a 'SignedHeader' in the AWS Authorization."
    ))
}

/// Returns the error for a wrong signature. The message quotes the `Host` header, which is signed and which proxies
/// often change.
fn mismatch(headers: Headers<'_>) -> AuthError {
    let host = headers.text(HOST).unwrap_or_default();
    let host: String = host.chars().take(SHOWN_HOST_CHARS_MAX).collect();
    AuthError::SignatureDoesNotMatch(format!(
        "The request signature we calculated does not match the signature you provided. Check your AWS Secret Access \
         Key and signing method. Consult the service documentation for details. The request arrived with the Host header \
         '{}'. If the client used another host or port, make the proxy pass that header unchanged.",
        host.escape_debug()
    ))
}

/// Compares two signatures in constant time. Compares 64-bit words, because a comparison by bytes costs a function call
/// for each byte.
fn is_same_signature(expected: &[u8; 64], presented: &[u8]) -> bool {
    let words = |bytes: &[u8; 64]| -> [u64; 8] {
        std::array::from_fn(|at| u64::from_ne_bytes(bytes.as_chunks().0[at]))
    };
    presented
        .try_into()
        .is_ok_and(|presented| words(expected).ct_eq(&words(presented)).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_of_a_signature_counts() {
        let expected = [b'a'; 64];
        assert!(is_same_signature(&expected, &expected));
        assert!(!is_same_signature(&expected, &[b'a'; 56]) && !is_same_signature(&expected, &[b'a'; 65]));
        for at in 0..64 {
            let mut other = expected;
            other[at] = b'b';
            assert!(!is_same_signature(&expected, &other), "{at}");
        }
    }
}
