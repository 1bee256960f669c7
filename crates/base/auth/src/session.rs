//! Temporary credentials of a role. Sessions are not stored: every node derives the same keys, and recomputes the
//! credentials from the key id and the token in a request.
//!
//! ```text
//! access key id   "HFSA" | id of the role (16) | end in Unix seconds (9) | random (11)      hexadecimal digits
//! session token   name of the session | "." | 18 bytes of an HMAC of the key id and the name
//! secret          30 bytes of another HMAC of them                                          base64url
//! ```
//!
//! The key id alone identifies the role and the expiry, so any node can recheck an already verified request without the
//! token. The token is short because every signature check hashes the token. See
//! `docs/internals/decisions/0021-sessions-are-not-stored.md`.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::RwLock;
use subtle::ConstantTimeEq;
use types::WallTime;
use zeroize::Zeroizing;

use crate::error::{AuthError, SessionFault};
use crate::secret::Secret;
use crate::signing_key::{SigningKeys, keyed, mac};

const PREFIX: &str = "HFSA";
const ROLE_DIGITS: usize = 16;
const END_DIGITS: usize = 9;
const RANDOM_DIGITS: usize = 11;
const TAG_BYTES: usize = 18;
const TAG_CHARACTERS: usize = TAG_BYTES / 3 * 4;
const SECRET_BYTES: usize = 30;
/// Maximum number of sessions in each of the cache's two generations. A session takes about 600 bytes.
const GENERATION_MAX: usize = 16_384;

/// A key from which session credentials are derived.
pub type SessionKey = Zeroizing<[u8; 32]>;

/// Callback that returns the accepted session keys, starting with the key for new sessions. The list is empty until the
/// keys are known.
pub type SessionKeys = Box<dyn Fn() -> Vec<SessionKey> + Send + Sync>;

/// The temporary credentials with which a client signs requests.
pub struct SessionCredentials {
    /// The public identifier of the temporary key.
    pub access_key_id: String,
    /// The secret with which requests are signed.
    pub secret_access_key: Zeroizing<String>,
    /// The token that every request must carry.
    pub session_token: String,
}

impl fmt::Debug for SessionCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SessionCredentials({}, redacted)", self.access_key_id)
    }
}

/// The role and the expiry that are encoded in a session's access key id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SessionId {
    pub(crate) role: u64,
    pub(crate) expires: WallTime,
}

impl SessionId {
    pub(crate) fn parse(access_key_id: &str) -> Option<Self> {
        let digits = access_key_id.strip_prefix(PREFIX)?;
        let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'A'..=b'F');
        if digits.len() != ROLE_DIGITS + END_DIGITS + RANDOM_DIGITS || !digits.bytes().all(is_digit) {
            return None;
        }

        let number = |from, count| u64::from_str_radix(&digits[from..from + count], 16).ok();
        Some(Self {
            role: number(0, ROLE_DIGITS)?,
            expires: WallTime::from_millis(number(ROLE_DIGITS, END_DIGITS)? * 1_000),
        })
    }

    fn text(self, random: u64) -> String {
        let end = self.expires.as_seconds();
        let random = random >> (64 - 4 * RANDOM_DIGITS);
        format!(
            "{PREFIX}{:0ROLE_DIGITS$X}{end:0END_DIGITS$X}{random:0RANDOM_DIGITS$X}",
            self.role
        )
    }
}

/// A session whose token has been verified, with the derived secret and the cached signing keys.
pub(crate) struct KnownSession {
    pub(crate) id: SessionId,
    pub(crate) access_key_id: Arc<str>,
    name: Box<str>,
    tag: [u8; TAG_CHARACTERS],
    pub(crate) secret: Secret,
    pub(crate) signing_keys: SigningKeys,
}

/// The result of a session lookup, with a flag for whether the session is already in the cache's recent generation.
pub(crate) struct FoundSession {
    pub(crate) session: Arc<KnownSession>,
    is_recent: bool,
}

/// Two-generation cache of the sessions that have recently signed requests. When `recent` is full, `recent` replaces
/// `earlier`, whose sessions are evicted.
#[derive(Default)]
struct Cache {
    recent: HashMap<Arc<str>, Arc<KnownSession>>,
    earlier: HashMap<Arc<str>, Arc<KnownSession>>,
}

/// Issuer and verifier of session credentials.
#[derive(Default)]
pub(crate) struct Sessions {
    pub(crate) keys: OnceLock<SessionKeys>,
    cache: RwLock<Cache>,
}

impl fmt::Debug for Sessions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Sessions(redacted)")
    }
}

impl Sessions {
    /// Returns the credentials for a new session, or `None` if no session key is known yet.
    pub(crate) fn open(&self, id: SessionId, name: &str, random: u64) -> Option<SessionCredentials> {
        let key = self.keys().into_iter().next()?;

        // AWS's secrets contain no `-`, and `aws configure set` mistakes a secret that starts with `-` for an option.
        // The secret cannot be edited, because every node derives it from the key id, so try key ids until the secret
        // has only letters and digits. About two in seven ids qualify.
        let mut candidates = (0..).map(|step: u64| {
            let access_key_id = id.text(random.wrapping_add(step << (64 - 4 * RANDOM_DIGITS)));
            let secret = derive(&key, "secret", &access_key_id, name, SECRET_BYTES);
            (access_key_id, Zeroizing::new(secret))
        });
        let (access_key_id, secret_access_key) =
            candidates.find(|(_, secret)| secret.bytes().all(|byte| byte.is_ascii_alphanumeric()))?;

        let tag = derive(&key, "token", &access_key_id, name, TAG_BYTES);
        Some(SessionCredentials {
            secret_access_key,
            session_token: format!("{name}.{tag}"),
            access_key_id,
        })
    }

    /// Returns the session for a key id and a token, if this deployment issued both. The session may have expired.
    pub(crate) fn find(&self, access_key_id: &str, token: Option<&str>) -> Result<FoundSession, AuthError> {
        let parts = token.and_then(split);
        if let Some(found) = parts.and_then(|(name, tag)| self.cached(access_key_id, name, tag)) {
            return Ok(found);
        }

        let id = SessionId::parse(access_key_id).ok_or(AuthError::InvalidClientTokenId)?;
        token.ok_or(SessionFault::NoToken)?;
        let (name, tag) = parts.ok_or(SessionFault::WrongToken)?;

        let has_made_it = |key: &SessionKey| {
            let expected = derive(key, "token", access_key_id, name, TAG_BYTES);
            expected.as_bytes().ct_eq(tag).into()
        };
        let key = self.keys().into_iter().find(has_made_it);
        let key = key.ok_or(SessionFault::WrongToken)?;

        let session = Arc::new(KnownSession {
            id,
            access_key_id: access_key_id.into(),
            name: name.into(),
            tag: *tag,
            secret: Secret::new(derive(&key, "secret", access_key_id, name, SECRET_BYTES)),
            signing_keys: SigningKeys::new(),
        });
        Ok(FoundSession {
            session,
            is_recent: false,
        })
    }

    /// Caches a session after a request's signature has been verified, so a client without the secret cannot evict
    /// other sessions.
    pub(crate) fn keep(&self, found: &FoundSession) {
        if found.is_recent {
            return;
        }

        let mut cache = self.cache.write();
        let evicted = (cache.recent.len() >= GENERATION_MAX).then(|| {
            let recent = std::mem::take(&mut cache.recent);
            std::mem::replace(&mut cache.earlier, recent)
        });
        let session = Arc::clone(&found.session);
        cache.recent.insert(Arc::clone(&session.access_key_id), session);

        // Release the lock first, so that other reactors do not wait while the evicted generation is freed.
        drop(cache);
        drop(evicted);
    }

    fn cached(&self, access_key_id: &str, name: &str, tag: &[u8; TAG_CHARACTERS]) -> Option<FoundSession> {
        let cache = self.cache.read();
        let recent = cache.recent.get(access_key_id);
        let session = recent.or_else(|| cache.earlier.get(access_key_id))?;

        // Compare in constant time by 64-bit words, because a comparison by bytes costs a function call for each byte.
        let words = |tag: &[u8; TAG_CHARACTERS]| -> [u64; TAG_CHARACTERS / 8] {
            std::array::from_fn(|at| u64::from_ne_bytes(tag.as_chunks().0[at]))
        };
        let is_same = *session.name == *name && bool::from(words(&session.tag).ct_eq(&words(tag)));
        is_same.then(|| FoundSession {
            session: Arc::clone(session),
            is_recent: recent.is_some(),
        })
    }

    fn keys(&self) -> Vec<SessionKey> {
        self.keys.get().map(|keys| keys()).unwrap_or_default()
    }
}

/// Splits a session token into the session name and the tag (the encoded HMAC).
pub(crate) fn split(token: &str) -> Option<(&str, &[u8; TAG_CHARACTERS])> {
    let (head, tag) = token.split_at_checked(token.len().checked_sub(TAG_CHARACTERS)?)?;
    Some((head.strip_suffix('.')?, tag.as_bytes().try_into().ok()?))
}

/// Derives a token tag or a secret with an HMAC. Key ids have a fixed length, so two different sessions never have the
/// same input.
fn derive(key: &SessionKey, purpose: &str, access_key_id: &str, name: &str, bytes: usize) -> String {
    let text = [purpose, " ", access_key_id, name].concat();
    URL_SAFE_NO_PAD.encode(&mac(&keyed(&**key), text.as_bytes())[..bytes])
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: SessionId = SessionId {
        role: 0x0102_0304_0506_0708,
        expires: WallTime::from_millis(1_800_000_000_000),
    };

    fn sessions() -> Sessions {
        let sessions = Sessions::default();
        assert!(
            sessions
                .keys
                .set(Box::new(|| vec![Zeroizing::new([1; 32])]))
                .is_ok()
        );
        sessions
    }

    /// Nodes of different versions accept each other's sessions. The expected values were computed with Python's `hmac`.
    #[test]
    fn credentials_keep_their_form() {
        let opened = sessions().open(ID, "pod.1", u64::MAX).unwrap();
        assert_eq!(opened.access_key_id, "HFSA010203040506070806B49D20000000000001");
        assert_eq!(opened.session_token, "pod.1.A69KDdaANvqKVU2QEFeX5cGy");
        assert_eq!(
            *opened.secret_access_key,
            "7Q4pM1oTANgTYU46tvxhdqi7r3rl99llLbj60ZHz"
        );
        assert_eq!(SessionId::parse(&opened.access_key_id), Some(ID));
    }

    /// Version 0.2.0 hands out such secrets.
    #[test]
    fn a_secret_with_other_characters_than_letters_and_digits_still_counts() {
        let found = sessions().find(
            "HFSA010203040506070806B49D200FFFFFFFFFFF",
            Some("pod.1.4gOfz8ohbDeiIxIYHVOGmtaB"),
        );
        let session = found.unwrap().session;
        assert_eq!(session.id, ID);
        assert_eq!(
            session.secret.expose(),
            "-tTBEKofeA9fo-WXYcP_Bu8W2r6mPOPkt7Hr__7B"
        );
    }

    #[test]
    fn new_key_ids_and_secrets_have_forty_letters_and_digits() {
        let sessions = sessions();
        for number in 0..200 {
            let opened = sessions.open(ID, "pod", number << 32).unwrap();
            for text in [&opened.access_key_id, &*opened.secret_access_key] {
                assert_eq!(text.len(), 40);
                assert!(text.bytes().all(|byte| byte.is_ascii_alphanumeric()), "{text}");
            }
        }
    }

    #[test]
    fn the_cache_is_bounded_and_keeps_what_is_in_use() {
        let sessions = sessions();
        let sign = |number: usize| {
            let opened = sessions.open(ID, "pod", (number as u64) << 32).unwrap();
            let found = sessions.find(&opened.access_key_id, Some(&opened.session_token));
            let found = found.unwrap();
            sessions.keep(&found);
            found.session
        };
        let busy = sign(0);
        for number in 1..3 * GENERATION_MAX {
            sign(number);
            if number % 1_000 == 0 {
                assert!(Arc::ptr_eq(&busy, &sign(0)));
            }
        }
        let cache = sessions.cache.read();
        assert!(cache.recent.len() + cache.earlier.len() <= 2 * GENERATION_MAX);
    }
}
