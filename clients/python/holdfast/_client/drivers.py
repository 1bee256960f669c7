"""Row insertion through any supported database library. A library is detected from the connection's class, without an import."""

import inspect
import sys
from collections.abc import Mapping
from typing import Any

# Supported libraries. The first match wins.
_LIBRARIES = ("django", "sqlalchemy", "asyncpg", "aiosqlite", "psycopg", "psycopg2", "sqlite3")
_REPEAT_CHECK = """declare index_schema text; index_name text;
begin
  begin
    insert into {table} (queue, job_id, kind, payload) values ({key}, 'null');
  exception when unique_violation then
    get stacked diagnostics index_schema = schema_name, index_name = constraint_name;
    if strpos(pg_get_indexdef(to_regclass(quote_ident(index_schema) || '.' || quote_ident(index_name))), 'job_id') > 0 then
      return;
    end if;
  end;
  raise 'the outbox did not store the row, because the sequence of its ids is behind (try: holdfast outbox init)';
end"""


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
        """Inserts `row`, unless the table has a row with the same queue and job id. Raises if the row is not stored for another reason."""
        if not hasattr(self._connection, "execute"):
            self._database()  # Rejects an unsupported database before Django connects to it.
            with self._connection.cursor() as cursor:
                Driver(cursor).insert(table, row)
            return

        result = self._execute(self._statement(table, row), row)
        if self._may_be_lost(result):
            self._execute(_repeat_check(table, row))

    async def insert_async(self, table: str, row: Mapping[str, Any]) -> None:
        """Works like `insert`, on an async connection."""
        result = await self._execute(self._statement(table, row), row)
        if self._may_be_lost(result):
            await self._execute(_repeat_check(table, row))

    def _statement(self, table: str, row: Mapping[str, Any]) -> str:
        style = self._placeholder()
        marks = {column: style.format(column=column, number=number) for number, column in enumerate(row, 1)}
        if self._database() == "postgresql" and "run_at" in row:
            marks["run_at"] = f"cast(cast({marks['run_at']} as text) as timestamptz)"

        # Naming the conflict's columns would need the privilege `select`. Without them, a clash of `id` is ignored too.
        return f"insert into {table} ({', '.join(marks)}) values ({', '.join(marks.values())}) on conflict do nothing"

    def _execute(self, statement: str, row: Mapping[str, Any] | None = None) -> Any:
        connection = self._connection
        if self._library == "sqlalchemy":
            from sqlalchemy import text

            return connection.execute(text(statement), row)
        if row is None:
            return connection.execute(statement)
        if self._library == "asyncpg":
            return connection.execute(statement, *row.values())
        return connection.execute(statement, list(row.values()))

    def _may_be_lost(self, result: Any) -> bool:
        """Returns whether the insert may have been skipped for a clash of `id`. SQLite always picks an unused id."""
        if self._database() != "postgresql":
            return False
        if self._library == "asyncpg":
            return bool(result != "INSERT 0 1")
        return getattr(self._connection if result is None else result, "rowcount", None) != 1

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


def _repeat_check(table: str, row: Mapping[str, Any]) -> str:
    """Returns a PostgreSQL statement that fails unless the table has a row with this queue and job id.

    It needs only the privilege `insert`, because it inserts again and inspects the violated index. It changes nothing.
    """
    # A `do` block takes no parameters. Drivers see no placeholder in hexadecimal text.
    key = ", ".join(f"convert_from(decode('{row[column].encode().hex()}', 'hex'), 'UTF8')" for column in ("queue", "job_id", "kind"))
    return f"do $$ {_REPEAT_CHECK.format(table=table, key=key)} $$"


def is_django_loaded() -> bool:
    """Returns whether `django.setup()` has run."""
    registry = getattr(sys.modules.get("django.apps"), "apps", None)
    return bool(registry and registry.ready)
