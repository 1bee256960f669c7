//! The server settings that the APIs need.

use auth::ClaimedRegion;
use topics::{Arns, Leniencies, TopicOptions};
use types::Region;

use crate::emulation::Emulation;

/// The server settings that the APIs need.
#[derive(Debug, Clone)]
pub struct ApiOptions {
    /// The region that ARNs carry.
    pub region: Region,
    /// The URL that queue URLs begin with. If `None`, the request's `Host` header is used.
    pub public_url: Option<String>,
    /// Whether clients reach this server over HTTPS. Sets the scheme of queue URLs that are built from the `Host`
    /// header.
    pub is_https: bool,
    /// Maximum number of concurrent requests of one tenant; `None` for no limit.
    pub requests_per_tenant_max: Option<u32>,
    /// Maximum number of concurrent requests of all tenants together; `None` for no limit. One tenant may use at most
    /// half of the capacity that the other tenants leave free.
    pub requests_max: Option<u32>,
    /// Whether this is a development server, which accepts ARNs of any region.
    pub is_dev: bool,
    /// Whether queues and topics count as encrypted even if the server does not encrypt: on a development server, and
    /// if the operator states that the disks are encrypted.
    pub assumes_encryption: bool,
    /// The options for topics.
    pub topics: TopicOptions,
    /// The options for emulating other programs.
    pub emulation: Emulation,
}

/// The reason that a request for encryption is rejected, with the fix.
pub const NOT_ENCRYPTED: &str = "This server does not encrypt messages. Its operator can set auth.seal_key, or set store.encryption to external if the disks are encrypted.";

impl ApiOptions {
    /// Returns whether queues and topics may report that their messages are encrypted at rest.
    pub fn is_encrypted(&self, broker: &broker::Broker) -> bool {
        self.assumes_encryption || broker.encrypts_contents()
    }

    /// Returns the region for ARNs in responses: the server's region, or on a development server the region that the
    /// caller signed for.
    pub fn region_for<'a>(&'a self, claimed: Option<&'a ClaimedRegion<'_>>) -> &'a Region {
        let claimed = if self.is_dev {
            claimed.and_then(ClaimedRegion::get)
        } else {
            None
        };
        claimed.unwrap_or(&self.region)
    }

    /// Returns the ARN formatter for the server's own region. Policies are evaluated in that region.
    pub fn own_arns(&self) -> Arns<'_> {
        self.topics.arns(&self.region)
    }

    /// Returns the kinds of input that this server accepts although AWS rejects them.
    pub fn leniencies(&self) -> &Leniencies {
        &self.topics.leniencies
    }

    /// Returns whether this server holds the queues of `region`. A development server holds the queues of every region.
    pub fn is_here(&self, region: &Region) -> bool {
        self.is_dev || *region == self.region
    }

    /// Returns whether a request is treated as secure: the request came over TLS, directly or through a proxy, or the
    /// server runs with `--dev`. `is_https` says whether the client used TLS, if known.
    pub(crate) fn is_secure(&self, is_https: Option<bool>) -> bool {
        self.is_dev || self.is_over_tls(is_https)
    }

    /// Returns whether a request came over TLS, without the exception for `--dev`. A relayed request carries this
    /// result, because the other instance's options may differ.
    pub fn is_over_tls(&self, is_https: Option<bool>) -> bool {
        let is_https_url = |url: &str| url.starts_with("https:");
        let by_options = || self.is_https || self.public_url.as_deref().is_some_and(is_https_url);
        is_https.unwrap_or_else(by_options)
    }

    /// Returns the URL of this server for a client that has used this host.
    pub fn base_url(&self, host: &str) -> String {
        self.base_url_for(host, None)
    }

    /// Returns the URL of this server for a client that has used `host`. `is_https` is the request's scheme, if known.
    pub fn base_url_for(&self, host: &str, is_https: Option<bool>) -> String {
        let is_https = is_https.unwrap_or(self.is_https);
        match &self.public_url {
            Some(url) => url.trim_end_matches('/').to_owned(),
            None => format!("{}://{host}", if is_https { "https" } else { "http" }),
        }
    }

    /// Strips the path prefix of the public URL from `path`. A path without the prefix is returned unchanged, since a
    /// proxy may have stripped the prefix already.
    pub fn path_below_public<'a>(&self, path: &'a str) -> &'a str {
        let Some(public) = self.public_url.as_deref() else {
            return path;
        };

        let after_scheme = public.split_once("://").map_or(public, |(_, rest)| rest);
        let prefix = after_scheme.find('/').map_or("", |at| &after_scheme[at..]);
        let prefix = prefix.trim_end_matches('/');
        match path.strip_prefix(prefix) {
            Some("") => "/",
            Some(below) if below.starts_with('/') => below,
            Some(_) | None => path,
        }
    }
}
