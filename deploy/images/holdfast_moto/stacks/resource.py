"""What the types of resource have in common.

A type reads what the server has, writes the difference, and notes how to undo each write. So creating, updating and taking over a
stored resource are one operation. It deletes nothing: it lists its parts, and those that the stack no longer has go at the end.
"""

from __future__ import annotations

import hashlib
import json
import logging
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

from ..server import NOT_FOUND, CallError, Scope

log = logging.getLogger(__name__)

Properties = dict[str, Any]
Step = Callable[[], object]


class TemplateError(Exception):
    """A template asks for something that cannot be."""


@dataclass
class Resource:
    """A deployed resource, with the members through which moto resolves `Ref` and `Fn::GetAtt`."""

    # A function, because a queue's URL depends on who asks.
    reference: Callable[[], str]
    # Each thing that the resource has made, by a key that is the same whoever makes it, with the step that removes it.
    parts: dict[str, Step]
    attributes: Callable[[], dict[str, Any]] = dict
    # Whether the server still has it. The server can lose its data while moto keeps the stack.
    exists: Callable[[], bool] = lambda: True
    logical_resource_id: str = ""
    cf_resource_type: str = ""

    @property
    def physical_resource_id(self) -> str:
        return self.reference()

    def get_cfn_attribute(self, name: str) -> Any:
        attributes = self.attributes()
        if name not in attributes:
            raise TemplateError(f"resource {self.logical_resource_id} does not support attribute type {name} in Fn::GetAtt")
        return attributes[name]

    def is_created(self) -> bool:
        return True


@dataclass
class Transaction:
    """What a deployment still has to do if it fails, and if it succeeds."""

    undo: list[Step] = field(default_factory=list)
    cleanup: list[Step] = field(default_factory=list)
    # The steps of `undo` that failed, in their order there.
    failed: list[Step] = field(default_factory=list)

    def roll_back(self, to: int = 0) -> bool:
        """Undoes all but the first `to` steps, and returns whether no step has failed so far."""
        while len(self.undo) > to:
            step = self.undo.pop()
            try:
                with unless_gone():
                    step()
            except Exception as error:
                log.warning("a step of a stack's rollback failed: %s", error)
                self.failed.insert(0, step)
        return not self.failed


@dataclass(frozen=True)
class Context:
    """Where one resource is deployed."""

    # On the server, whose account can differ from moto's.
    scope: Scope
    moto_account: str
    stack_name: str
    logical_id: str
    stack_tags: dict[str, str]
    transaction: Transaction
    # Fails if another resource has the queue or topic with this ARN.
    claim: Callable[[str], None]

    def on_rollback(self, step: Step) -> None:
        self.transaction.undo.append(step)

    def create(self, arn: str, create: Step, delete: Step) -> None:
        """Creates a queue or topic that a rollback deletes, also if the server's answer is lost."""

        def undo() -> None:
            # A rollback that failed is repeated later, when another stack may have taken it over.
            with suppress(TemplateError):
                self.claim(arn)
                delete()

        self.on_rollback(undo)
        try:
            create()
        except CallError as error:
            if error.code != "Unreachable":
                self.transaction.undo.pop()
            raise

    def generated_name(self, length_max: int, suffix: str = "") -> str:
        """Returns a name of AWS's form that is the same at each start, so that a stack finds its stored queues again."""
        digest = hashlib.sha256(f"{self.scope.region}/{self.stack_name}/{self.logical_id}".encode()).hexdigest()
        end = f"-{digest[:12].upper()}{suffix}"
        room = length_max - len(end)
        stack = self.stack_name[: max(room // 2, room - len(self.logical_id) - 1)]
        return f"{stack}-{self.logical_id}"[:room] + end

    def tags(self, properties: Properties) -> dict[str, str]:
        return {**self.stack_tags, **{as_text(tag["Key"]): as_text(tag.get("Value", "")) for tag in items(properties, "Tags")}}

    def set_attributes(self, current: dict[str, str], wanted: dict[str, str], defaults: dict[str, str], write: Callable[..., Any]) -> None:
        """Writes the attributes that differ. Those that the template does not name return to their defaults."""
        target = {**{name: value for name, value in defaults.items() if name in current}, **wanted}
        changed = {name: value for name, value in target.items() if current.get(name) != value}
        if changed:
            # Noted first: SNS takes one attribute in each call, so a write can fail halfway.
            self.on_rollback(lambda: write({name: current.get(name, defaults.get(name, "")) for name in changed}))
            write(changed)

    def set_tags(self, current: dict[str, str], wanted: dict[str, str], tag: Callable[..., Any], untag: Callable[..., Any]) -> None:
        def change(old: dict[str, str], new: dict[str, str]) -> None:
            if removed := [key for key in old if key not in new]:
                untag(removed)
            if new:
                tag(new)

        if current != wanted:
            self.on_rollback(lambda: change(wanted, current))
            change(current, wanted)


@contextmanager
def unless_gone() -> Iterator[None]:
    try:
        yield
    except CallError as error:
        if error.code not in NOT_FOUND:
            raise


def is_found(read: Step) -> bool:
    with unless_gone():
        read()
        return True
    return False


def removal(step: Step) -> Step:
    """Returns a step that also succeeds if somebody has already deleted its queue or topic."""
    return unless_gone()(step)


def attributes_among(properties: Properties, names: dict[str, str]) -> dict[str, str]:
    return {name: as_text(value) for name, value in properties.items() if name in names}


def items(properties: Properties, name: str) -> list[Any]:
    """Returns a list without the entries that are `AWS::NoValue`."""
    value = properties.get(name, [])
    if not isinstance(value, list):
        raise TemplateError(f"the property {name} must be a list")
    return [item for item in value if item is not None]


def required(properties: Properties, name: str) -> Any:
    if name not in properties:
        raise TemplateError(f"the property {name} is required")
    return properties[name]


def is_true(value: Any) -> bool:
    return str(value).lower() == "true"


def as_text(value: Any) -> str:
    return value if isinstance(value, str) else json.dumps(value, separators=(",", ":"))
