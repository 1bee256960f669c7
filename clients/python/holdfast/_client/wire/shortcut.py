"""A blocking path for small, idempotent requests, which saves a thread the two hand-overs to and from an event loop.

It handles only a prompt success. In every other case the caller repeats the request on its usual transport, which reports the errors.
"""

import http.client
import re
import socket
import time
from contextlib import suppress
from typing import Any

from ..errors import HoldfastError
from .connection import request_bytes
from .endpoint import Endpoint, Request, Response

# Timeout of each socket operation. Kept short, because nothing can stop the calling thread meanwhile.
TIMEOUT_SECONDS = 0.5
# Time for which the shortcut is not used after a failure, so that a struggling server does not get every request twice.
PAUSE_SECONDS = 10
CONNECTIONS_MAX = 32
REQUEST_BYTES_MAX = 16_384
_READ_BYTES = 32_768
_SUCCESS_HEAD = re.compile(rb"HTTP/1\.1 20[01] .*?\r\ncontent-length: *(\d+)", re.IGNORECASE | re.DOTALL)


class Shortcut:
    """A pool of blocking connections, which any thread may use."""

    def __init__(self, endpoint: Endpoint):
        self._endpoint = endpoint
        self._idle: list[socket.socket | None] = [None] * CONNECTIONS_MAX  # None stands for a connection that is not open.
        self._paused_until = 0.0
        self._is_closed = False

    @property
    def is_available(self) -> bool:
        """Whether `send` is worth trying. Only a transport can renew the session of a role, or follow a test's account."""
        endpoint = self._endpoint
        return not (self._is_closed or endpoint.role) and endpoint.current() is endpoint and time.monotonic() >= self._paused_until

    def send(self, request: Request) -> dict[str, Any] | None:
        """Returns the response to a successful request. None means that the request may or may not have had its effect."""
        if len(request.data) > REQUEST_BYTES_MAX:
            return None
        try:
            idle = self._idle.pop()
        except IndexError:
            return None

        sock = idle
        answer = None
        try:
            sock = sock or self._connect()
            answer = self._endpoint.decode(request, self._exchange(sock, request))
        except (OSError, http.client.HTTPException, HoldfastError) as error:
            if not (idle and isinstance(error, ConnectionError)):  # It is routine that the server closes an idle connection.
                self._paused_until = time.monotonic() + PAUSE_SECONDS
        finally:
            if sock and (answer is None or self._is_closed):
                sock.close()
                sock = None
            self._idle.append(sock)
        return answer

    def close(self) -> None:
        self._is_closed = True
        with suppress(IndexError):
            while True:
                if sock := self._idle.pop():
                    sock.close()

    def _connect(self) -> socket.socket:
        connection = self._endpoint.connection()
        connection.timeout = TIMEOUT_SECONDS
        try:
            connection.connect()
        except BaseException:
            connection.close()
            raise

        sock: socket.socket = connection.sock
        return sock

    def _exchange(self, sock: socket.socket, request: Request) -> Response:
        target, headers = self._endpoint.prepare(request)
        sock.sendall(request_bytes(request.method, target, headers, request.data))

        head, separator, body = _receive(sock).partition(b"\r\n\r\n")
        if not (separator and (match := _SUCCESS_HEAD.match(head))):
            raise http.client.HTTPException("the response is not a success of known length")

        while len(body) < int(match[1]):
            body += _receive(sock)
        return Response(200, "", body)


def _receive(sock: socket.socket) -> bytes:
    if data := sock.recv(_READ_BYTES):
        return data
    raise ConnectionResetError("the server closed the connection")
