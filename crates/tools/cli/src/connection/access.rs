//! Resolves the server's endpoint and the caller's credentials from several sources of settings.
//!
//! The sources, highest priority first, are: flags, the context named by `--context`, `HOLDFAST_*` variables, the
//! context named by `HOLDFAST_CONTEXT`, variables of other programs, the current context, and the defaults of a
//! development server.

use std::env;

use clap::Args;
use client::{Credentials, Endpoint, Role, SessionToken, TokenSource, WebIdentity};
use parking_lot::Mutex;

use crate::connection::context::{Context, Contexts, path};
use crate::invocation::failure::{Failure, Kind};

/// Environment variables that other tools use for the server URL. The first variable that is set wins.
const FOREIGN_ENDPOINTS: [&str; 3] = ["TINYMQ_URL", "AWS_ENDPOINT_URL_SQS", "AWS_ENDPOINT_URL"];

/// The options that select the server.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Target {
    /// URL of the server's data port or control port [default: HOLDFAST_ENDPOINT, the context, or http://127.0.0.1:4100].
    #[arg(long, global = true, value_name = "URL", value_parser = Endpoint::typed)]
    pub(crate) endpoint: Option<Endpoint>,
    /// URL of the control port, if ports are mapped [default: HOLDFAST_CONTROL_ENDPOINT, the context, or what the server reports].
    #[arg(long, global = true, value_name = "URL", value_parser = |text: &str| Endpoint::typed(text).map(|url| url.to_string()))]
    pub(crate) control_endpoint: Option<String>,
    /// Saved connection to use; see `holdfast context list` [default: HOLDFAST_CONTEXT, then the current context].
    #[arg(long, global = true, value_name = "NAME")]
    pub(crate) context: Option<String>,
}

/// The resolved endpoint of the server, and the caller's credentials.
#[derive(Debug, Clone)]
pub(crate) struct Access {
    pub(crate) endpoint: Endpoint,
    /// URL of the control port, if one was configured for this server.
    pub(crate) control: Option<Endpoint>,
    /// Whether `control` comes from the environment, where it may be left over from another server.
    pub(crate) is_control_inherited: bool,
    /// URL of the server's other port according to a lower-priority source of settings, which may describe another
    /// server. Tried only if the address that the server reports fails verification.
    pub(crate) candidate: Option<Endpoint>,
    /// The source that named the server, for use in messages.
    pub(crate) origin: String,
    /// Whether no source named a server, so that the default is used.
    pub(crate) is_default: bool,
    /// Signing credentials. With a role, only the region is used for signing, and `access_key_id` holds the role's ARN
    /// for display.
    pub(crate) credentials: Credentials,
    /// The session token of a temporary key, or the role that supplies both key and token.
    pub(crate) session_token: Option<TokenSource>,
    /// Whether a key or a role was configured. If not, the default key of a development server is used.
    pub(crate) has_key: bool,
    /// Whether `AWS_ROLE_ARN` is the only credential, but is ignored because the role is meant for another server's
    /// STS.
    pub(crate) ignores_role: bool,
    /// The operator token, or a reference to where it is kept: see [`resolve`](super::token::resolve).
    pub(crate) admin_token: Option<String>,
}

/// One source of settings, such as the flags or a context.
struct Source {
    name: String,
    /// Whether the source is specific to Holdfast and was chosen for this invocation. False for other programs'
    /// variables (such as `AWS_*`) and for the current context.
    is_ours: bool,
    endpoint: Option<String>,
    control: Option<String>,
    key: Option<(String, String)>,
    session_token: Option<String>,
    region: Option<String>,
    admin_token: Option<String>,
}

impl Access {
    /// Resolves the endpoint and credentials from the flags, the environment and the contexts file.
    pub(crate) fn find(target: &Target) -> Result<Self, Failure> {
        let variable = |name: &str| env::var(name).ok();
        let load = || path(variable).map_or_else(|| Ok(Contexts::default()), |path| Contexts::load(&path));
        Self::resolve(target, &variable, load)
    }

    fn resolve(
        target: &Target,
        variable: &dyn Fn(&str) -> Option<String>,
        load: impl Fn() -> Result<Contexts, Failure>,
    ) -> Result<Self, Failure> {
        let variable = |name: &str| trimmed(variable(name));
        let sources = sources(target, &variable, &load()?)?;
        let named = sources
            .iter()
            .find_map(|source| Some((source, source.endpoint.as_ref()?)));
        let Ports {
            endpoint,
            control,
            is_control_inherited,
            candidate,
            origin,
        } = Ports::from_sources(&sources)?;

        // Key precedence: sources with `is_ours`, then the source that named the endpoint, then all others.
        let ours = sources.iter().filter(|source| source.is_ours);
        let by_priority = || {
            ours.clone()
                .chain(named.map(|(source, _)| source))
                .chain(&sources)
        };
        let with_key = by_priority().find(|source| source.key.is_some());
        let role = role(with_key, &endpoint, &variable)?;
        let with_key = if role.is_none() { with_key } else { None };
        let key = with_key.and_then(|source| source.key.clone());
        let token = with_key
            .and_then(|source| source.session_token.clone())
            .map(SessionToken::new);

        let has_key = key.is_some() || role.is_some();
        let region = by_priority().find_map(|source| source.region.clone());
        let mut credentials = Credentials::new(key, endpoint.aws_region().map(str::to_owned).or(region));
        if !credentials.is_usable() || token == Some(None) {
            return Err(Failure::new(
                Kind::Usage,
                "the credentials cannot be sent",
                "an access key id, a session token and a region can only have printable ASCII characters, without spaces",
                "remove spaces and line breaks from them",
            ));
        }

        if let Some(role) = &role {
            role.identity()
                .role_arn()
                .clone_into(&mut credentials.access_key_id);
        }

        Ok(Self {
            admin_token: admin_token(&sources, control.as_ref().unwrap_or(&endpoint)),
            endpoint,
            control,
            is_control_inherited,
            candidate,
            is_default: origin.is_none(),
            origin: origin.unwrap_or_else(|| "the default".to_owned()),
            credentials,
            session_token: role
                .map(TokenSource::Role)
                .or(token.flatten().map(TokenSource::Fixed)),
            has_key,
            ignores_role: !has_key && variable("AWS_ROLE_ARN").is_some(),
        })
    }

    /// Returns the role whose sessions sign requests, if there is one.
    pub(crate) const fn role(&self) -> Option<&Role> {
        match &self.session_token {
            Some(TokenSource::Role(role)) => Some(role),
            Some(TokenSource::Fixed(_)) | None => None,
        }
    }
}

/// Returns the admin token for the control port at `control`.
fn admin_token(sources: &[Source], control: &Endpoint) -> Option<String> {
    // The current context was not chosen explicitly, so its token is sent only to the context's own host.
    let may_send = |source: &&Source| {
        let urls = source.endpoint.iter().chain(&source.control);
        let mut endpoints = urls.flat_map(|text| Endpoint::typed(text));
        source.name != CURRENT || endpoints.any(|endpoint| endpoint.address.0 == control.address.0)
    };

    sources
        .iter()
        .filter(may_send)
        .find_map(|source| source.admin_token.clone())
}

/// Returns the role to use instead of `with_key` (the highest-priority source with a key), if any. A role from
/// `HOLDFAST_*` variables applies unless that source has `is_ours`. A role from `AWS_*` variables applies only if there
/// is no key.
fn role(
    with_key: Option<&Source>,
    endpoint: &Endpoint,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<Option<Role>, Failure> {
    if with_key.is_some_and(|source| source.is_ours) {
        return Ok(None);
    }

    let own = WebIdentity::of_own_variables(endpoint, variable).map_err(|cause| {
        Failure::new(
            Kind::Usage,
            "the role is incomplete",
            cause,
            "set both, or unset both",
        )
    })?;

    let of_aws = || {
        if with_key.is_none() {
            WebIdentity::of_aws_variables(endpoint, variable)
        } else {
            None
        }
    };
    Ok(own
        .or_else(of_aws)
        .map(|identity| shared_role(endpoint, identity)))
}

/// Returns a process-wide [`Role`], so that all connections of a command to one server share a single session.
fn shared_role(endpoint: &Endpoint, identity: WebIdentity) -> Role {
    static ROLES: Mutex<Vec<(Endpoint, Role)>> = Mutex::new(Vec::new());
    let mut roles = ROLES.lock();
    if let Some((_, role)) = roles
        .iter()
        .find(|(at, role)| at == endpoint && *role.identity() == identity)
    {
        return role.clone();
    }

    let role = Role::new(identity);
    roles.push((endpoint.clone(), role.clone()));
    role
}

/// The resolved server addresses, which become the fields of the same names in [`Access`].
struct Ports {
    endpoint: Endpoint,
    control: Option<Endpoint>,
    is_control_inherited: bool,
    candidate: Option<Endpoint>,
    origin: Option<String>,
}

impl Ports {
    /// Chooses the server from the highest-priority source that names a port. A port from a lower-priority source may
    /// be left over from another server.
    fn from_sources(sources: &[Source]) -> Result<Self, Failure> {
        let nearest = |field: fn(&Source) -> Option<&String>, name: fn(&Source) -> String| {
            let found = sources
                .iter()
                .enumerate()
                .find_map(|(at, source)| Some((at, name(source), field(source)?)));
            found
                .map(|(at, name, text)| Ok::<_, Failure>((at, read(text, &name)?, name)))
                .transpose()
        };

        let endpoint = nearest(|source| source.endpoint.as_ref(), |source| source.name.clone())?;
        let mut control = nearest(|source| source.control.as_ref(), Source::name_for_control)?;
        let mut is_control_inherited = control
            .as_ref()
            .is_some_and(|(_, _, name)| name == CONTROL_VARIABLE);

        // `HOLDFAST_CONTROL_ENDPOINT` often outlives the server that it was set for, so it never overrides a server
        // chosen by a context or another variable.
        if let (Some((at, ..)), Some((control_at, url, name))) = (&endpoint, &mut control)
            && is_control_inherited
            && *control_at < *at
        {
            is_control_inherited = false;
            match &sources[*at].control {
                Some(own) => (*control_at, *url) = (*at, read(own, name)?),
                None => *control_at = sources.len(),
            }
        }

        let (endpoint, control, candidate, origin) = match (endpoint, control) {
            (None, None) => (
                Endpoint::DEFAULT.parse().expect("the default is an endpoint"),
                None,
                None,
                None,
            ),
            (Some((_, url, name)), None) => (url, None, None, Some(name)),
            (Some((at, url, name)), Some((control_at, control, _))) if at < control_at => {
                (url, None, Some(control), Some(name))
            }
            (Some((at, url, name)), Some((control_at, control, _)))
                if at == control_at || sources[at].is_ours =>
            {
                (url, Some(control), None, Some(name))
            }
            (farther, Some((_, control, name))) => (
                control.clone(),
                Some(control),
                farther.map(|(_, url, _)| url),
                Some(name),
            ),
        };

        Ok(Self {
            endpoint,
            control,
            is_control_inherited,
            candidate,
            origin,
        })
    }
}

/// Trims surrounding whitespace, such as a line break from a file or from Windows. Returns `None` if nothing is left.
pub(crate) fn trimmed(text: Option<String>) -> Option<String> {
    text.map(|text| text.trim().to_owned())
        .filter(|text| !text.is_empty())
}

pub(crate) const CONTROL_VARIABLE: &str = "HOLDFAST_CONTROL_ENDPOINT";
const CURRENT: &str = "the current context";

/// Returns the sources of settings, highest priority first.
fn sources(
    target: &Target,
    variable: &dyn Fn(&str) -> Option<String>,
    contexts: &Contexts,
) -> Result<Vec<Source>, Failure> {
    let of_context = |name: &str, origin: String| -> Result<Source, Failure> {
        let context = contexts.named(name)?.clone();
        Ok(Source::from_context(context, origin))
    };

    let key = |id: &str, secret: &str| variable(id).zip(variable(secret));
    let ours = ["HOLDFAST_ACCESS_KEY_ID", "HOLDFAST_SECRET_ACCESS_KEY"];
    if let [Some(_), None] | [None, Some(_)] = ours.map(variable) {
        return Err(Failure::new(
            Kind::Usage,
            "the access key is incomplete",
            "only one of HOLDFAST_ACCESS_KEY_ID and HOLDFAST_SECRET_ACCESS_KEY is set",
            "set both, or unset both",
        ));
    }

    let mut sources = vec![Source {
        name: "--endpoint".to_owned(),
        is_ours: true,
        endpoint: target.endpoint.as_ref().map(ToString::to_string),
        control: target.control_endpoint.clone(),
        key: None,
        session_token: None,
        region: None,
        admin_token: None,
    }];
    if let Some(name) = &target.context {
        sources.push(of_context(name, format!("--context {name}"))?);
    }

    sources.push(Source {
        name: "HOLDFAST_ENDPOINT".to_owned(),
        is_ours: true,
        endpoint: variable("HOLDFAST_ENDPOINT"),
        control: variable(CONTROL_VARIABLE),
        key: key("HOLDFAST_ACCESS_KEY_ID", "HOLDFAST_SECRET_ACCESS_KEY"),
        session_token: None,
        region: variable("HOLDFAST_REGION"),
        admin_token: variable("HOLDFAST_ADMIN_TOKEN").or_else(|| variable("SHARED_SQS_ADMIN_TOKEN")),
    });
    if let Some(name) = variable("HOLDFAST_CONTEXT")
        && target.context.is_none()
    {
        sources.push(of_context(&name, format!("HOLDFAST_CONTEXT, {name}"))?);
    }

    let foreign = FOREIGN_ENDPOINTS
        .iter()
        .find_map(|name| Some((*name, variable(name)?)));
    sources.push(Source {
        name: foreign.as_ref().map_or("AWS_*", |(name, _)| *name).to_owned(),
        is_ours: false,
        endpoint: foreign.map(|(_, text)| text),
        control: None,
        key: key("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"),
        session_token: variable("AWS_SESSION_TOKEN"),
        region: variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION")),
        admin_token: variable("TINYMQ_API_KEY"),
    });

    if let Some(name) = &contexts.current {
        sources.push(of_context(name, CURRENT.to_owned())?);
    }

    Ok(sources)
}

impl Source {
    fn name_for_control(&self) -> String {
        match self.name.as_str() {
            "--endpoint" => "--control-endpoint",
            "HOLDFAST_ENDPOINT" => CONTROL_VARIABLE,
            context => context,
        }
        .to_owned()
    }

    fn from_context(context: Context, name: String) -> Self {
        Self {
            is_ours: name != CURRENT,
            name,
            endpoint: Some(context.endpoint),
            control: context.control_endpoint,
            key: context.access_key_id.zip(context.secret_access_key),
            session_token: context.session_token,
            region: context.region,
            admin_token: context.admin_token,
        }
    }
}

fn read(text: &str, origin: &str) -> Result<Endpoint, Failure> {
    Endpoint::typed(text).map_err(|cause| {
        Failure::new(
            Kind::Usage,
            format!("{origin} is not a valid endpoint"),
            cause,
            "set it to a URL such as http://127.0.0.1:4100",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The server, who asks, the region, the token.
    fn found(flags: [&str; 2], set: &[(&str, &str)], current: &str) -> Result<[String; 4], Failure> {
        let given = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
        let context = |name: &str| Context {
            endpoint: format!("http://{name}:1"),
            control_endpoint: None,
            region: Some(format!("r-{name}")),
            access_key_id: Some(format!("k-{name}")),
            secret_access_key: Some("secret".to_owned()),
            session_token: None,
            admin_token: Some(format!("t-{name}")),
        };
        let load = || {
            Ok(Contexts {
                current: given(current),
                by_name: ["one", "two"].map(|name| (name.to_owned(), context(name))).into(),
            })
        };
        let variable = |name: &str| {
            let found = set.iter().find(|(key, _)| *key == name);
            found.map(|(_, value)| (*value).to_owned())
        };
        let target = Target {
            endpoint: given(flags[0]).map(|text| text.parse().unwrap()),
            control_endpoint: None,
            context: given(flags[1]),
        };
        let access = Access::resolve(&target, &variable, load)?;
        Ok([
            access.endpoint.to_string(),
            access.credentials.access_key_id,
            access.credentials.region,
            access.admin_token.unwrap_or_default(),
        ])
    }

    #[test]
    #[allow(clippy::too_many_lines, reason = "a list of cases")]
    fn the_nearest_place_counts() {
        let ours = ("HOLDFAST_ENDPOINT", "http://ours:1");
        let named = ("HOLDFAST_CONTEXT", "two");
        let tinymq = ("TINYMQ_URL", "http://tinymq:1");
        let aws = ("AWS_ENDPOINT_URL", "http://aws:1");
        let key = [
            ("AWS_ACCESS_KEY_ID", "k-aws"),
            ("AWS_SECRET_ACCESS_KEY", "s"),
            ("AWS_REGION", "r-aws"),
        ];
        let all = |more: &[(&'static str, &'static str)]| [more, &key].concat();
        let check = |flags, set: &[(&str, &str)], current, expected: [&str; 4]| {
            assert_eq!(
                found(flags, set, current).unwrap(),
                expected,
                "{flags:?} {set:?} {current}"
            );
        };
        check(
            ["", ""],
            &[],
            "",
            [Endpoint::DEFAULT, "holdfast", "us-east-1", ""],
        );
        check(["", ""], &[], "one", ["http://one:1", "k-one", "r-one", "t-one"]);
        // Its own key goes with the address of the context, and not one that is there for AWS.
        check(
            ["", ""],
            &all(&[]),
            "one",
            ["http://one:1", "k-one", "r-one", "t-one"],
        );
        check(
            ["", ""],
            &all(&[aws]),
            "one",
            ["http://aws:1", "k-aws", "r-aws", ""],
        );
        check(
            ["", ""],
            &all(&[aws, tinymq]),
            "",
            ["http://tinymq:1", "k-aws", "r-aws", ""],
        );
        check(
            ["", ""],
            &all(&[aws, named]),
            "one",
            ["http://two:1", "k-two", "r-two", "t-two"],
        );
        check(
            ["", ""],
            &all(&[aws, named, ours]),
            "",
            ["http://ours:1", "k-two", "r-two", "t-two"],
        );
        check(
            ["", "one"],
            &all(&[aws, named, ours]),
            "",
            ["http://one:1", "k-one", "r-one", "t-one"],
        );
        check(
            ["http://f:1", "one"],
            &all(&[ours]),
            "",
            ["http://f:1", "k-one", "r-one", "t-one"],
        );
        // The token of the current context stays with its machine.
        check(
            ["http://f:1", ""],
            &all(&[]),
            "one",
            ["http://f:1", "k-aws", "r-aws", ""],
        );
        check(
            ["http://one:9", ""],
            &all(&[]),
            "one",
            ["http://one:9", "k-aws", "r-aws", "t-one"],
        );
        let own_key = [
            ("HOLDFAST_ACCESS_KEY_ID", "k"),
            ("HOLDFAST_SECRET_ACCESS_KEY", "s"),
        ];
        check(["", ""], &own_key, "one", ["http://one:1", "k", "r-one", "t-one"]);
        // An empty variable is one that is not set.
        check(
            ["", ""],
            &[("HOLDFAST_ENDPOINT", ""), aws],
            "",
            ["http://aws:1", "holdfast", "us-east-1", ""],
        );
    }

    #[test]
    fn a_role_has_its_place_among_the_keys() {
        let own = [
            ("HOLDFAST_ROLE_ARN", "own-role"),
            ("HOLDFAST_WEB_IDENTITY_TOKEN_FILE", "f"),
        ];
        let own_key = [
            ("HOLDFAST_ACCESS_KEY_ID", "k"),
            ("HOLDFAST_SECRET_ACCESS_KEY", "s"),
        ];
        let aws = [("AWS_ROLE_ARN", "aws-role"), ("AWS_WEB_IDENTITY_TOKEN_FILE", "f")];
        let aws_key = [("AWS_ACCESS_KEY_ID", "k-aws"), ("AWS_SECRET_ACCESS_KEY", "s")];
        let check = |flags, set: &[[(&str, &str); 2]], current, expected: &str| {
            let set = [set.as_flattened(), &[("AWS_ENDPOINT_URL_STS", Endpoint::DEFAULT)]].concat();
            assert_eq!(
                found(flags, &set, current).unwrap()[1],
                expected,
                "{flags:?} {set:?}"
            );
        };
        check(["", ""], &[own_key, own], "", "k");
        check(["", "one"], &[own], "", "k-one");
        check(["", ""], &[own, aws_key, aws], "one", "own-role");
        check(["", ""], &[aws_key, aws], "", "k-aws");
        check(["", ""], &[aws], "", "aws-role");
        check(["http://f:1", ""], &[aws], "", "holdfast");
        check(
            ["https://sqs.eu-west-1.amazonaws.com", ""],
            &[own, aws_key],
            "",
            "k-aws",
        );
    }

    #[test]
    fn what_cannot_be_used_is_named() {
        let refused = |flags, set: &[(&str, &str)]| found(flags, set, "").unwrap_err().to_string();
        let text = refused(["", ""], &[("TINYMQ_URL", "nonsense")]);
        assert!(text.contains("TINYMQ_URL is not a valid endpoint"), "{text}");
        let text = refused(["", "on"], &[]);
        assert!(
            text.contains("no context on") && text.contains("did you mean one?"),
            "{text}"
        );
        let text = refused(
            ["", ""],
            &[("AWS_ACCESS_KEY_ID", "a b"), ("AWS_SECRET_ACCESS_KEY", "s")],
        );
        assert!(text.contains("credentials cannot be sent"), "{text}");
    }
}
