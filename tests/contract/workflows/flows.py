"""Short ways to write and submit the operations that ../README.md defines."""

from typing import Any

import pytest
from deployment import Deployment, Json

MINUTE, HOUR, DAY = 60, 3600, 86_400
QUICK_RETRIES = {"first_seconds": 0, "max_seconds": 0}
REJECTED = {"kind": "work", "payload": {"action": "reject", "seconds": 0}}
ROLLBACK = {"rollback": True}

needs_steps = pytest.mark.not_for(command="a command has no steps")
cancels_losers = pytest.mark.not_for(**dict.fromkeys(["threads", "processes"], "a thread cannot be cancelled"))


def submit(deployment: Deployment, id: str, *ops: Json, kind: str = "workflow", **fields: Any) -> str:
    deployment.submit(id, kind=kind, payload={"ops": ops}, backoff=QUICK_RETRIES, **fields)
    return id


def step(name: str, **fields: Any) -> Json:
    """Returns a step whose result is its name."""
    return {"run": name, "value": name, **fields}


def undoable(name: str, undo: Json | None = None, **fields: Any) -> Json:
    """Returns a step with an undo, whose code follows the fields in `undo`."""
    return step(name, undo=undo or {}, **fields)


def sleep(name: str, seconds: int = HOUR) -> Json:
    return {"sleep": name, "seconds": seconds}


def receive(name: str, channel: str, **fields: Any) -> Json:
    return {"receive": name, "of": channel, **fields}


def select(name: str, **fields: Any) -> Json:
    return {"select": name, **fields}


def deploy(file: str, before: Json | None, after: Json | None) -> Json:
    """Returns code that changes when the file is created, and changes back when it is deleted."""
    return {"if": file, "then": after, "else": before}


def do(*ops: Json) -> Json:
    return {"do": ops}


def gather(name: str, *children: Json, **fields: Any) -> Json:
    return {"gather": name, "children": children, **fields}


def child(*ops: Json, kind: str = "workflow", **fields: str) -> Json:
    return {"kind": kind, "payload": {"ops": ops}, **fields}


def echo(text: str, **fields: str) -> Json:
    """Returns a child whose output is the text, on a worker of release 2."""
    return {"kind": "mail", "payload": {"to": "ada", "locale": text}, **fields}
