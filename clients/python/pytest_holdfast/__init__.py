"""The pytest plugin: the fixtures `holdfast`, `advance` and `holdfast_server`.

pytest loads this plugin in every run, so the plugin does nothing until a test requests a fixture. For the same reason, the plugin lives
outside the package `holdfast` and imports that package lazily: importing `ssl` early would break suites that patch it, such as those that
use gevent.
"""

# `inspect.signature` evaluates deferred annotations, and the fixtures' annotations name classes that only type checkers import.
from __future__ import annotations

from collections.abc import Callable, Iterator
from datetime import timedelta
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from holdfast.testing import Account, Server

_CHANNEL = "holdfast_channel"
_CONTROLLER = "holdfast-controller"


@pytest.fixture(scope="session")
def holdfast_server(pytestconfig: pytest.Config) -> Iterator[Server]:
    """The Holdfast server of this test run, shared by all pytest-xdist workers."""
    from holdfast.testing import Server, ServerError

    channel = getattr(pytestconfig, "workerinput", {}).get(_CHANNEL)
    if channel is None:
        with Server() as server:
            yield server
        return

    channel.send("start")
    directory, error = channel.receive()
    if error:
        raise ServerError(error)
    yield Server._shared(directory)


@pytest.fixture(scope="session")
def _holdfast_worker_server() -> Iterator[Server]:
    from holdfast.testing import Server

    with Server() as server:
        yield server


@pytest.fixture
def holdfast(request: pytest.FixtureRequest, holdfast_server: Server) -> Iterator[Account]:
    """An empty Holdfast account. During the test, the environment points AWS SDKs at the account, and AWS is blocked."""
    server = holdfast_server
    # A server has only one clock. Advancing the shared server's clock would end the leases and delays of other workers'
    # tests.
    if server._is_shared and "advance" in request.fixturenames:
        server = request.getfixturevalue("_holdfast_worker_server")
    with server.account() as account:
        yield account


@pytest.fixture
def advance(holdfast: Account) -> Callable[[str | float | timedelta], None]:
    """Moves the clock of the test's Holdfast server forward: `advance("31s")`."""
    return holdfast.advance


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:
    """Gives a pytest-xdist worker a channel on which to request the shared server."""
    # A worker on another machine cannot reach this machine's loopback interface, and so starts its own server.
    if not node.gateway.spec.popen or node.gateway.spec.via:
        return

    plugins = node.config.pluginmanager
    if not plugins.has_plugin(_CONTROLLER):
        plugins.register(_Controller(), _CONTROLLER)
    controller = plugins.get_plugin(_CONTROLLER)
    channel = node.gateway.newchannel()
    channel.setcallback(lambda _: channel.send(controller.start()))
    node.workerinput[_CHANNEL] = channel


class _Controller:
    """Owns the shared server in the main process of pytest-xdist, which outlives every worker."""

    def __init__(self) -> None:
        from threading import Lock

        self._lock = Lock()
        self._server: Server | None = None

    def start(self) -> tuple[str, str]:
        """Starts the server if necessary. Returns `(directory, "")`, or `("", error)` if the server did not start."""
        with self._lock:
            try:
                from holdfast.testing import Server

                self._server = self._server or Server()
                return str(self._server._directory), ""
            except Exception as error:  # Without a reply, the worker would wait forever.
                return "", str(error) or repr(error)

    def pytest_unconfigure(self) -> None:
        if self._server:
            self._server.stop()
