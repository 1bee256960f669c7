"""The health probe of a worker: `GET /live` and `GET /ready`. Runs on the engine's loop, and so responds even while handlers block."""

import asyncio
import json
import logging
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from http import HTTPStatus
from typing import Any

from .._client.errors import HoldfastError
from .._client.wire.endpoint import Request
from .._client.wire.transport import AsyncTransport

log = logging.getLogger("holdfast")

REQUEST_SECONDS = 5
REQUEST_BYTES_MAX = 8192

# For each path, a function that returns the reasons why its check fails.
Checks = Mapping[str, Callable[[], list[str]]]


class WatchedTransport(AsyncTransport):
    """A transport that records whether the last request reached the server."""

    reaches_server = False

    async def send(self, request: Request) -> dict[str, Any]:
        try:
            answer = await super().send(request)
        except HoldfastError as error:
            self.reaches_server = not error.retryable or error.status == HTTPStatus.TOO_MANY_REQUESTS
            raise
        self.reaches_server = True
        return answer


def parse_address(address: str) -> tuple[str, int]:
    host, _, port = str(address).rpartition(":")
    if not host.strip("[]") or not port.isdecimal() or int(port) > 65_535:
        raise ValueError(f"health must be HOST:PORT, such as 127.0.0.1:8081, not {address}")
    return host.strip("[]"), int(port)


async def listen(address: str, checks: Checks) -> asyncio.AbstractServer:
    try:
        server = await asyncio.start_server(partial(_serve, checks), *parse_address(address), limit=REQUEST_BYTES_MAX)
    except OSError as error:
        raise OSError(error.errno, f"the health probe cannot listen on {address}: {error.strerror}") from None
    for listener in server.sockets:
        host, port = listener.getsockname()[:2]
        log.info("health probe on http://%s:%d", f"[{host}]" if ":" in host else host, port)
    return server


async def _serve(checks: Checks, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    # Suppress `CancelledError` too, because some versions of asyncio log an error if a connection's task is cancelled.
    with suppress(OSError, EOFError, asyncio.LimitOverrunError, asyncio.TimeoutError, asyncio.CancelledError):
        request = await asyncio.wait_for(reader.readuntil(b"\r\n\r\n"), REQUEST_SECONDS)
        method, _, rest = request.decode("latin-1").partition(" ")
        writer.write(_answer(checks, method, rest.partition(" ")[0].partition("?")[0]))
    writer.close()


def _answer(checks: Checks, method: str, path: str) -> bytes:
    if path not in checks:
        status = HTTPStatus.NOT_FOUND
        word = "not_found"
        reasons = ["the paths are /live and /ready"]
    elif method not in ("GET", "HEAD"):
        status = HTTPStatus.METHOD_NOT_ALLOWED
        word = "method_not_allowed"
        reasons = ["the methods are GET and HEAD"]
    else:
        reasons = checks[path]()
        status, word = (HTTPStatus.SERVICE_UNAVAILABLE, "unavailable") if reasons else (HTTPStatus.OK, "ok")

    body = json.dumps({"status": word, "reasons": reasons})
    headers = f"content-type: application/json\r\ncontent-length: {len(body)}\r\nallow: GET, HEAD\r\nconnection: close\r\n"
    return f"HTTP/1.1 {status.value} {status.phrase}\r\n{headers}\r\n{'' if method == 'HEAD' else body}".encode()
