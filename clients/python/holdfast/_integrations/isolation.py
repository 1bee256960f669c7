"""Isolation of tests from AWS: environment variables redirect SDKs, and an audit hook blocks SDKs that ignore the variables."""

import os
import re
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Any

from .._client.wire.endpoint import test_accounts

# Variables to unset: other sources of credentials, and settings that make an SDK or the command line ignore or reject
# the endpoint.
_REMOVED = re.compile(
    r"AWS_(ENDPOINT_URL_.*|(DEFAULT_)?PROFILE|(SESSION|SECURITY)_TOKEN|(ACCESS|SECRET)_KEY|ACCOUNT_ID|CREDENTIAL_.*|ROLE_.*"
    r"|WEB_IDENTITY_TOKEN_FILE|CONTAINER_.*|BEARER_TOKEN_.*|USE_(FIPS|DUALSTACK)_ENDPOINT|IGNORE_CONFIGURED_ENDPOINT_URLS)"
    r"|HOLDFAST_(CONTEXT|ADMIN_TOKEN|REGION|CA_FILE|CLIENT_CERT|CLIENT_KEY)"
)
_LOOPBACK_URL = re.compile(r"https?://(localhost|127(\.\d+){3}|\[::1\])(:\d+)?(/.*)?")
# AWS host names, and the IP addresses of the instance metadata and container credentials services.
_AWS_HOST = re.compile(
    r"(.*\.)?(amazonaws\.(com|com\.cn|eu)|amazonwebservices\.com\.cn|awsapps\.com|[^.]+\.aws)\.?"
    r"|169\.254\.(169\.254|170\.2|170\.23)|fd00:ec2::(254|23)",
    re.IGNORECASE,
)


class AwsBlocked(RuntimeError):
    """An error for code that tried to connect to AWS during a test. Not an `OSError`, because SDKs would retry that."""


def variables(endpoint: str, control_endpoint: str, account: str) -> dict[str, str]:
    """Returns the variables that point AWS SDKs and Holdfast's clients at an account."""
    bypassed = os.environ.get("no_proxy") or os.environ.get("NO_PROXY")
    no_proxy = "*" if bypassed == "*" else ",".join(filter(None, [bypassed, "127.0.0.1"]))
    return {
        **dict.fromkeys(["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_SQS", "AWS_ENDPOINT_URL_SNS", "HOLDFAST_ENDPOINT"], endpoint),
        **dict.fromkeys(["AWS_ACCESS_KEY_ID", "HOLDFAST_ACCESS_KEY_ID"], account),
        **dict.fromkeys(["AWS_SECRET_ACCESS_KEY", "HOLDFAST_SECRET_ACCESS_KEY"], "test"),
        **dict.fromkeys(["AWS_REGION", "AWS_DEFAULT_REGION"], "us-east-1"),
        **dict.fromkeys(["AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "BOTO_CONFIG"], os.devnull),
        **dict.fromkeys(["NO_PROXY", "no_proxy"], no_proxy),
        # Makes the TLS handshake fail in child processes that ignore the endpoint, as version 1 of the AWS CLI does for
        # SQS.
        "AWS_CA_BUNDLE": str(Path(__file__).absolute().with_name("trust-nobody.crt")),
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_EC2_METADATA_SERVICE_ENDPOINT": endpoint,
        "HOLDFAST_CONTROL_ENDPOINT": control_endpoint,
    }


@contextmanager
def isolated(settings: Mapping[str, str]) -> Iterator[None]:
    """Sets the environment variables and blocks AWS for the duration of the `with` block."""
    _install_hook()
    removed = [name for name, value in os.environ.items() if _is_removed(name, value)]
    before = {name: os.environ.get(name) for name in [*removed, *settings]}
    _update({**dict.fromkeys(removed), **settings})

    session = _swap_boto3_session(None)
    test_accounts.append(token := object())

    try:
        yield
    finally:
        test_accounts.remove(token)
        _swap_boto3_session(session)
        _update(before)


def _is_removed(name: str, value: str) -> bool:
    is_local_emulator = name.startswith("AWS_ENDPOINT_URL_") and _LOOPBACK_URL.fullmatch(value)
    return bool(_REMOVED.fullmatch(name)) and not is_local_emulator


def _update(values: Mapping[str, str | None]) -> None:
    for name, value in values.items():
        if value is None:
            os.environ.pop(name, None)
        else:
            os.environ[name] = value


def _swap_boto3_session(session: object) -> object:
    """Replaces boto3's process-wide default session, which caches the first credentials that it finds. Returns the previous session."""
    boto3: Any = sys.modules.get("boto3")
    previous = getattr(boto3, "DEFAULT_SESSION", None)
    if boto3:
        boto3.DEFAULT_SESSION = session
    return previous


@cache
def _install_hook() -> None:
    # Unlike monkeypatching, an audit hook also covers code that has already imported the original function. An audit
    # hook cannot be removed.
    sys.addaudithook(_refuse_aws)


def _refuse_aws(event: str, arguments: tuple[Any, ...]) -> None:
    if not test_accounts:
        return
    if event in ("socket.getaddrinfo", "socket.gethostbyname"):
        host = arguments[0]
    elif event == "socket.connect" and isinstance(arguments[1], tuple):
        host = arguments[1][0]
    elif event == "http.client.send":
        # A connection that was opened before the test, or that goes through a proxy, does no DNS lookup of the AWS
        # host.
        host = getattr(arguments[0], "_tunnel_host", None) or getattr(arguments[0], "host", None)
    else:
        return

    name = host.decode("ascii", "replace") if isinstance(host, bytes) else str(host)
    if _AWS_HOST.fullmatch(name):
        raise AwsBlocked(f"Holdfast's fixture blocked a connection to {name} (try: create the client during the test, without an endpoint)")
