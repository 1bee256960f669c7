"""Signals, inbox messages and cancels as rows of the outbox table. The dispatcher publishes each after its job's row."""

import re
import secrets
from typing import Any

from .._values.options import Name, text
from .._values.plain import encode, exact_json
from . import job_rules
from .outbox import TABLE, insert_row, insert_row_async

_KIND = "@call"
_VALUE_BYTES_MAX = 1 << 20
_NAME = re.compile(r"(?!\.\.?$)[\w.@+:=-]{1,128}", re.ASCII)
_MESSAGE_ID = re.compile(r"[!-~]{1,128}")


def signal(connection: Any, queue: str, id: Name, name: str, value: Any = None, *, table: str = TABLE) -> None:
    """Inserts a signal for a job into the outbox, without committing. `connection` is as for `enqueue`."""
    insert_row(connection, table, _signal_row(queue, id, name, value))


async def signal_async(connection: Any, queue: str, id: Name, name: str, value: Any = None, *, table: str = TABLE) -> None:
    """Works like `signal`, on a connection of `enqueue_async`."""
    await insert_row_async(connection, table, _signal_row(queue, id, name, value))


def send(connection: Any, queue: str, id: Name, channel: str, value: Any = None, *, message_id: Name | None = None,
         table: str = TABLE) -> None:
    """Inserts a message for a job's inbox into the outbox, without committing. A repeat with the same `message_id` adds nothing."""
    insert_row(connection, table, _message_row(queue, id, channel, value, message_id))


async def send_async(connection: Any, queue: str, id: Name, channel: str, value: Any = None, *, message_id: Name | None = None,
                     table: str = TABLE) -> None:
    """Works like `send`, on a connection of `enqueue_async`."""
    await insert_row_async(connection, table, _message_row(queue, id, channel, value, message_id))


def cancel(connection: Any, queue: str, id: Name, *, force: bool = False, table: str = TABLE) -> None:
    """Inserts a cancel of a job into the outbox, without committing. The dispatcher needs a key without scopes to publish it."""
    insert_row(connection, table, _cancel_row(queue, id, force))


async def cancel_async(connection: Any, queue: str, id: Name, *, force: bool = False, table: str = TABLE) -> None:
    """Works like `cancel`, on a connection of `enqueue_async`."""
    await insert_row_async(connection, table, _cancel_row(queue, id, force))


def _signal_row(queue: str, id: Name, name: str, value: Any) -> dict[str, Any]:
    # The random suffix keeps an earlier row from hiding this one: a continued or replayed job takes the same signal again.
    return _row(queue, id, f"signals/{_checked_name(queue, name, 'name')}/{secrets.token_hex(16)}", value)


def _message_row(queue: str, id: Name, channel: str, value: Any, message_id: Name | None) -> dict[str, Any]:
    key = secrets.token_hex(16) if message_id is None else text(message_id, "message_id")
    if not _MESSAGE_ID.fullmatch(key):
        raise ValueError("message_id must be 1 to 128 ASCII letters, digits and punctuation marks")
    return _row(queue, id, f"inbox/{_checked_name(queue, channel, 'channel')}/{key}", value)


def _cancel_row(queue: str, id: Name, force: bool) -> dict[str, Any]:
    return _row(queue, id, f"cancel/{secrets.token_hex(16)}", {"force": bool(force)})


def _checked_name(queue: str, name: str, label: str) -> str:
    if text(queue, "queue").endswith(".fifo"):
        raise ValueError("a job in a FIFO queue cannot take signals or messages")

    name = text(name, label)
    if not _NAME.fullmatch(name):
        raise ValueError(f'{label} must be 1 to 128 letters, digits and characters of "._-@+:=", got {name!r}')
    return name


def _row(queue: str, id: Name, path: str, value: Any) -> dict[str, Any]:
    queue = text(queue, "queue")
    job_id = text(id, "id")
    job_rules.check(queue, job_id, {"kind": "call", "payload": None})

    payload = encode(exact_json(value, "value"))
    if len(payload) > _VALUE_BYTES_MAX:
        raise ValueError("value must be at most 1 MiB of JSON (try: pass the key of the data instead)")
    return {"queue": queue, "job_id": f"{job_id}/{path}", "kind": _KIND, "payload": payload.decode()}
