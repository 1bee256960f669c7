"""`enqueue` with each database library, through the real dispatcher. HOLDFAST_TEST_DATABASE is the URL of an empty PostgreSQL database."""

import asyncio
import os
import sqlite3
import subprocess
from contextlib import closing, suppress
from datetime import UTC, datetime, timedelta
from uuid import UUID

import aiosqlite
import asyncpg
import psycopg
import psycopg2
import pytest
import sqlalchemy
from holdfast import HoldfastError, Worker, enqueue, enqueue_async, outbox
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session
from waiting import until


@pytest.fixture
def dispatch(client):
    """Creates the table in a database, and publishes its rows until the test ends."""
    dispatchers = []

    def dispatch(database):
        environment = {**os.environ, "HOLDFAST_OUTBOX_DATABASE": database}
        subprocess.run(["holdfast", "outbox", "init"], env=environment, check=True)
        dispatchers.append(subprocess.Popen(["holdfast", "outbox", "run", "--listen", "127.0.0.1:0"], env=environment))

    yield dispatch
    for dispatcher in dispatchers:
        dispatcher.kill()
        dispatcher.wait()


def published(client, queue, id):
    def look():
        with suppress(HoldfastError):
            return client.job(queue, id, payload=True)

    return until(look)


def check_transactions(client, connection, name):
    tomorrow = (datetime.now(UTC) + timedelta(days=1)).replace(microsecond=0)
    enqueue(connection, "q", f"{name}-undone", "export")
    connection.rollback()
    for _ in range(2):
        enqueue(connection, "q", f"{name}-later", "export", run_at=tomorrow, payload_version=2)
    with pytest.raises(HoldfastError, match="job_conflict"):
        enqueue(connection, "q", f"{name}-later", "export", "other", payload_version=2)
    id = enqueue(connection, "q", kind="export", payload={"city": "Zürich: 100%"}, timeout_seconds=60, unique_key=name, delay_seconds=60)
    connection.commit()
    job = published(client, "q", id)
    assert (job["payload"], job["timeout_seconds"], job["unique_key"]) == ({"city": "Zürich: 100%"}, 60, name) and job["run_at"]
    later = published(client, "q", f"{name}-later")
    assert (later["run_at"][:19], later["payload_version"]) == (tomorrow.isoformat()[:19], 2)
    with pytest.raises(HoldfastError, match="not_found"):
        client.job("q", f"{name}-undone")


def test_sqlite_rows_are_published_only_after_a_commit(client, dispatch, tmp_path):
    file = tmp_path / "shop.db"
    dispatch(f"sqlite:{file}")
    with closing(sqlite3.connect(file)) as connection:
        check_transactions(client, connection, "sqlite3")
        client.create_queue("ordered.fifo")
        with connection:
            id = enqueue(connection, "ordered.fifo", kind="export", group="g")
    published(client, "ordered.fifo", id)
    assert client.call("POST", "/claims/ordered.fifo", {})["jobs"][0]["group"] == "g"
    with sqlalchemy.create_engine(f"sqlite:///{file}").connect() as connection:
        check_transactions(client, connection, "sqlalchemy")


def test_postgresql_rows_are_published_only_after_a_commit(client, dispatch):
    url = os.environ["HOLDFAST_TEST_DATABASE"]
    dispatch(url)
    with psycopg.connect(url) as connection:
        check_transactions(client, connection, "psycopg")
    with Session(sqlalchemy.create_engine("postgresql+psycopg://", creator=lambda: psycopg.connect(url))) as session:
        check_transactions(client, session, "session")

    async def from_asyncio():
        async with await psycopg.AsyncConnection.connect(url) as connection:
            with pytest.raises(TypeError, match="enqueue_async"):
                enqueue(connection, "q", kind="export")
            first = await enqueue_async(connection, "q", kind="export")
        engine = create_async_engine("postgresql+psycopg://", async_creator=lambda: psycopg.AsyncConnection.connect(url))
        async with AsyncSession(engine) as session, session.begin():
            second = await enqueue_async(session, "q", kind="export", delay_seconds=5)
        await engine.dispose()
        return first, second

    for id in asyncio.run(from_asyncio()):
        published(client, "q", id)


def test_psycopg2_and_cursors(client, dispatch):
    url = os.environ["HOLDFAST_TEST_DATABASE"]
    dispatch(url)
    for name, connection in {"psycopg2": psycopg2.connect(url), "raw": psycopg.connect(url, cursor_factory=psycopg.RawCursor)}.items():
        with closing(connection):
            check_transactions(client, connection, name)
            id = enqueue(connection.cursor(), "q", kind="export")
            connection.commit()
        published(client, "q", id)


def test_asyncpg_takes_a_task_on_a_connection_but_not_on_a_pool(client, dispatch):
    url = os.environ["HOLDFAST_TEST_DATABASE"]
    dispatch(url)

    @Worker(client, "q").task(max_attempts=3)
    def task(connection: UUID):
        pass

    async def write():
        async with asyncpg.create_pool(url, min_size=1) as pool, pool.acquire() as connection:
            with pytest.raises(TypeError, match="not its Pool"):
                await task.enqueue_async(pool, UUID(int=1))
            with pytest.raises(TypeError, match="enqueue_async"):
                task.enqueue(connection, UUID(int=1))
            with suppress(InterruptedError):
                async with connection.transaction():
                    await enqueue_async(connection, "q", "undone", "export")
                    raise InterruptedError
            async with connection.transaction():
                first = await task.options(delay_seconds=timedelta(hours=1)).enqueue_async(connection, connection=UUID(int=1))
        engine = create_async_engine("postgresql+asyncpg://", async_creator=lambda: asyncpg.connect(url))
        async with AsyncSession(engine) as session, session.begin():
            second = await task.options(delay_seconds=60).enqueue_async(session, UUID(int=1))
        await engine.dispose()
        return first, second

    for id in asyncio.run(write()):
        job = published(client, "q", id)
        assert (job["payload"], job["max_attempts"]) == ({"connection": str(UUID(int=1))}, 3) and job["run_at"]
    with pytest.raises(HoldfastError, match="not_found"):
        client.job("q", "undone")


def test_aiosqlite(client, dispatch, tmp_path):
    dispatch(f"sqlite:{tmp_path}/shop.db")

    async def write():
        async with aiosqlite.connect(tmp_path / "shop.db") as connection:
            await enqueue_async(connection, "q", 42, "export", unique_key="report", unique_until="started")
            await connection.commit()

    asyncio.run(write())
    assert published(client, "q", "42")["unique_until"] == "started"


INVALID = {
    "id": ["order:42", "", "..", "é", "a\n", "a" * 129],
    "queue": ["my queue", "a.b"],
    "kind": ["send mail", "k" * 65],
    "payload": ["x" * 2**20],
    "payload_version": [-1, "two"],
    "max_attempts": [0, 1001, True],
    "timeout_seconds": [0, 31 * 86_400],
    "delay_seconds": [401 * 86_400],
    "run_at": ["soon", "2999-01-01T00:00:00Z", "2020-01-01T25:00:00Z"],
    "group": ["", "a b"],
    "unique_key": ["", "é" * 129],
    "unique_until": ["never", "started"],
    "backoff": [{"first": 1}, {"factor": 0}, {"first_seconds": 9, "max_seconds": 1}],
    "metadata": [{"a": ""}, {"a b": "c"}, {"Holdfast.Kind": "c"}, {"AWS.a": "c"}, {"a": "\0"}, dict.fromkeys("abcdefgh", "x")],
}


@pytest.mark.parametrize("name", INVALID)
def test_what_the_server_refuses_raises_before_the_insert(client, name):
    for value in INVALID[name]:
        job = {"queue": "q", "kind": "export", name: value}
        with pytest.raises((HoldfastError, TypeError, ValueError)):
            client.submit(**job)
        # The database has no table, so an insert would raise another error.
        with closing(sqlite3.connect(":memory:")) as connection, pytest.raises((TypeError, ValueError), match=name):
            enqueue(connection, **job)


def test_a_role_that_can_only_insert_loses_no_job_to_a_sequence_that_is_behind():
    url = os.environ["HOLDFAST_TEST_DATABASE"]
    schema = subprocess.check_output(["holdfast", "outbox", "init", "--print", "--database", url], text=True)
    as_writer = "-c role=writer -c search_path=moved"
    with psycopg.connect(url, autocommit=True) as owner:
        owner.execute(f"create schema moved; set search_path = moved; {schema}")
        owner.execute("create role writer; grant usage on schema moved to writer; grant insert on holdfast_outbox to writer")
        owner.execute("insert into holdfast_outbox (queue, job_id, kind, payload) select 'q', n, 'k', '1' from generate_series(1, 100) n")

        def with_library(connection):
            with closing(connection):
                outbox.send(connection, "q", "1", "notes", message_id="'$1:a%s?\\")
                outbox.send(connection, "q", "1", "notes", message_id="'$1:a%s?\\")
                enqueue(connection, "q", "1", "k", 1)
                connection.commit()

        async def with_asyncpg():
            connection = await asyncpg.connect(url, server_settings={"role": "writer", "search_path": "moved"})
            try:
                await enqueue_async(connection, "q", "1", "k", 1)
            finally:
                await connection.close()

        engine = sqlalchemy.create_engine("postgresql+psycopg://", creator=lambda: psycopg.connect(url, options=as_writer))
        writers = [
            lambda: with_library(psycopg.connect(url, options=as_writer)),
            lambda: with_library(psycopg2.connect(url, options=as_writer)),
            lambda: with_library(Session(engine)),
            lambda: asyncio.run(with_asyncpg()),
        ]
        for write in writers:
            write()
        assert owner.execute("select count(*) from holdfast_outbox").fetchone() == (110,)  # The server compares the repeats.

        owner.execute("alter table holdfast_outbox alter column id restart")
        for write in writers:
            with pytest.raises(Exception, match="did not store the row"):
                write()

        owner.execute(schema)
        with psycopg.connect(url, options=as_writer) as connection:
            enqueue(connection, "q", "new", "k")
        assert owner.execute("select count(*) from holdfast_outbox").fetchone() == (111,)


def test_only_the_same_kind_version_and_value_repeat_an_id(client, dispatch, tmp_path):
    dispatch(f"sqlite:{tmp_path}/shop.db")
    with closing(sqlite3.connect(tmp_path / "shop.db")) as connection:
        connection.row_factory = lambda cursor, row: dict(zip((column[0] for column in cursor.description), row, strict=True))
        with connection:
            enqueue(connection, "q", "a", "k", {"x": 1, "y": [2]})
            outbox.send(connection, "q", "a", "notes", 1, message_id="n")
        published(client, "q", "a")

        enqueue(connection, "q", "a", "k", {"y": [2], "x": 1})
        others = [{"kind": "other"}, {"payload_version": 2}, *({"payload": {"x": x, "y": [2]}} for x in (2, 1.0, True, "1"))]
        for other in others:
            with pytest.raises(HoldfastError, match="job_conflict"):
                enqueue(connection, "q", "a", **{"kind": "k", "payload": {"x": 1, "y": [2]}, **other})
        with pytest.raises(HoldfastError, match="job_conflict"):
            outbox.send(connection, "q", "a", "notes", 2, message_id="n")
        assert connection.execute("select count(*) as count from holdfast_outbox").fetchone() == {"count": 2}


def test_async_connections_raise_a_conflict_and_stay_usable(client, dispatch, tmp_path):
    url = os.environ["HOLDFAST_TEST_DATABASE"]
    dispatch(url)
    dispatch(f"sqlite:{tmp_path}/shop.db")

    async def check(connection, name):
        for _ in range(2):
            await enqueue_async(connection, "q", f"conflict-{name}", "k", 1)
        with pytest.raises(HoldfastError, match="job_conflict"):
            await enqueue_async(connection, "q", f"conflict-{name}", "k", 2)

    async def write():
        async with aiosqlite.connect(tmp_path / "shop.db") as connection:
            await check(connection, "aiosqlite")
            await connection.commit()
        async with await psycopg.AsyncConnection.connect(url, row_factory=psycopg.rows.dict_row) as connection:
            await check(connection, "psycopg")
        async with asyncpg.create_pool(url, min_size=1) as pool, pool.acquire() as connection, connection.transaction():
            await check(connection, "asyncpg")
        engine = create_async_engine("postgresql+asyncpg://", async_creator=lambda: asyncpg.connect(url))
        async with AsyncSession(engine) as session, session.begin():
            await check(session, "session")
        await engine.dispose()

    asyncio.run(write())
    for name in ("aiosqlite", "psycopg", "asyncpg", "session"):
        assert published(client, "q", f"conflict-{name}")["payload"] == 1


def test_a_conflict_of_a_role_that_can_only_insert_is_a_refused_row(client, dispatch):
    url = os.environ["HOLDFAST_TEST_DATABASE"]
    dispatch(url)
    with psycopg.connect(url, autocommit=True) as owner:
        owner.execute("create role blind; grant insert on holdfast_outbox to blind")
        with psycopg.connect(url, options="-c role=blind") as connection:
            for payload in (1, 1, 2):
                enqueue(connection, "q", "blind", "k", payload)

        unpublished = "select payload, split_part(refusal, ':', 1) from holdfast_outbox where job_id like 'blind%' and published_at is null"
        until(lambda: owner.execute(unpublished).fetchall() == [("2", "job_conflict")])
    assert published(client, "q", "blind")["payload"] == 1


def test_replace_gives_an_id_a_new_payload(client, dispatch, tmp_path):
    dispatch(f"sqlite:{tmp_path}/shop.db")
    with closing(sqlite3.connect(tmp_path / "shop.db")) as connection, connection:
        for payload in (1, 2, 3):
            enqueue(connection, "q", "a", "k", payload, unique_key="a", unique_until="started", replace=True)
    until(lambda: published(client, "q", "a")["payload"] == 3)


def test_signals_messages_and_cancels_follow_their_job(client, dispatch, tmp_path):
    file = tmp_path / "shop.db"
    dispatch(f"sqlite:{file}")

    async def cancel():
        async with aiosqlite.connect(file) as connection:
            await outbox.cancel_async(connection, "q", 42)
            await connection.commit()

    with closing(sqlite3.connect(file)) as connection, connection:
        enqueue(connection, "q", 42, "order")
        outbox.signal(connection, "q", 42, "paid", {"cents": 990})
        for message_id in ("first", "first", None):
            outbox.send(connection, "q", 42, "notes", "fragile", message_id=message_id)
    until(lambda: published(client, "q", "42").get("unread") == 2)
    assert [part["output"] for part in client.parts("q", "42", output=True)] == [{"cents": 990}]

    asyncio.run(cancel())
    until(lambda: client.job("q", "42")["state"] == "cancelled")


@pytest.mark.parametrize("mistake", [{"queue": "q.fifo"}, {"id": "a/b"}, {"channel": "a/b"}, {"message_id": ""}, {"value": "x" * 2**20}])
def test_an_invalid_message_raises_before_the_insert(mistake):
    with closing(sqlite3.connect(":memory:")) as connection, pytest.raises(ValueError, match=next(iter(mistake))):
        outbox.send(connection, **{"queue": "q", "id": "a", "channel": "notes", **mistake})
