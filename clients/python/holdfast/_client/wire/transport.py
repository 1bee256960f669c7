"""HTTP transports with keep-alive connections, blocking or on asyncio.

Both transports have an async interface, so that the API calls are written only once. The blocking transport never suspends, which lets
`run_now` run those calls without an event loop.
"""

import asyncio
import concurrent.futures
import copy
import http.client
import os
import random
import socket
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from typing import Any

from ..errors import HoldfastError
from .connection import Connection
from .credentials import Key
from .endpoint import Endpoint, Request, Response
from .role_session import RoleSession, session_of
from .sts import refuses_session

# Maximum number of requests in flight on one event loop, not counting long polls.
REQUESTS_MAX = 32
IDLE_MAX = 64


class Transport:
    def __init__(self, endpoint: Endpoint):
        self.endpoint = endpoint
        self._followed: Transport | None = None

    async def send(self, request: Request) -> dict[str, Any]:
        """Sends one request. If the server rejects the role session, the request had no effect, and is retried once with a new session."""
        if (endpoint := self.endpoint.current()) is not self.endpoint:
            return await self._follow(endpoint).send(request)
        if not endpoint.role:
            return await self._send(request)

        session = session_of(endpoint.url.geturl(), endpoint.role)
        key = await self._key(session, request.timeout)
        try:
            return await self._send(request._replace(key=key))
        except HoldfastError as error:
            if not refuses_session(error):
                raise

        session.drop(key)
        return await self._send(request._replace(key=await self._key(session, request.timeout)))

    async def _key(self, session: RoleSession, timeout: float) -> Key:
        key = session.key(self.endpoint.ask_sts)
        if isinstance(key, Key):
            return key
        await self._wait(key, timeout)
        if not key.done():
            raise self.endpoint.no_answer(TimeoutError("no role session in time"))
        if isinstance(outcome := key.result(), Key):
            return outcome
        raise copy.copy(outcome)  # Copy the error, because each waiting call needs its own traceback.

    async def _send(self, request: Request) -> dict[str, Any]:
        try:
            response = await self._exchange(request)
        except (OSError, http.client.HTTPException) as error:
            self.close()  # The other connections are probably broken too.
            raise self.endpoint.no_answer(error) from None
        return self.endpoint.decode(request, response)

    async def retry[T](self, call: Callable[[], Awaitable[T]], seconds: float) -> T:
        """Retries `call` for up to `seconds` while the server is unavailable."""
        deadline = time.monotonic() + seconds
        tries = 0
        while True:
            try:
                return await call()
            except HoldfastError as error:
                pause = pause_after(tries, error)
                if not error.retryable or time.monotonic() + pause > deadline:
                    raise
            tries += 1
            await self.sleep(pause)

    async def sleep(self, seconds: float) -> None:
        raise NotImplementedError

    def close(self) -> None:
        """Closes the idle connections."""
        if self._followed:
            self._followed.close()

    def _follow(self, endpoint: Endpoint) -> Transport:
        """Returns a transport for a test's account, because this transport's idle connections lead to another server."""
        if not self._followed or self._followed.endpoint is not endpoint:
            self.close()
            self._followed = type(self)(endpoint)
        return self._followed

    async def _wait(self, renewal: concurrent.futures.Future[Any], seconds: float) -> None:
        """Waits until the renewal finishes or `seconds` pass. After a timeout, the renewal continues for other calls."""
        raise NotImplementedError

    async def _exchange(self, request: Request) -> Response:
        raise NotImplementedError


class BlockingTransport(Transport):
    def __init__(self, endpoint: Endpoint):
        super().__init__(endpoint)
        # Keyed by process id, because a forked child must not use its parent's connections.
        self._idle: dict[int, list[http.client.HTTPConnection]] = {}

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def close(self) -> None:
        super().close()
        idle = self._idle.get(os.getpid(), [])
        with suppress(IndexError):
            while True:
                idle.pop().close()

    async def _wait(self, renewal: concurrent.futures.Future[Any], seconds: float) -> None:
        concurrent.futures.wait([renewal], seconds)

    async def _exchange(self, request: Request) -> Response:
        try:
            connection = self._idle.get(os.getpid(), []).pop()
        except IndexError:
            pass
        else:
            with suppress(ConnectionError):  # The server may have closed the idle connection.
                return self._use(connection, request)
        return self._use(self.endpoint.connection(), request)

    def _use(self, connection: http.client.HTTPConnection, request: Request) -> Response:
        target, headers = self.endpoint.prepare(request)
        try:
            connection.timeout = request.timeout + request.wait_seconds
            if connection.sock:
                connection.sock.settimeout(connection.timeout)
            connection.request(request.method, target, request.data, headers)
            answer = connection.getresponse()
            response = Response(answer.status, answer.getheader("retry-after", ""), answer.read())
        except BaseException:
            connection.close()
            raise

        if connection.sock:
            self._idle.setdefault(os.getpid(), []).append(connection)
        return response


class AsyncTransport(Transport):
    def __init__(self, endpoint: Endpoint):
        super().__init__(endpoint)
        # A connection works only on the loop that opened it, and a client may outlive `asyncio.run`.
        self._pools: dict[asyncio.AbstractEventLoop, tuple[list[Connection], asyncio.Semaphore]] = {}

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def close(self) -> None:
        super().close()
        idle, _ = self._pool()
        while idle:
            idle.pop().close()

    def _pool(self) -> tuple[list[Connection], asyncio.Semaphore]:
        loop = asyncio.get_running_loop()
        if loop not in self._pools:
            for other in list(self._pools):
                if other.is_closed():
                    self._pools.pop(other, None)
            self._pools[loop] = [], asyncio.Semaphore(REQUESTS_MAX)
        return self._pools[loop]

    async def _wait(self, renewal: concurrent.futures.Future[Any], seconds: float) -> None:
        loop = asyncio.get_running_loop()
        ended = asyncio.Event()

        def wake(_: object) -> None:
            with suppress(RuntimeError):  # The loop has closed.
                loop.call_soon_threadsafe(ended.set)

        renewal.add_done_callback(wake)
        with suppress(asyncio.TimeoutError):
            await asyncio.wait_for(ended.wait(), seconds)

    async def _exchange(self, request: Request) -> Response:
        idle, turns = self._pool()
        if request.wait_seconds:
            return await self._use_any(idle, request)
        async with turns:
            return await self._use_any(idle, request)

    async def _use_any(self, idle: list[Connection], request: Request) -> Response:
        if idle:
            with suppress(ConnectionError):  # The server may have closed the idle connection.
                return await self._use(idle.pop(), idle, request)

        sock = await self._open_socket(request.timeout)
        tls: dict[str, Any] = {}
        if self.endpoint.tls:
            tls = {"ssl": self.endpoint.tls, "server_hostname": self.endpoint.url.hostname, "ssl_handshake_timeout": request.timeout}
        _, connection = await asyncio.get_running_loop().create_connection(Connection, sock=sock, **tls)
        return await self._use(connection, idle, request)

    async def _use(self, connection: Connection, idle: list[Connection], request: Request) -> Response:
        target, headers = self.endpoint.prepare(request)
        response = await connection.exchange(request.method, target, headers, request.data, request.timeout + request.wait_seconds)
        if connection.is_open and len(idle) < IDLE_MAX:
            idle.append(connection)
        else:
            connection.close()
        return response

    async def _open_socket(self, timeout: float) -> socket.socket:
        """Resolves, connects and tunnels on a new thread.

        The loop's executor is unsuitable, because it rejects work once the main thread has ended.
        """
        loop = asyncio.get_running_loop()
        connection = self.endpoint.connection()
        opened = loop.create_future()
        connection.timeout = timeout

        def settle(error: Exception | None) -> None:
            if error or opened.cancelled():
                connection.close()
            if not opened.cancelled():
                opened.set_result(error)

        def connect() -> None:
            failure = None
            try:
                http.client.HTTPConnection.connect(connection)  # The base class leaves TLS to the loop.
            except Exception as error:
                failure = error
            with suppress(RuntimeError):  # The loop has closed.
                loop.call_soon_threadsafe(settle, failure)

        threading.Thread(target=connect, name="holdfast-connect", daemon=True).start()
        if error := await opened:
            raise error
        sock: socket.socket = connection.sock
        return sock


def pause_after(tries: int, error: HoldfastError) -> float:
    return error.retry_after + random.uniform(0.5, 1) * 0.1 * (1 << min(tries, 6))


def run_now[T](coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that never suspends."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        value: T = end.value
        return value
    coroutine.close()
    raise TypeError("async middleware needs an AsyncClient or an async handler")
