"""A server's address and credentials, request signing and response decoding. The I/O of API calls is in `transport`."""

import base64
import copy
import hashlib
import hmac
import http.client
import json
import re
import ssl
import time
from contextlib import closing
from functools import lru_cache
from typing import Any, NamedTuple
from urllib.parse import quote, urlsplit

from ..errors import HoldfastError
from .credentials import Given, Key, Role, choose, env
from .proxy import Proxy
from .sts import Reply

_STS_TIMEOUT_SECONDS = 10
# Texts that `quote` would return unchanged. Matching is several times as fast as quoting.
_UNRESERVED = re.compile(r"[\w.~-]*", re.ASCII)
_UNRESERVED_PATH = re.compile(r"[\w./~-]*", re.ASCII)

# One marker object for each test account that this process has entered, innermost last.
test_accounts: list[object] = []


class Request(NamedTuple):
    method: str
    path: str
    data: bytes = b""
    # A field that the response must have. Distinguishes a real response from a proxy's page with status 200.
    expect: str | None = None
    # Maximum time that the server may hold the request before responding.
    wait_seconds: int = 0
    timeout: float = 10
    # Whether Holdfast has responded at this endpoint before. If so, a response from anything else is treated as an
    # outage.
    served: bool = False
    # The SQS action, for a request outside the job API.
    action: str | None = None
    # The key of a role session, which the transport adds.
    key: Key | None = None


class Response(NamedTuple):
    status: int
    retry_after: str
    body: bytes


class Endpoint:
    """A server's address and credentials. Omitted settings are read from the environment."""

    def __init__(self, url: str | None, given: Given, region: str | None, basic: bool, env_proxy: bool):
        self.url = urlsplit(url or env("HOLDFAST_ENDPOINT", "AWS_ENDPOINT_URL_SQS") or "http://127.0.0.1:4100")
        if self.url.scheme not in ("http", "https") or self.url.username:
            raise ValueError("the endpoint must be a URL without credentials, such as http://127.0.0.1:4100")
        if test_accounts and not url:  # A test server has no roles, and the test account has an access key.
            given = given._replace(role_arn=None, token_file=None)

        credentials = choose(given, self.url)
        self._key = credentials if isinstance(credentials, Key) else None
        self.role = credentials if isinstance(credentials, Role) else None
        self._region = region or env("HOLDFAST_REGION", "AWS_REGION", "AWS_DEFAULT_REGION") or "us-east-1"
        self._basic = basic

        ca_file = env("HOLDFAST_CA_FILE", "AWS_CA_BUNDLE")
        self.tls = ssl.create_default_context(cafile=ca_file) if self.url.scheme == "https" else None
        self._proxy = Proxy.from_environment(self.url) if env_proxy else None

        self._arguments = None if url else (None, given, region, basic, env_proxy)
        self._test_account = test_accounts[-1] if test_accounts else None
        self._followed: Endpoint | None = None

    def current(self) -> Endpoint:
        """Returns the endpoint for a request that starts now.

        An endpoint without an explicit URL follows the running test's account, unless the endpoint was created in a test account that is
        still active.
        """
        accounts = test_accounts[:]
        if not accounts or not self._arguments or self._test_account in accounts:
            return self

        if not self._followed or self._followed._test_account is not accounts[-1]:
            self._followed = Endpoint(*self._arguments).pinned()
        return self._followed

    def pinned(self) -> Endpoint:
        """Returns a copy of the current endpoint that does not switch to the account of a later test."""
        endpoint = copy.copy(self.current())
        endpoint._arguments = None
        return endpoint

    def connection(self) -> http.client.HTTPConnection:
        """Returns a connection that is not open yet."""
        host, port = (self._proxy.host, self._proxy.port) if self._proxy else (self.url.netloc, None)
        if not self.tls:
            return http.client.HTTPConnection(host, port)
        connection = http.client.HTTPSConnection(host, port, context=self.tls)
        if self._proxy:
            connection.set_tunnel(self.url.netloc, headers=self._proxy.headers)
        return connection

    def prepare(self, request: Request) -> tuple[str, dict[str, str]]:
        """Returns the target of the request line, and the signed headers."""
        path = self.url.path.rstrip("/") + request.path
        host = self.url.netloc
        headers = {"host": host}
        if request.action:
            headers["x-amz-target"] = f"AmazonSQS.{request.action}"

        key = request.key or self._key
        if key and self._basic and not request.action and not key.is_temporary:
            headers["authorization"] = "Basic " + base64.b64encode(f"{key.id}:{key.secret}".encode()).decode()
        elif key:
            self._sign(request, key, path, headers)

        headers["content-type"] = "application/x-amz-json-1.0" if request.action else "application/json"
        return self._routed(path, headers)

    def ask_sts(self, form: bytes) -> Reply:
        """Posts an unsigned form to STS, blocking. Uses a separate connection, because renewals are rare and belong to no transport."""
        headers = {"host": self.url.netloc, "content-type": "application/x-www-form-urlencoded"}
        target, headers = self._routed(self.url.path.rstrip("/") + "/", headers)

        try:
            with closing(self.connection()) as connection:
                connection.timeout = _STS_TIMEOUT_SECONDS
                connection.request("POST", target, form, headers)
                answer = connection.getresponse()
                return Reply(answer.status, answer.getheader("date", ""), answer.read().decode(errors="replace"))
        except (OSError, http.client.HTTPException) as error:
            raise self.no_answer(error) from None

    def decode(self, request: Request, response: Response) -> dict[str, Any]:
        """Returns the decoded response body, or raises the error that the response represents."""
        status = response.status
        retry_after = int(response.retry_after) if response.retry_after.isdigit() else 0
        try:
            answer: dict[str, Any] = json.loads(response.body or (b"{}" if status == 204 else b""))
            if status < 300 and (request.expect is None or request.expect in answer.keys()):
                return answer
            if request.action:
                failure = HoldfastError(status, answer["__type"].rpartition("#")[2], answer["message"], retry_after)
            else:
                failure = refusal(status, answer["error"], retry_after)
        except (ValueError, KeyError, TypeError, AttributeError):
            hint = "check the proxy in front of the server" if request.served else "use the URL of the SQS port"
            if b"<Code>MissingAction</Code>" in response.body:
                hint = "upgrade the server, which does not know this call"
            failure = HoldfastError(status, f"http_{status}", f"unexpected answer from {self.url.netloc} (try: {hint})", retry_after)
            failure.retryable = failure.retryable or request.served
        raise failure

    def no_answer(self, error: Exception) -> HoldfastError:
        """Returns the error for a connection that failed."""
        if isinstance(error, ssl.SSLCertVerificationError):
            return HoldfastError(0, "untrusted_certificate", f"{error.verify_message} (try: set HOLDFAST_CA_FILE)")
        through = f" through the proxy {self._proxy.host}" if self._proxy else ""
        return HoldfastError(0, "no_answer", f"{self.url.netloc}{through}: {error} (try: check that the server is running)")

    def _routed(self, path: str, headers: dict[str, str]) -> tuple[str, dict[str, str]]:
        if self._proxy and not self.tls:
            return f"http://{self.url.netloc}{path}", {**headers, **self._proxy.headers}
        return path, headers

    def _sign(self, request: Request, access: Key, path: str, headers: dict[str, str]) -> None:
        if access.token:
            headers["x-amz-security-token"] = access.token
        signer = _signer(access.id, access.secret, self._region, int(time.time()), tuple(headers.items()))

        headers["x-amz-date"] = signer.date
        headers["authorization"] = signer.authorization(request.method, path, request.data)


class _Signer:
    """The part of a Signature Version 4 that all requests with the same key and headers share within one second."""

    def __init__(self, key_id: str, secret: str, region: str, second: int, headers: tuple[tuple[str, str], ...]):
        self.date = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(second))
        scope = f"{self.date[:8]}/{region}/sqs/aws4_request"

        signed = sorted([*headers, ("x-amz-date", self.date)])
        names = ";".join(name for name, _ in signed)
        self._canonical_headers = "".join(f"{name}:{value}\n" for name, value in signed) + f"\n{names}"
        self._prefix = f"AWS4-HMAC-SHA256 Credential={key_id}/{scope}, SignedHeaders={names}, Signature="

        key = f"AWS4{secret}".encode()
        for part in scope.split("/"):
            key = hmac.digest(key, part.encode(), "sha256")
        # Each request copies this state. `hmac.digest` would release the GIL, which costs a thread switch in a busy worker.
        self._hmac = hmac.new(key, f"AWS4-HMAC-SHA256\n{self.date}\n{scope}\n".encode(), "sha256")

    def authorization(self, method: str, target: str, data: bytes) -> str:
        path, _, query = target.partition("?")
        if not _UNRESERVED_PATH.fullmatch(path):
            path = quote(path)
        if query:
            query = "&".join(sorted(query.split("&")))
        canonical = f"{method}\n{path}\n{query}\n{self._canonical_headers}\n{hashlib.sha256(data).hexdigest()}"

        signature = self._hmac.copy()
        signature.update(hashlib.sha256(canonical.encode()).hexdigest().encode())
        return self._prefix + signature.hexdigest()


_signer = lru_cache(maxsize=16)(_Signer)


def path_of(*parts: str) -> str:
    return "".join(["/" + (part if _UNRESERVED.fullmatch(part) else quote(part, safe="")) for part in parts])


def refusal(status: int, error: dict[str, Any], retry_after: int = 0) -> HoldfastError:
    """Converts the `error` object of a response, or of one batch entry, to a `HoldfastError`."""
    failure = HoldfastError(status, error["code"], "{message} (try: {hint})".format(**error), retry_after)
    failure._has_no_room = bool(error.get("no_room"))
    return failure
