"""Selection of a client's key or role: from its arguments, then Holdfast's environment variables, then AWS's."""

import os
import re
from dataclasses import dataclass, field
from typing import NamedTuple
from urllib.parse import SplitResult, urlsplit

# Characters allowed in a key or token. Other characters are not valid in an HTTP header.
VISIBLE_ASCII = re.compile(r"[!-~]+")


@dataclass(frozen=True)
class Key:
    id: str
    secret: str = field(repr=False)
    token: str | None = field(default=None, repr=False)

    @property
    def is_temporary(self) -> bool:
        """Whether the key belongs to a role session. The server does not accept such a key as Basic credentials."""
        return self.id.startswith("HFSA")


class Role(NamedTuple):
    arn: str
    token_file: str
    session_name: str | None


class Given(NamedTuple):
    """The credential arguments that were passed to a client."""

    key_id: str | None = None
    secret: str | None = None
    session_token: str | None = None
    role_arn: str | None = None
    token_file: str | os.PathLike[str] | None = None
    session_name: str | None = None


def choose(given: Given, endpoint: SplitResult) -> Key | Role | None:
    """Returns the key or role to use, or None if requests are sent unsigned."""
    has_key = given.key_id or given.secret or given.session_token
    has_role = given.role_arn or given.token_file
    if has_key and has_role:
        raise ValueError("give either an access key or a role, not both")
    if has_key or (env("HOLDFAST_ACCESS_KEY_ID") and not has_role):
        return _key(given)

    arn = given.role_arn or env("HOLDFAST_ROLE_ARN")
    token_file = given.token_file or env("HOLDFAST_WEB_IDENTITY_TOKEN_FILE")
    if not arn and not token_file:
        arn = env("AWS_ROLE_ARN")
        token_file = env("AWS_WEB_IDENTITY_TOKEN_FILE")
        if (key := _key(given)) or not (arn and token_file and _is_sts(endpoint)):
            return key

    if not arn or not token_file:
        raise ValueError("the role is incomplete: set its ARN and its token file (HOLDFAST_ROLE_ARN, HOLDFAST_WEB_IDENTITY_TOKEN_FILE)")
    # Make the path absolute, because the program may change its working directory before the session is renewed.
    return Role(arn, os.path.abspath(token_file), given.session_name or env("AWS_ROLE_SESSION_NAME"))


def env(*names: str) -> str | None:
    return next(filter(None, (os.environ.get(name, "").strip() for name in names)), None)


def _key(given: Given) -> Key | None:
    prefix = "HOLDFAST" if env("HOLDFAST_ACCESS_KEY_ID") else "AWS"
    key_id = given.key_id or env(f"{prefix}_ACCESS_KEY_ID")
    secret = given.secret or env(f"{prefix}_SECRET_ACCESS_KEY")
    if not (key_id or secret or given.session_token):
        return None

    if not key_id or not secret:
        raise ValueError("the access key is incomplete: set both its id and its secret")

    # `AWS_SESSION_TOKEN` is valid only with the key in `AWS_ACCESS_KEY_ID`.
    token = (given.session_token or "").strip() or (env("AWS_SESSION_TOKEN") if key_id == env("AWS_ACCESS_KEY_ID") else None)
    if token and not VISIBLE_ASCII.fullmatch(token):
        raise ValueError("the session token must be one word of ASCII characters")
    return Key(key_id, secret, token)


def _is_sts(endpoint: SplitResult) -> bool:
    """Returns whether the AWS SDKs also use this endpoint for STS. If not, the token is meant for AWS and must not be sent here."""
    try:
        return _address(urlsplit(env("AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL") or "")) == _address(endpoint)
    except ValueError:
        return False


def _address(url: SplitResult) -> tuple[str | None, int]:
    return url.hostname, url.port or (443 if url.scheme == "https" else 80)
