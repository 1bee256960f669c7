"""A throwaway server for tests, with an account for each test. The pytest fixtures are built on it."""

import http.client
import json
import os
import secrets
import subprocess
import tempfile
import time
from contextlib import ExitStack, closing, suppress
from datetime import timedelta
from pathlib import Path
from urllib.parse import urlencode, urlsplit

from ._integrations import binary, isolation
from ._integrations.isolation import AwsBlocked

__all__ = ["Account", "AwsBlocked", "Server", "ServerError"]

_START_SECONDS = 60
_POLL_SECONDS = 0.005
# Shell script that runs the server in the directory $0. When its standard input closes, which happens even on `kill -9`
# of this process, the script kills the server and removes the directory.
_SUPERVISOR = """
exec 3<&0
"$@" > log 2>&1 3<&- & server=$!
{ read -r _ <&3; kill -9 $server; } & watcher=$!
wait $server
kill $watcher
: > ended
read -r _
rm -rf "$0"
"""

_running: set[subprocess.Popen[bytes]] = set()


class ServerError(RuntimeError):
    """An error for a server that did not start, has ended, or rejected a request."""


class Server:
    """A development server on free ports, which ignores default configuration files and environment variables, and ends with this process.

    `arguments` are additional options for `holdfast serve`. `config` names a configuration file to read.
    """

    def __init__(self, *arguments: str, config: str | os.PathLike[str] = os.devnull) -> None:
        program = binary.find()
        if not program:
            raise ServerError(binary.MISSING)

        self._directory = Path(tempfile.mkdtemp(prefix="holdfast-")).absolute()
        self._is_shared = False
        options = ["--dev", "--config", os.path.abspath(config), "--port", "0", "--control-port", "0", "--data-dir", "data"]
        self._supervisor: subprocess.Popen[bytes] | None = subprocess.Popen(
            ["/bin/sh", "-c", _SUPERVISOR, self._directory, program, "serve", *options, *arguments],
            cwd=self._directory,
            env={"PATH": os.environ.get("PATH", "") + os.pathsep + os.defpath, "HOLDFAST_FSYNC": "off"},
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            # Use a new session, so that the server outlives Ctrl-C until the tests' teardown, and the supervisor
            # survives a kill of the process group.
            start_new_session=True,
        )
        _running.add(self._supervisor)

        try:
            self._wait_until_ready()
        except BaseException:
            self.stop()
            raise

    @classmethod
    def _shared(cls, directory: str) -> Server:
        """Returns a handle to a shared server that another process has started."""
        server = cls.__new__(cls)
        server._directory = Path(directory)
        server._is_shared = True
        server._supervisor = None
        server._wait_until_ready()
        return server

    def __enter__(self) -> Server:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def account(self) -> Account:
        """Returns a new, empty account."""
        self._check_running()
        return Account(self, str(10**11 + secrets.randbelow(9 * 10**11)))

    def advance(self, by: str | float | timedelta) -> None:
        """Moves the clock of all accounts forward, by a duration such as "31s" or a number of seconds."""
        if self._is_shared:
            raise ServerError("other workers share this server's clock (try: use the `advance` fixture)")
        seconds = by.total_seconds() if isinstance(by, timedelta) else by
        self._post("clock/advance", by=seconds if isinstance(seconds, str) else f"{round(seconds * 1000)}ms")

    def reset(self) -> None:
        """Deletes the queues, topics and messages of all accounts."""
        if self._is_shared:
            raise ServerError("other workers share this server (try: reset one account, or start a Server of your own)")
        self._post("reset")

    def stop(self) -> None:
        """Ends the server and removes its data."""
        if self._supervisor in _running:
            _running.remove(self._supervisor)
            _release(self._supervisor)
            self._supervisor.wait()

    def _wait_until_ready(self) -> None:
        file = self._directory / "data" / "endpoints.json"
        # Count iterations instead of reading the clock, because the test suite may have frozen time.
        for _ in range(int(_START_SECONDS / _POLL_SECONDS)):
            self._check_running()
            if file.exists():
                endpoints = json.loads(file.read_text())
                self.endpoint: str = endpoints["sqs"]
                self.control_endpoint: str = endpoints["control"]
                with suppress(OSError):
                    if self._call("GET", "/ready")[0] == 200:
                        return
            time.sleep(_POLL_SECONDS)
        raise ServerError(f"holdfast did not start in {_START_SECONDS} seconds:\n{self._log()}")

    def _check_running(self) -> None:
        if not self._directory.exists():
            raise ServerError("holdfast was stopped")
        if (self._directory / "ended").exists():
            raise ServerError(f"holdfast has ended:\n{self._log()}")

    def _log(self) -> str:
        return (self._directory / "log").read_text(errors="replace")[-4000:]

    def _post(self, path: str, **query: str) -> None:
        self._check_running()
        status, text = self._call("POST", f"/_holdfast/{path}?{urlencode(query)}")
        if status != 200:
            raise ServerError(text or f"{path}: status {status}")

    def _call(self, method: str, path: str) -> tuple[int, str]:
        with closing(http.client.HTTPConnection(urlsplit(self.control_endpoint).netloc, timeout=_START_SECONDS)) as connection:
            connection.request(method, path)
            response = connection.getresponse()
            return response.status, response.read().decode(errors="replace").strip()


class Account:
    """An account on a server. Inside `with`, the process's environment points at the account, and connections to AWS raise `AwsBlocked`."""

    def __init__(self, server: Server, id: str) -> None:
        self.server = server
        self.id = id
        self.endpoint = server.endpoint
        self.control_endpoint = server.control_endpoint
        self.environment = isolation.variables(self.endpoint, self.control_endpoint, id)
        self._exits = ExitStack()

    def __enter__(self) -> Account:
        self._exits.enter_context(isolation.isolated(self.environment))
        return self

    def __exit__(self, *_: object) -> None:
        self._exits.close()

    def advance(self, by: str | float | timedelta) -> None:
        """Moves the server's clock forward, by a duration such as "31s" or a number of seconds."""
        self.server.advance(by)

    def reset(self) -> None:
        """Deletes the queues, topics and messages of this account."""
        self.server._post("reset", account=self.id)


def _release(supervisor: subprocess.Popen[bytes]) -> None:
    if supervisor.stdin:
        supervisor.stdin.close()


def _release_all() -> None:
    """Closes the supervisors' pipes in a forked child, which would otherwise keep its parent's servers alive."""
    while _running:
        _release(_running.pop())


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_release_all)
