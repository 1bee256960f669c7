"""A worker's support for Django applications. Django is optional, so nothing here imports it before the application has."""

import importlib
import logging
import os
import sys
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import asynccontextmanager, contextmanager, suppress
from functools import partial
from typing import Any, TypeVar

from ..._client.drivers import is_django_loaded
from ..._replay.transactions import ending_its_transactions, is_in_transaction

log = logging.getLogger("holdfast")

T = TypeVar("T")

SETTINGS_VARIABLE = "DJANGO_SETTINGS_MODULE"

# Modules that `holdfast-worker` imported before Django was set up. A child also imports them first, because they may
# prepare the setup.
early_modules: list[str] = []
_thread = threading.local()


def set_up(settings_module: str) -> None:
    if not is_django_loaded():
        os.environ[SETTINGS_VARIABLE] = settings_module
        importlib.import_module("django").setup()


def child_loader(worker_module: str | None) -> Callable[[], None]:
    """Returns a picklable function that loads the application in a child process."""
    settings_module = sys.modules["django.conf"].settings.SETTINGS_MODULE if is_django_loaded() else None
    databases = {}
    if is_django_loaded():
        # `override_settings` hides the module's name, and a test runner renames the databases in memory only.
        settings_module = settings_module or os.environ.get(SETTINGS_VARIABLE)
        databases = {alias: each.get("NAME") for alias, each in sys.modules["django.conf"].settings.DATABASES.items()}
    return partial(_load_child, list(early_modules), settings_module, worker_module, databases)


def _load_child(early: list[str], settings_module: str | None, worker_module: str | None, databases: dict[str, Any]) -> None:
    for module in early:
        importlib.import_module(module)
    if settings_module:
        set_up(settings_module)
    if worker_module:
        importlib.import_module(worker_module)
    if is_django_loaded():
        from django.db import connections

        for alias, name in databases.items():
            if alias in connections and connections.settings[alias]["NAME"] != name:
                connections[alias].close()
                connections.settings[alias]["NAME"] = name


@contextmanager
def attempt() -> Iterator[None]:
    """Closes this thread's old and broken database connections before and after an attempt, as Django does around a request."""
    _close_old_connections(should_ping=True)
    try:
        yield
    finally:
        _close_old_connections(should_ping=False)


@asynccontextmanager
async def async_attempt() -> AsyncIterator[None]:
    """Gives an async attempt its own ORM thread. On the shared thread, jobs would close each other's connections."""
    if not is_django_loaded():
        yield
        return
    from asgiref.sync import ThreadSensitiveContext, sync_to_async
    from django.db import connections

    def close() -> None:
        for connection in connections.all():
            with suppress(Exception):
                _end_transaction(connection)
        connections.close_all()

    async with ThreadSensitiveContext():
        try:
            yield
        finally:
            with suppress(Exception):  # Keep the handler's outcome, even if a connection does not close cleanly.
                await sync_to_async(close)()


class Executor(ThreadPoolExecutor):
    """The default executor of the handlers' loop.

    Cleans up the connections that its threads open when `asyncio.to_thread` calls the ORM.
    """

    def submit(self, function: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        return super().submit(attempt()(ending_its_transactions()(function)), *args, **kwargs)


class _Closer:
    """A guard that closes a thread's connections when the thread ends.

    Open connections would stop a test runner from dropping its database.
    """

    def __init__(self) -> None:
        self.connections: list[Any] = []
        self._pid = os.getpid()

    def __del__(self) -> None:
        with suppress(Exception):
            if os.getpid() == self._pid:  # A forked child shares its parent's sockets.
                for connection in self.connections:
                    connection.close()


def _end_transaction(connection: Any) -> None:
    """Rolls back a transaction that a task has left open. Django does not notice a raw BEGIN, and later jobs would write into it."""
    driver = connection.connection
    if driver is None or connection.allow_thread_sharing:  # A test case shares its connection, and owns the transaction.
        return
    if (is_open := is_in_transaction(connection)) is None:
        driver.rollback()
    elif is_open:
        if connection.settings_dict["AUTOCOMMIT"]:
            log.error("a task left a transaction open on database %s, so its writes are rolled back", connection.alias)
        driver.rollback()
        connection.close()  # psycopg2 rolls back only a transaction that psycopg2 itself began.


def _close_old_connections(should_ping: bool) -> None:
    if not is_django_loaded():
        return
    from django.db import connections

    if not hasattr(_thread, "closer"):
        _thread.closer = _Closer()
    _thread.closer.connections = connections.all()

    for connection in _thread.closer.connections:
        connection.queries_log.clear()  # With DEBUG, Django records each query.
        try:
            _end_transaction(connection)
            connection.close_if_unusable_or_obsolete()
            # Without the ping, a persistent connection that died while idle would cost a job an attempt, perhaps its only one.
            if should_ping and connection.connection is not None and not connection.is_usable():
                connection.close()
            is_spoiled = connection.in_atomic_block  # Django never reconnects inside a block that a handler has left open.
        except Exception:
            is_spoiled = True

        if is_spoiled:
            del connections[connection.alias]
