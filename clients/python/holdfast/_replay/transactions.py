"""Detection of Django and SQLAlchemy transactions whose rollback would undo a recorded step.

Imports neither library before the application has.
"""

import re
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import cache
from typing import Any
from weakref import WeakKeyDictionary, ref

from .._client.drivers import is_django_loaded
from .._client.running import _current
from .._values import lazy_imports
from .._values.endings import Permanent
from .delivery import Delivery, _stepping, current_actor
from .mode import Mode

# PQTRANS_ACTIVE, PQTRANS_INTRANS and PQTRANS_INERROR of libpq.
_POSTGRES_IN_TRANSACTION = (1, 2, 3)
_WRITE = re.compile(r"\s*(insert|update|delete|merge|replace|create|alter|drop|truncate|call|with\b.*?\b(insert|update|delete))\b",
                    re.I | re.S)


@dataclass
class _Transaction:
    """The open transaction of a `Connection` or `Session` of SQLAlchemy."""

    actor: ref[Any]
    job: ref[Any] | None
    is_explicit: bool = False
    # The steps that have written in the transaction. None stands for code outside a step.
    writers: set[str | None] = field(default_factory=set)


_transactions: WeakKeyDictionary[Any, _Transaction] = WeakKeyDictionary()
_lock = threading.RLock()


def may_surround() -> bool:
    """Returns whether the caller may be inside a transaction."""
    return bool(_transactions) or (is_django_loaded() and any(map(_atomic_blocks, _django_connections())))


def refuse_surrounding(job: Delivery, name: str) -> None:
    """Rejects a step or wait inside a transaction. Every wait or crash would roll back the writes of a step that stays recorded."""
    if is_django_loaded() and (alias := next((each.alias for each in _django_connections() if _atomic_blocks(each)), None)):
        raise Permanent("step_in_transaction", f"{name} is inside a transaction on database {alias} (try: use atomic() in the step)")
    if _transactions:
        for holder, transaction in _transactions_of(job, job._root):
            if transaction.is_explicit or transaction.writers or _has_changes(holder):
                raise Permanent("step_in_transaction", f"{name} is inside a transaction of SQLAlchemy (try: begin and commit it in a step)")


async def refuse_left_open(job: Delivery, mode: Mode, step: str) -> None:
    """Rejects a step that has left a transaction open. Rolls back a Django transaction, because other jobs may reuse the thread."""
    await refuse_left_open_in_django(job, mode, {}, rolls_back=True)
    if _transactions:
        if any(step in transaction.writers or _has_changes(holder) for holder, transaction in _transactions_of(job, None, step)):
            raise _left_open("of SQLAlchemy")


async def begin_attempt(job: Delivery, mode: Mode) -> dict[str, int]:
    """Starts tracking transactions. Returns the depths of the Django transactions that are already open, such as those of middleware."""
    if job._is_workflow and "sqlalchemy" not in sys.modules:
        lazy_imports.complete("sqlalchemy")  # The listeners must exist before the handler's first transaction begins.
    if hasattr(sys.modules.get("sqlalchemy"), "__version__"):
        with _lock:
            _listen()

    if not is_django_loaded():
        return {}
    if mode.is_async:
        job._orm_connections = await _on_orm_thread(_django_connections)
    return _depths(job._orm_connections)


async def refuse_left_open_in_django(job: Delivery, mode: Mode, before: dict[str, int], rolls_back: bool = False) -> None:
    if not is_django_loaded():
        return
    if not mode.is_async:
        _refuse_deeper(before, rolls_back)
    # Use the ORM thread only if a transaction seems open. The transaction may belong to another step, whose ORM call
    # then finishes first.
    elif any(depth > before.get(alias, 0) for alias, depth in _depths(job._orm_connections).items()):
        await _on_orm_thread(_refuse_deeper, before, rolls_back)


@contextmanager
def ending_its_transactions() -> Iterator[None]:
    """Raises if the block leaves a Django transaction open on this thread."""
    before = _depths()
    yield
    _refuse_deeper(before, rolls_back=False)


@contextmanager
def own_thread() -> Iterator[None]:
    """Closes the Django connections that the block opens, on a thread that ends with the block."""
    try:
        yield
    finally:
        for connection in _django_connections():
            with suppress(Exception):
                connection.close()


def is_in_transaction(connection: Any) -> bool | None:
    """Returns whether the database driver is in a transaction, or None if unknown. Django itself does not notice a raw BEGIN."""
    driver = connection.connection
    if driver is None:
        return False
    if connection.vendor == "postgresql":
        return bool(driver.info.transaction_status in _POSTGRES_IN_TRANSACTION)
    return bool(driver.in_transaction) if connection.vendor == "sqlite" else None


async def _on_orm_thread(function: Any, *arguments: Any) -> Any:
    from asgiref.sync import sync_to_async

    return await sync_to_async(function)(*arguments)


def _django_connections() -> list[Any]:
    if not is_django_loaded():
        return []
    from django.db import connections

    return list(connections.all())


def _atomic_blocks(connection: Any) -> int:
    """Counts the open atomic blocks, excluding those that a Django test case has opened."""
    return sum(not getattr(block, "_from_testcase", False) for block in getattr(connection, "atomic_blocks", ()))


def _depths(connections: list[Any] | None = None) -> dict[str, int]:
    """Returns the number of open transactions and savepoints by database alias. Defaults to this thread's connections."""
    depths = {}
    for connection in connections or _django_connections():
        if connection.in_atomic_block:
            depths[connection.alias] = _atomic_blocks(connection)
        elif connection.settings_dict["AUTOCOMMIT"] and connection.connection is not None:
            with suppress(Exception):  # The connection may be broken.
                is_open = is_in_transaction(connection)
                depths[connection.alias] = int(not connection.autocommit if is_open is None else is_open)
    return depths


def _refuse_deeper(before: dict[str, int], rolls_back: bool) -> None:
    for alias, depth in _depths().items():
        if depth > before.get(alias, 0):
            from django.db import connections

            connection = connections[alias]
            if rolls_back and depth >= len(getattr(connection, "atomic_blocks", ())):
                with suppress(Exception):
                    connection.connection.rollback()
                    connection.close()
                del connections[alias]  # Django never reconnects inside a block that was left open.
            raise _left_open(f"on database {alias}")


def _left_open(where: str) -> Permanent:
    return Permanent("open_transaction", f"a transaction {where} was left open, and its writes are lost (try: commit it before returning)")


def _transactions_of(job: Delivery, root: object, step: str | None = None) -> list[tuple[Any, _Transaction]]:
    """Returns the job's transactions that the caller or `root` began, or that `step` has written in.

    Excludes transactions that a test began.
    """
    with _lock:
        entries = list(_transactions.items())

    actor = current_actor()
    has_own_thread = actor is not job._root and isinstance(actor, threading.Thread)  # Such a thread does not inherit the current job.
    return [(holder, each) for holder, each in entries
            if (each.job() is job if each.job else has_own_thread and each.actor() is actor)
            and (each.actor() is actor or (root and each.actor() is root) or (step and step in each.writers))]


def _has_changes(holder: Any) -> bool:
    return hasattr(holder, "is_modified") and bool(holder.new or holder.deleted or any(map(holder.is_modified, holder.dirty)))


@cache
def _listen() -> None:
    """Registers the SQLAlchemy event listeners. Called only after the application has imported SQLAlchemy."""
    from sqlalchemy import event
    from sqlalchemy.engine import Engine
    from sqlalchemy.orm import Session

    event.listen(Engine, "begin", _begin)
    event.listen(Engine, "after_cursor_execute", _after_statement)
    event.listen(Engine, "commit", _end)
    event.listen(Engine, "rollback", _end)
    event.listen(Session, "after_transaction_create", _begin_session)
    event.listen(Session, "after_transaction_end", lambda session, transaction: None if transaction.parent else _end(session))


def _begin(holder: Any, is_explicit: bool = False) -> None:
    job = _current.get(None)
    with _lock:
        _transactions[holder] = _Transaction(ref(current_actor()), job and ref(job), is_explicit)


def _begin_session(session: Any, transaction: Any) -> None:
    if not transaction.parent:
        # A session implicitly begins a transaction for any read, so only an explicit `begin()` and changes are
        # rejected.
        _begin(session, getattr(getattr(transaction, "origin", None), "name", None) == "BEGIN")


def _after_statement(connection: Any, cursor: Any, statement: str, parameters: Any, context: Any, is_many: bool) -> None:
    if (transaction := _transactions.get(connection)) and _WRITE.match(statement):
        if not getattr(connection, "_is_autocommit_isolation", bool)():
            step = _stepping.get()
            job = _current.get(None)
            # A thread-local session has kept the transaction open since an earlier job.
            if job and transaction.job and transaction.job() is not job:
                transaction.actor = ref(current_actor())
                transaction.job = ref(job)
            transaction.writers.add(step.name if step else None)


def _end(holder: Any) -> None:
    with _lock:
        _transactions.pop(holder, None)
