"""The request and response of STS's `AssumeRoleWithWebIdentity`. `role_session` decides when to send the request."""

import codecs
import html
import os
import re
import time
from datetime import datetime
from email.utils import parsedate_to_datetime
from typing import NamedTuple
from urllib.parse import urlencode

from ..errors import HoldfastError
from .credentials import VISIBLE_ASCII, Key, Role

TOKEN_BYTES_MAX = 20_000
# Detects a token that was passed instead of a path. The first two parts of a JWT are base64 JSON objects. The pattern
# is not anchored, because the value has been made an absolute path.
_TOKEN_START = re.compile(r"eyJ[\w-]*\.eyJ")
_FILE_BYTES_MAX = 65_536
# Lifetime assumed for a new session that appears to have expired already, which can only be due to clock skew.
_UNKNOWN_LIFE_SECONDS = 60
_TRANSIENT_CODES = ("IDPCommunicationError", "RequestThrottled", "Throttling", "ThrottlingException")
_NO_ISSUER = "add the token's issuer to auth.issuers on the server"
_HINTS = {
    "AccessDenied": "check that the role exists, and has the token's issuer and subject",
    "ExpiredTokenException": "have the token file replaced before its token expires",
    "IDPCommunicationError": "check that the server reaches the issuer",
    "InvalidAction": _NO_ISSUER,
    "InvalidIdentityToken": "check the token's issuer and audience; the server's log has the cause",
    "MissingAuthenticationToken": _NO_ISSUER,
    "ValidationError": "check the role's ARN and the session's name",
}


class NoSession(HoldfastError):
    """An error for a call that was never sent, because no role session could be obtained."""


class Reply(NamedTuple):
    status: int
    date: str
    text: str


def form(role: Role) -> bytes:
    """Builds the request form. Rereads the token file each time, because the token is rotated."""
    return urlencode({
        "Action": "AssumeRoleWithWebIdentity",
        "Version": "2011-06-15",
        "RoleArn": role.arn,
        "RoleSessionName": role.session_name or f"holdfast-{os.getpid()}",
        "WebIdentityToken": _read_token(role.token_file),
    }).encode()


def decode(role: Role, reply: Reply) -> tuple[Key, float]:
    """Returns the session's key and its lifetime in seconds, or raises the error that the reply represents."""
    parts = [_element(reply, name) for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")]
    if reply.status == 200 and all(map(VISIBLE_ASCII.fullmatch, parts)) and (life := _life(reply)):
        return Key(*parts), life

    if not (code := _element(reply, "Code")):
        raise NoSession(reply.status, f"http_{reply.status}", f"unexpected answer about {role.arn} (try: use the URL of the SQS port)")
    hint = _HINTS.get(code, "see the server's log")
    error = NoSession(reply.status, code, f"cannot assume {role.arn}: {_element(reply, 'Message')} (try: {hint})")
    error.retryable = error.retryable or code in _TRANSIENT_CODES
    raise error


def is_answer(error: HoldfastError) -> bool:
    """Returns whether the error came from STS itself, rather than from a proxy, the connection or the token file."""
    return error.status != 0 and not error.code.startswith("http_")


def refuses_session(error: HoldfastError) -> bool:
    """Returns whether a call failed because its session has ended. The job API has one code for every 403, so this checks the message."""
    return error.status == 403 and error.message.startswith("The security token included in the request is")


def _read_token(path: str) -> str:
    try:
        with open(path, "rb") as file:
            data = file.read(_FILE_BYTES_MAX + 1)
    except OSError as error:
        raise _bad_file(path, f"cannot be read: {error.strerror}") from None

    token = data.decode("utf-16" if data.startswith(codecs.BOM_UTF16_LE) else "utf-8-sig", "replace").strip()
    if len(data) > _FILE_BYTES_MAX or len(token) > TOKEN_BYTES_MAX:
        raise _bad_file(path, f"has more than {TOKEN_BYTES_MAX:,} bytes")
    if not VISIBLE_ASCII.fullmatch(token):
        raise _bad_file(path, "holds something other than one token" if token else "is empty")
    return token


def _bad_file(path: str, cause: str) -> NoSession:
    if _TOKEN_START.search(path):
        path = "a token"
        cause = "was given in place of the path of its file"
    return NoSession(0, "invalid_token_file", f"{path} {cause} (try: name the file that holds the workload's token)")


def _element(reply: Reply, name: str) -> str:
    found = re.search(f"<{name}>([^<]*)</{name}>", reply.text)
    return html.unescape(found[1]) if found else ""


def _life(reply: Reply) -> float | None:
    """Returns the session's lifetime by the server's clock, because clock skew can be as long as a short session."""
    try:
        end = datetime.fromisoformat(_element(reply, "Expiration")).replace(microsecond=0).timestamp()
    except ValueError:
        return None

    try:
        now = parsedate_to_datetime(reply.date).timestamp()
    except (TypeError, ValueError):
        now = time.time()
    return end - now if end > now else _UNKNOWN_LIFE_SECONDS
