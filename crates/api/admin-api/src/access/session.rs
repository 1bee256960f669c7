//! The session cookie of a signed-in operator, and the request headers that identify the page that sent a request.
//!
//! ```text
//! name [~ person in base64 [~ their other operators]] . end (Unix milliseconds) . HMAC of the proof, or nothing . HMAC of all that and of the operator's token
//! ```
//!
//! Open sessions are not stored: every node derives the same key in `Gate::session_keys`. Browsers do not isolate cookies by
//! port, so pages and servers on other ports of the host can send and receive this cookie. The cookie is therefore
//! valid only for same-origin requests, and the console binds the cookie to a proof: a random text, sent in a header,
//! that no other origin can read.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::{Extensions, HeaderMap, header};
use ring::hmac;
use types::WallTime;

/// Lifetime of a session.
pub(crate) const LIFE_SECONDS: u64 = 12 * 3_600;
/// Header that carries the proof: a random text that the console must send with the session cookie.
const PROOF: &str = "x-holdfast-proof";
/// Header with which a signed-in person chooses to act as an operator other than the session's default operator.
const OPERATOR: &str = "x-holdfast-operator";

/// The address at which the client reached the control port. The server adds the address to each request as an
/// extension.
#[derive(Debug, Clone, Default)]
pub struct OwnAddress {
    /// The host name, including the port if the client specified a port.
    pub host: String,
    /// Whether the client uses TLS.
    pub is_https: bool,
}

impl OwnAddress {
    /// Returns the name and the port.
    fn split(&self) -> (&str, u16) {
        let named = self.host.rsplit_once(':');
        let named = named.and_then(|(name, port)| Some((name, port.parse().ok()?)));
        named.unwrap_or((&self.host, if self.is_https { 443 } else { 80 }))
    }

    fn from_origin(origin: &str) -> Option<Self> {
        let (scheme, host) = origin.split_once("://")?;
        ["http", "https"].contains(&scheme).then(|| Self {
            host: host.to_owned(),
            is_https: scheme == "https",
        })
    }

    fn is(&self, origin: &str) -> bool {
        let Some(other) = Self::from_origin(origin).filter(|other| other.is_https == self.is_https) else {
            return false;
        };
        let [(name, port), (other_name, other_port)] = [self.split(), other.split()];
        name.eq_ignore_ascii_case(other_name) && port == other_port
    }

    fn cookie_name(&self) -> String {
        format!("holdfast_{}", self.split().1)
    }

    fn sign_in_cookie_name(&self) -> String {
        self.cookie_name() + "_sign_in"
    }
}

/// The origin of the page that sent a request, relative to this server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Site {
    Own,
    Other,
    /// The origin cannot be determined: the client is not a browser, or is a browser that sends a `GET` over plain HTTP
    /// to another machine.
    Unknown,
}

/// The session-related headers and cookies of a request.
pub(crate) struct Browser {
    address: OwnAddress,
    /// The parsed `Origin` header.
    origin: Option<OwnAddress>,
    pub(crate) site: Site,
    pub(crate) cookie: Option<String>,
    pub(crate) sign_in_cookie: Option<String>,
    pub(crate) proof: Option<Box<[u8]>>,
    pub(crate) operator: Option<String>,
}

impl Browser {
    pub(crate) fn from_request(headers: &HeaderMap, extensions: &Extensions) -> Self {
        let address: OwnAddress = extensions.get().cloned().unwrap_or_default();
        let site = match (headers.get("sec-fetch-site"), headers.get(header::ORIGIN)) {
            (Some(site), _) if site == "same-origin" => Site::Own,
            (None, Some(origin)) if origin.to_str().is_ok_and(|origin| address.is(origin)) => Site::Own,
            (None, None) => Site::Unknown,
            _ => Site::Other,
        };

        Self {
            cookie: cookie_in(headers, address.cookie_name()),
            sign_in_cookie: cookie_in(headers, address.sign_in_cookie_name()),
            proof: headers.get(PROOF).map(|proof| proof.as_bytes().into()),
            operator: headers
                .get(OPERATOR)
                .filter(|name| !name.is_empty())
                .map(|name| String::from_utf8_lossy(name.as_bytes()).into_owned()),
            origin: headers
                .get(header::ORIGIN)
                .and_then(|origin| OwnAddress::from_origin(origin.to_str().ok()?)),
            address,
            site,
        }
    }

    /// Returns whether `url` has the origin at which the browser reached this port. The `Origin` header takes
    /// precedence, because a proxy may hide the scheme.
    pub(crate) fn is_at(&self, url: &str) -> bool {
        let origin = url.match_indices('/').nth(2).map_or(url, |(end, _)| &url[..end]);
        self.origin.as_ref().unwrap_or(&self.address).is(origin)
    }

    /// Returns the header `Set-Cookie` that stores the cookie of a session, or deletes it.
    pub(crate) fn set_cookie(&self, cookie: Option<&str>) -> String {
        self.header(&self.address.cookie_name(), cookie, LIFE_SECONDS, "Strict")
    }

    /// Returns the `Set-Cookie` header that stores or deletes the sign-in cookie. `SameSite=Lax` is needed because the
    /// browser returns from another site.
    pub(crate) fn set_sign_in_cookie(&self, cookie: Option<&str>, seconds: u32) -> String {
        self.header(&self.address.sign_in_cookie_name(), cookie, seconds.into(), "Lax")
    }

    fn header(&self, name: &str, cookie: Option<&str>, seconds: u64, same_site: &str) -> String {
        format!(
            "{name}={}; Path=/; Max-Age={}; HttpOnly; SameSite={same_site}{}",
            cookie.unwrap_or_default(),
            if cookie.is_some() { seconds } else { 0 },
            if self.address.is_https { "; Secure" } else { "" },
        )
    }
}

fn cookie_in(headers: &HeaderMap, name: String) -> Option<String> {
    let start = name + "=";
    // Parse as bytes, because cookies set by other servers on this host may contain non-ASCII characters.
    let pairs = headers.get_all(header::COOKIE).iter();
    let pairs = pairs.flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    // Take the last match: browsers send the cookie with the shortest path last, and this server's cookie has the path
    // `/`.
    let mut values = pairs.filter_map(|pair| pair.trim_ascii().strip_prefix(start.as_bytes()));
    let cookie = values.next_back().filter(|value| !value.is_empty());
    cookie.map(|value| String::from_utf8_lossy(value).into_owned())
}

/// A parsed session cookie whose signature has not been verified yet.
pub(crate) struct Cookie<'a> {
    pub(crate) name: &'a str,
    person: Option<&'a str>,
    /// The other operators that the person may act as, encoded by `OperatorChoice::encode`.
    pub(crate) others: Option<&'a str>,
    pub(crate) expires: WallTime,
    proof_tag: &'a str,
    signed: &'a str,
    signature: &'a str,
}

impl<'a> Cookie<'a> {
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let (signed, signature) = text.rsplit_once('.')?;
        let (rest, proof_tag) = signed.rsplit_once('.')?;
        let (names, expires) = rest.rsplit_once('.')?;
        let mut names = names.splitn(3, '~');
        Some(Self {
            name: names.next()?,
            person: names.next(),
            others: names.next(),
            expires: WallTime::from_millis(expires.parse().ok()?),
            proof_tag,
            signed,
            signature,
        })
    }

    /// Returns the name of the person, if the session was opened by signing in with an issuer.
    pub(crate) fn person(&self) -> Option<String> {
        String::from_utf8(URL_SAFE_NO_PAD.decode(self.person?).ok()?).ok()
    }

    /// Returns whether the cookie is valid only together with a proof (the random text that the console sends in a
    /// header).
    pub(crate) fn is_bound(&self) -> bool {
        !self.proof_tag.is_empty()
    }
}

/// HMAC key that signs session cookies or sign-in cookies.
pub(crate) struct SessionKey(hmac::Key);

impl SessionKey {
    /// Derives the key. `own_secret` is the hash of a personal token, the viewer token, or empty for `admin`.
    pub(crate) fn new(server_key: &[u8; 32], own_secret: &[u8]) -> Self {
        let key = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, server_key), own_secret);
        Self(hmac::Key::new(hmac::HMAC_SHA256, key.as_ref()))
    }

    /// Derives a key that also depends on `seal_part` (a secret derived from the seal key) and on the issuer's URL.
    /// Either argument may be empty.
    pub(crate) fn bound_to(&self, seal_part: &[u8], issuer_url: &str) -> Self {
        let text = [self.tag(b"seal key ", seal_part), issuer_url.to_owned()].concat();
        let key = self.tag(b"binding ", text.as_bytes());
        Self(hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes()))
    }

    /// Returns the value of a new cookie.
    pub(crate) fn sign(
        &self,
        name: &str,
        person: Option<&str>,
        others: &str,
        expires: WallTime,
        proof: Option<&[u8]>,
    ) -> String {
        let proof_tag = proof.map(|proof| self.tag(b"proof ", proof)).unwrap_or_default();
        let person = person.map(|person| URL_SAFE_NO_PAD.encode(person));
        let names = match person {
            None => name.to_owned(),
            Some(person) if others.is_empty() => format!("{name}~{person}"),
            Some(person) => format!("{name}~{person}~{others}"),
        };

        let signed = format!("{names}.{}.{proof_tag}", expires.as_millis());
        format!("{signed}.{}", self.tag(b"cookie ", signed.as_bytes()))
    }

    pub(crate) fn has_signed(&self, cookie: &Cookie<'_>) -> bool {
        self.is_tag(cookie.signature, b"cookie ", cookie.signed.as_bytes())
    }

    pub(crate) fn is_proof(&self, cookie: &Cookie<'_>, proof: &[u8]) -> bool {
        self.is_tag(cookie.proof_tag, b"proof ", proof)
    }

    pub(super) fn tag(&self, purpose: &[u8], text: &[u8]) -> String {
        hex::encode(hmac::sign(&self.0, &[purpose, text].concat()))
    }

    /// Verifies a tag in constant time. `ring` only compares HMAC tags in constant time, so both hex strings are signed
    /// once more.
    pub(super) fn is_tag(&self, given: &str, purpose: &[u8], text: &[u8]) -> bool {
        let expected = hmac::sign(&self.0, self.tag(purpose, text).as_bytes());
        hmac::verify(&self.0, given.as_bytes(), expected.as_ref()).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_own_origin_has_the_same_scheme_name_and_port() {
        for (host, is_https, origin, is_own, cookie) in [
            ("q:4101", false, "http://Q:4101", true, "holdfast_4101"),
            ("q:4101", false, "http://q:4102", false, "holdfast_4101"),
            ("q:4101", true, "http://q:4101", false, "holdfast_4101"),
            ("q:443", true, "https://q", true, "holdfast_443"),
            ("[::1]", false, "http://[::1]", true, "holdfast_80"),
            ("[::1]:9", false, "http://[::1]", false, "holdfast_9"),
            ("q", false, "null", false, "holdfast_80"),
        ] {
            let host = host.to_owned();
            let address = OwnAddress { host, is_https };
            assert_eq!((address.is(origin), &*address.cookie_name()), (is_own, cookie));
        }
    }

    #[test]
    fn a_cookie_counts_only_unchanged_and_with_its_token() {
        let key = SessionKey::new(&[1; 32], &[2; 32]);
        let text = key.sign(
            "ana.m@x",
            Some("é~.;"),
            "aB-_",
            WallTime::from_millis(77),
            Some(b"p"),
        );
        let cookie = Cookie::parse(&text).unwrap();
        assert_eq!((cookie.name, cookie.expires.as_millis()), ("ana.m@x", 77));
        assert_eq!(cookie.person().as_deref(), Some("é~.;"));
        assert_eq!(cookie.others, Some("aB-_"));
        assert!(key.has_signed(&cookie) && key.is_proof(&cookie, b"p") && !key.is_proof(&cookie, b"q"));
        assert!(!SessionKey::new(&[1; 32], &[3; 32]).has_signed(&cookie));
        for at in 0..text.len() {
            let cut = [&text[..at], &text[at + 1..]].concat();
            assert!(!Cookie::parse(&cut).is_some_and(|cookie| key.has_signed(&cookie)));
        }
    }
}
