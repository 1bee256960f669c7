"""Row insertion through any supported database library. A library is detected from the connection's class, without an import."""

import inspect
import json
import secrets
import sys
from collections.abc import Generator, Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from .errors import HoldfastError

# Supported libraries. The first match wins.
_LIBRARIES = ("django", "sqlalchemy", "asyncpg", "aiosqlite", "psycopg", "psycopg2", "sqlite3")
_SEQUENCE_BEHIND = "the outbox did not store the row, because the sequence of its ids is behind (try: holdfast outbox init)"


class _Statement(NamedTuple):
    """A statement with its parameters. Its result is the only value of its first row for a query, and otherwise its row count."""

    text: str
    values: Mapping[str, Any]
    is_query: bool = False


class Driver:
    """A wrapper of the caller's connection, cursor or session.

    Raises `TypeError` for an object that cannot join the caller's transaction.
    """

    def __init__(self, connection: Any):
        # Unlike `type()`, `__class__` sees through the proxies that tracing libraries wrap around a connection.
        classes = connection.__class__.__mro__
        modules = {base.__module__.partition(".")[0] for base in classes}
        name = classes[0].__name__
        if any(base.__name__.endswith(("Pool", "Engine")) for base in classes):
            raise TypeError(f"enqueue needs the connection that runs the transaction, not its {name} (try: take a connection from it)")

        self._library = next((library for library in _LIBRARIES if library in modules), None)
        makes_cursors = self._library in ("django", "psycopg2") and hasattr(connection, "cursor")
        if not self._library or not (makes_cursors or hasattr(connection, "execute")):
            raise TypeError(f"enqueue takes a connection of {', '.join(_LIBRARIES)}; not {name}")

        self._connection = connection
        self.is_async = self._library in ("asyncpg", "aiosqlite") or inspect.iscoroutinefunction(getattr(connection, "execute", None))

    def insert(self, table: str, row: Mapping[str, Any]) -> None:
        """Inserts `row`, unless it repeats a row of the table. Raises `job_conflict` if a different row has its queue and job id."""
        if not hasattr(self._connection, "execute"):
            self._database()  # Rejects an unsupported database before Django connects to it.
            with self._connection.cursor() as cursor:
                Driver(cursor).insert(table, row)
            return

        statements = self._statements(table, row)
        result = None
        with suppress(StopIteration):
            while True:
                result = self._run(statements.send(result))

    async def insert_async(self, table: str, row: Mapping[str, Any]) -> None:
        """Works like `insert`, on an async connection."""
        statements = self._statements(table, row)
        result = None
        with suppress(StopIteration):
            while True:
                result = await self._run_async(statements.send(result))

    def _statements(self, table: str, row: Mapping[str, Any]) -> Generator[_Statement, Any]:
        """Yields the statements that store a row, and receives the result of each."""
        marks = self._marks(row)
        if self._database() == "postgresql" and "run_at" in row:
            marks["run_at"] = f"cast(cast({marks['run_at']} as text) as timestamptz)"
        insert = f"insert into {table} ({', '.join(marks)}) values ({', '.join(marks.values())})"

        # Naming the conflict's columns would need the privilege `select`. Without them, a clash of `id` is ignored too.
        count = yield _Statement(f"{insert} on conflict do nothing", row)
        if count == 1:
            return

        earlier = yield from self._read_earlier(table, row)
        if earlier is not None and _is_repeat(row, earlier):
            return

        # The dispatcher ignores the suffix, so the server compares the two rows. Without a row count, as in a pipeline of psycopg,
        # only an error shows that the row was not stored.
        again = {**row, "job_id": f"{row['job_id']} again:{secrets.token_hex(16)}"}
        if (yield _Statement(f"{insert} on conflict do nothing" if count == 0 else insert, again)) == 0:
            raise RuntimeError(_SEQUENCE_BEHIND)

    def _read_earlier(self, table: str, row: Mapping[str, Any]) -> Generator[_Statement, Any, str | None]:
        """Returns the kind, version and payload of the row that has the queue and job id of `row`, if the role can read it."""
        # A query that is not allowed would abort the caller's transaction.
        may_read = _Statement(f"select 1 where has_table_privilege('{table}', 'select')", {}, is_query=True)
        if self._database() == "postgresql" and not (yield may_read):
            return None

        key = {column: row[column] for column in ("queue", "job_id")}
        condition = " and ".join(f"{column} = {mark}" for column, mark in self._marks(key).items())
        query = f"select kind || ' ' || payload_version || ' ' || payload as earlier from {table} where {condition}"
        earlier: str | bytes | None = yield _Statement(query, key, is_query=True)
        return earlier.decode() if isinstance(earlier, bytes) else earlier

    def _marks(self, values: Mapping[str, Any]) -> dict[str, str]:
        style = self._placeholder()
        return {column: style.format(column=column, number=number) for number, column in enumerate(values, 1)}

    def _run(self, statement: _Statement) -> Any:
        cursor = self._execute(statement)
        if cursor is None:
            cursor = self._connection
        return _only_value(cursor.fetchone()) if statement.is_query else getattr(cursor, "rowcount", None)

    async def _run_async(self, statement: _Statement) -> Any:
        if self._library == "asyncpg":
            if statement.is_query:
                return await self._connection.fetchval(statement.text, *statement.values.values())
            status = await self._connection.execute(statement.text, *statement.values.values())
            return int(status.rpartition(" ")[2])

        cursor = await self._execute(statement)
        if not statement.is_query:
            return getattr(cursor, "rowcount", None)
        row = cursor.fetchone()
        return _only_value(await row if inspect.isawaitable(row) else row)

    def _execute(self, statement: _Statement) -> Any:
        if self._library == "sqlalchemy":
            from sqlalchemy import text

            return self._connection.execute(text(statement.text), statement.values)
        return self._connection.execute(statement.text, list(statement.values.values()))

    def _database(self) -> str:
        connection = self._connection
        if self._library == "sqlalchemy":
            return str((connection if hasattr(connection, "dialect") else connection.get_bind()).dialect.name)
        if self._library == "django":
            vendor: str = getattr(connection, "db", connection).vendor
            if vendor not in ("postgresql", "sqlite"):
                raise TypeError(f"the outbox needs PostgreSQL or SQLite, not {vendor} (try: submit_on_commit)")
            return vendor
        return "sqlite" if self._library in ("sqlite3", "aiosqlite") else "postgresql"

    def _placeholder(self) -> str:
        if self._library == "sqlalchemy":
            return ":{column}"
        if self._library in ("sqlite3", "aiosqlite"):
            return "?"
        cursor_class = getattr(self._connection, "cursor_factory", self._connection.__class__)
        is_raw = any(base.__name__ in ("RawCursor", "AsyncRawCursor") for base in getattr(cursor_class, "__mro__", ()))
        return "${number}" if is_raw or self._library == "asyncpg" else "%s"


def _only_value(row: Any) -> Any:
    """Returns the value of a row with one column, whichever row factory the connection has."""
    if row is None or isinstance(row, str | int):
        return row
    return next(iter(row.values() if isinstance(row, Mapping) else row))


def _is_repeat(row: Mapping[str, Any], earlier: str) -> bool:
    """Returns True for a repeat and False for a row with `replace`, and raises for a conflict."""
    kind, version, payload = earlier.split(" ", 2)
    if kind == row["kind"]:
        if json.loads(row.get("options", "{}")).get("replace"):
            return False
        if version == str(row.get("payload_version", 1)) and _comparable(payload) == _comparable(row["payload"]):
            return True

    message = f"The outbox already has {row['queue']}/{row['job_id']} with another kind, version or payload."
    raise HoldfastError(409, "job_conflict", f"{message} (try: give different work different ids)")


def _comparable(payload: str) -> Any:
    """Parses a payload as the server compares it: spaces and the order of keys do not count, and numbers stay as written."""
    try:
        return [json.loads(payload, parse_int=str.encode, parse_float=str.encode)]
    except ValueError:
        return payload


def is_django_loaded() -> bool:
    """Returns whether `django.setup()` has run."""
    registry = getattr(sys.modules.get("django.apps"), "apps", None)
    return bool(registry and registry.ready)
