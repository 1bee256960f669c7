"""An HTTP/1.1 client connection on asyncio, which the standard library lacks."""

import asyncio
import http.client
import math
import re
from contextvars import Context
from typing import cast

from .endpoint import Response

_REQUEST_LINE = re.compile(r"[A-Za-z]+ [!-~]+")
_HEAD_BYTES_MAX = 65_536
# The response headers that the client uses, in a head that is in lower case.
_HEADER = re.compile(r"\r\n(content-length|transfer-encoding|connection|retry-after):[ \t]*([^\r]*)")


def request_bytes(method: str, target: str, headers: dict[str, str], data: bytes) -> bytes:
    if not _REQUEST_LINE.fullmatch(f"{method} {target}"):
        raise http.client.InvalidURL("the path must be percent-encoded")

    lines = "".join([f"{name}: {value}\r\n" for name, value in headers.items()])
    return f"{method} {target} HTTP/1.1\r\n{lines}content-length: {len(data)}\r\n\r\n".encode("latin-1") + data


class Connection(asyncio.Protocol):
    """An HTTP connection that carries one request at a time."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._buffer = bytearray()
        self._arrival: asyncio.Future[None] | None = None
        self._end: OSError | None = None
        # The timer outlasts a request, because moving the deadline is cheaper than a new timer for each request.
        self._deadline = math.inf
        self._timer: asyncio.TimerHandle | None = None

    @property
    def is_open(self) -> bool:
        return self._end is None

    async def exchange(self, method: str, target: str, headers: dict[str, str], data: bytes, timeout: float) -> Response:
        """Sends a request and reads its response. Any failure or cancellation closes the connection."""
        self._set_deadline(self._loop.time() + timeout)
        try:
            request = request_bytes(method, target, headers, data)
            if self._end or self._buffer:
                raise ConnectionResetError("the server closed the connection")

            self._transport.write(request)
            await self._receive()
            try:
                return await self._read_response()
            except ValueError:
                raise http.client.HTTPException("the answer is not HTTP") from None
        except BaseException:
            self.close()
            raise
        finally:
            self._deadline = math.inf

    def close(self, reason: OSError | None = None) -> None:
        self._transport.abort()
        self.connection_lost(reason)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def data_received(self, data: bytes) -> None:
        self._buffer += data
        self._wake()

    def connection_lost(self, exc: Exception | None) -> None:
        self._end = self._end or (exc if isinstance(exc, OSError) else http.client.RemoteDisconnected("the server closed the connection"))
        if self._timer:
            self._timer.cancel()
        self._wake()

    def _set_deadline(self, deadline: float) -> None:
        self._deadline = deadline
        if self._timer and self._timer.when() <= deadline:
            return

        if self._timer:
            self._timer.cancel()
        self._timer = self._loop.call_at(deadline, self._check_deadline, deadline, context=Context())

    def _check_deadline(self, reached: float) -> None:
        self._timer = None
        if self._deadline <= reached:
            self.close(TimeoutError("timed out"))
        elif self._deadline < math.inf:
            self._set_deadline(self._deadline)

    async def _read_response(self) -> Response:
        status = 100
        while status < 200:
            head = (await self._read_until(b"\r\n\r\n")).decode("latin-1").lower()
            version, code = head.split(maxsplit=2)[:2]
            status = int(code)
        headers = dict(_HEADER.findall(head))

        if status in (204, 304):
            body = b""
        elif "chunked" in headers.get("transfer-encoding", ""):
            body = await self._read_chunks()
        elif "content-length" in headers:
            body = await self._read(int(headers["content-length"]))
        else:
            body = await self._read_to_end()

        if version != "http/1.1" or "close" in headers.get("connection", ""):
            self.close()
        return Response(status, headers.get("retry-after", "").rstrip(), body)

    async def _read_chunks(self) -> bytes:
        chunks = []
        while size := int((await self._read_until(b"\r\n")).partition(b";")[0], 16):
            chunks.append((await self._read(size + 2))[:-2])
        while await self._read_until(b"\r\n"):  # Trailers.
            pass
        return b"".join(chunks)

    async def _read_to_end(self) -> bytes:
        try:
            while True:
                await self._receive()
        except http.client.RemoteDisconnected:
            return await self._read(len(self._buffer))

    async def _read_until(self, separator: bytes) -> bytes:
        while (end := self._buffer.find(separator)) < 0:
            if len(self._buffer) > _HEAD_BYTES_MAX:
                raise http.client.LineTooLong("header")
            await self._receive()
        data = bytes(self._buffer[:end])
        del self._buffer[:end + len(separator)]
        return data

    async def _read(self, size: int) -> bytes:
        while len(self._buffer) < size:
            await self._receive()
        data = bytes(self._buffer[:size])
        del self._buffer[:size]
        return data

    async def _receive(self) -> None:
        if self._end:
            raise self._end
        self._arrival = self._loop.create_future()
        await self._arrival

    def _wake(self) -> None:
        if self._arrival and not self._arrival.done():
            self._arrival.set_result(None)
