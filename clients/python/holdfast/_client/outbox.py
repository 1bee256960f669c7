"""Transactional submission: through a row in the outbox table, which `holdfast outbox run` submits, or Django's `on_commit`."""

import copy
import re
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any, Unpack

from .._values.options import Name
from .._values.plain import encode
from . import job_rules
from . import tracing as _tracing
from .drivers import Driver, is_django_loaded
from .submission import JobOptions, NewJob, Submission

TABLE = "holdfast_outbox"
_TABLE_NAME = re.compile(r"[A-Za-z_]\w*(\.[A-Za-z_]\w*)?", re.ASCII)
_COLUMNS = {"kind", "payload", "payload_version", "run_at", "delay_seconds"}
_OPTIONS = {"max_attempts", "timeout_seconds", "expires_seconds", "backoff", "unique_key", "unique_until", "replace", "metadata", "group"}
_OPTIONS_BYTES_MAX = 64 << 10


def enqueue(connection: Any, queue: str, id: Name | None = None, kind: str = "", payload: Any = None, *, table: str = TABLE,
            tracing: bool = True, **options: Unpack[JobOptions]) -> str:
    """Inserts a job into the outbox and returns its id, without committing or rolling back. An invalid job raises before the insert.

    `connection` is a connection or cursor of Django, psycopg, psycopg2 or sqlite3, or a `Connection` or `Session` of SQLAlchemy.
    """
    return insert(connection, queue, NewJob(kind, payload, id=id, **options), table, tracing)


async def enqueue_async(connection: Any, queue: str, id: Name | None = None, kind: str = "", payload: Any = None, *,
                        table: str = TABLE, tracing: bool = True, **options: Unpack[JobOptions]) -> str:
    """Works like `enqueue`, for asyncpg, aiosqlite, psycopg's `AsyncConnection`, and SQLAlchemy's `AsyncConnection` and `AsyncSession`."""
    return await insert_async(connection, queue, NewJob(kind, payload, id=id, **options), table, tracing)


def insert(connection: Any, queue: str, job: NewJob, table: str = TABLE, tracing: bool = True) -> str:
    """Works like `enqueue`, but takes a `NewJob`."""
    insert_row(connection, table, _row(Submission(queue, job), tracing))
    return job.id


async def insert_async(connection: Any, queue: str, job: NewJob, table: str = TABLE, tracing: bool = True) -> str:
    """Works like `enqueue_async`, but takes a `NewJob`."""
    await insert_row_async(connection, table, _row(Submission(queue, job), tracing))
    return job.id


def insert_row(connection: Any, table: str, row: Mapping[str, Any]) -> None:
    driver = Driver(connection)
    if driver.is_async:
        raise TypeError("this connection is async (try: await enqueue_async(...), or another function that ends in _async)")
    driver.insert(_checked_table(table), row)


async def insert_row_async(connection: Any, table: str, row: Mapping[str, Any]) -> None:
    driver = Driver(connection)
    if not driver.is_async:
        raise TypeError("this connection is not async (try: enqueue(...), or another function without _async)")
    await driver.insert_async(_checked_table(table), row)


def on_commit(queue: str, job: NewJob, submit: Callable[[NewJob], object], using: str | None = None) -> None:
    """Validates the job now, while an error can still roll back Django's transaction, and submits the job after the commit."""
    if not is_django_loaded():
        raise RuntimeError("submit_on_commit needs Django to be set up (try: enqueue(connection, ...) with other database libraries)")
    from django.db import transaction

    submission = Submission(queue, job)
    fields = submission._fields({})
    job_rules.check(submission.queue, submission.id, fields)
    if submission.queue.endswith(".fifo") and fields.get("group") is None:
        raise ValueError("a job in a FIFO queue needs a group")

    job = copy.deepcopy(job)  # The caller may change the arguments before the commit.
    transaction.on_commit(lambda: submit(job), using=using)


def _checked_table(table: str) -> str:
    if not _TABLE_NAME.fullmatch(table):
        raise ValueError("table must be a plain name, such as holdfast_outbox or jobs.outbox")
    return table


def _row(submission: Submission, is_traced: bool) -> dict[str, Any]:
    tracing = _tracing.installed() if is_traced else None
    fields = submission._fields(tracing.current() if tracing else {})
    given = {name: value for name, value in fields.items() if value is not None}

    if unknown := given.keys() - _COLUMNS - _OPTIONS:
        raise TypeError(f"the outbox has no option {min(unknown)}")

    if given.get("delay_seconds", 0) < 0:
        fields["delay_seconds"] = given["delay_seconds"] = 0  # A start in the past means now, as it does for `run_at`.
    job_rules.check(submission.queue, submission.id, fields)

    row = {"queue": submission.queue, "job_id": submission.id, "kind": fields["kind"], "payload": encode(fields["payload"]).decode()}
    row["payload_version"] = given.get("payload_version", 1)

    if given.get("delay_seconds"):
        row["run_at"] = (datetime.now(UTC) + timedelta(seconds=given["delay_seconds"])).isoformat()
    elif "run_at" in given:
        row["run_at"] = given["run_at"]

    options = {name: value for name, value in given.items() if name in _OPTIONS}
    if "group" in options and submission.queue.endswith(".fifo"):
        row["order_key"] = options.pop("group")
    if options:  # Name the column only when needed, because a table created by an older `outbox init` lacks it.
        data = encode(options)
        if len(data) > _OPTIONS_BYTES_MAX:
            raise ValueError("metadata and the other options must be at most 64 KiB of JSON")
        row["options"] = data.decode()
    return row
