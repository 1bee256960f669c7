"""Calls Holdfast's SQS and SNS.

This uses no SDK, so no variable, profile or proxy can send a call anywhere but to the server.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from contextlib import closing
from contextvars import ContextVar
from dataclasses import dataclass
from datetime import UTC, datetime
from http.client import HTTPConnection, HTTPException
from typing import Any
from urllib.parse import urlencode
from xml.etree import ElementTree

Address = tuple[str, int]

TIMEOUT_SECONDS = 30
NOT_FOUND = ("QueueDoesNotExist", "NotFound", "ResourceNotFound")

# The host at which the client of the current request reached the server, for the URLs of queues.
client_host: ContextVar[str | None] = ContextVar("client_host", default=None)
# The account that the key of the current request selects on the server, if it selects one.
client_account: ContextVar[str | None] = ContextVar("client_account", default=None)
_pinned: Address | None = None
_announced: Address | None = None


class CallError(Exception):
    """The server refused a call, or could not be reached."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(f"{code}: {message}")
        self.code = code


def pin(address: Address) -> None:
    global _pinned
    _pinned = address


def announce(address: Address) -> None:
    """Notes where the server that passed on the latest request listens."""
    global _announced
    _announced = address


@dataclass(frozen=True)
class Scope:
    """An account and a region, in which names of queues and topics are looked up."""

    account: str
    region: str

    @staticmethod
    def of(arn: str) -> Scope:
        parts = re.fullmatch(r"arn:[\w-]+:[\w-]+:([\w-]+):(\d{12}):.+", arn)
        if not parts:
            raise CallError("InvalidParameter", f"{arn!r} is not an ARN with a region and an account")
        return Scope(parts[2], parts[1])

    def sqs(self, action: str, queue: str | None = None, **parameters: Any) -> dict[str, Any]:
        """Calls an action of SQS, on the queue with this name if it needs one."""
        if queue is not None:
            parameters["QueueUrl"] = f"http://localhost/{self.account}/{queue}"
        headers = {"Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": f"AmazonSQS.{action}"}
        if action == "GetQueueUrl" and (host := client_host.get()):
            headers["Host"] = host
        status, body = self._post("sqs", headers, json.dumps(without_none(parameters)))
        try:
            answer: dict[str, Any] = json.loads(body or "{}")
        except ValueError:
            raise unreadable(status, body) from None
        if status != 200:
            raise CallError(answer.get("__type", str(status)).rpartition("#")[2], answer.get("message", ""))
        return answer

    def sns(self, action: str, **parameters: Any) -> ElementTree.Element:
        """Calls an action of SNS. A dict is sent as a map, and a list as its members."""
        form = urlencode({"Action": action, "Version": "2010-03-31", **flatten("", parameters)})
        status, body = self._post("sns", {"Content-Type": "application/x-www-form-urlencoded"}, form)
        try:
            answer = ElementTree.fromstring(body)
        except ElementTree.ParseError:
            raise unreadable(status, body) from None
        if status != 200:
            raise CallError(text(answer, "Code"), text(answer, "Message"))
        return answer

    def queue_url(self, name: str) -> str:
        """Returns the URL that the server gives the current client, or a plain one for a queue that it does not show."""
        try:
            return str(self.sqs("GetQueueUrl", QueueName=name)["QueueUrl"])
        except CallError:
            host, port = address()
            authority = client_host.get() or (f"[{host}]:{port}" if ":" in host else f"{host}:{port}")
            return f"http://{authority}/{self.account}/{name}"

    def _post(self, service: str, headers: dict[str, str], body: str) -> tuple[int, bytes]:
        now = datetime.now(UTC)
        # The preset checks no signature: it reads the account from the key, and the region from the scope.
        credential = f"{self.account}/{now:%Y%m%d}/{self.region}/{service}/aws4_request"
        headers["Authorization"] = f"AWS4-HMAC-SHA256 Credential={credential}, SignedHeaders=host;x-amz-date, Signature={'0' * 64}"
        headers["X-Amz-Date"] = f"{now:%Y%m%dT%H%M%SZ}"
        # The server never passes such a call on, so the two cannot wait for each other.
        headers["X-Holdfast-Callback"] = "1"
        host, port = address()
        try:
            # A new connection for each call: after a failure on a reused one, a send could neither be repeated nor given up safely.
            with closing(HTTPConnection(host, port, timeout=TIMEOUT_SECONDS)) as connection:
                connection.request("POST", "/", body.encode(), headers)
                response = connection.getresponse()
                return response.status, response.read()
        except TimeoutError:
            raise CallError("Unreachable", f"no answer from Holdfast at {host}:{port} in time; the call may still take effect") from None
        except (OSError, HTTPException) as error:
            raise CallError("Unreachable", f"no answer from Holdfast at {host}:{port}: {error}") from None


def address() -> Address:
    known = _pinned or _announced
    if not known:
        raise CallError("Unreachable", "no request has come through Holdfast; call its port instead of moto's, or pass --server")
    return known


def unreadable(status: int, body: bytes) -> CallError:
    return CallError(f"HTTP {status}", repr(body[:200]))


def without_none(values: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in values.items() if value is not None}


def flatten(prefix: str, fields: Mapping[str, Any]) -> dict[str, str]:
    """Returns the fields of a structure as parameters of the Query protocol."""
    flat = {}
    for name, value in without_none(fields).items():
        if isinstance(value, dict):
            for number, (key, item) in enumerate(value.items(), 1):
                flat.update(flatten(f"{prefix}{name}.entry.{number}.", {"key": key, "value": item}))
        elif isinstance(value, list):
            for number, item in enumerate(value, 1):
                member = f"{prefix}{name}.member.{number}"
                flat.update(flatten(f"{member}.", item) if isinstance(item, dict) else {member: item})
        else:
            flat[prefix + name] = value
    return flat


def text(element: ElementTree.Element, name: str) -> str:
    return element.findtext(f".//{{*}}{name}") or ""


def attributes_in(answer: ElementTree.Element) -> dict[str, str]:
    return {text(entry, "key"): text(entry, "value") for entry in answer.findall(".//{*}entry")}
