"""What a rule's target gets of an event: its `Input`, its `InputPath`, what its `InputTransformer` makes, or the whole event."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from typing import Any

from .deliveries import to_json

ABSENT = object()
# In a template: an escaped character, a quote, or a placeholder.
TOKEN = re.compile(r'\\.|"|<([\w.-]+)>')


def target_input(target: dict[str, Any], event: dict[str, Any], rule_name: str, rule_arn: str) -> str:
    if "Input" in target:
        return str(target["Input"])
    if "InputTransformer" in target:
        transformer = target["InputTransformer"]
        values = {name: select(path, event) for name, path in transformer.get("InputPathsMap", {}).items()}
        reserved = {
            "aws.events.rule-arn": rule_arn,
            "aws.events.rule-name": rule_name,
            "aws.events.event.ingestion-time": f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}",
            "aws.events.event": {name: value for name, value in event.items() if name != "detail"},
            "aws.events.event.json": event,
        }
        return fill(transformer["InputTemplate"], {**values, **reserved})
    selected = select(target.get("InputPath", "$"), event)
    if selected is ABSENT:
        raise LookupError(f"the event has nothing at the InputPath {target['InputPath']}")
    return to_json(selected)


def select(path: str, event: dict[str, Any]) -> Any:
    """Follows a JSON path of names, indexes and `*`, such as `$.detail.items[0].id`."""
    steps = re.findall(r"[^.\[\]]+", path.removeprefix("$"))
    found: list[Any] = [event]
    for step in steps:
        found = [child for value in found for name, child in children(value) if step in ("*", name)]
    if "*" in steps:
        return found
    return found[0] if found else ABSENT


def children(value: Any) -> list[tuple[str, Any]]:
    if isinstance(value, list):
        return [(str(index), item) for index, item in enumerate(value)]
    return list(value.items()) if isinstance(value, dict) else []


def fill(template: str, values: dict[str, Any]) -> str:
    """Replaces the placeholders in one pass, so that a value is never read as a part of the template."""
    is_json, is_quoted = template.lstrip().startswith(("{", "[")), False

    def substitute(token: re.Match[str]) -> str:
        nonlocal is_quoted
        if token[0] == '"':
            is_quoted = not is_quoted
        if token[1] not in values:
            return token[0]
        value = "" if values[token[1]] is ABSENT else values[token[1]]
        if is_quoted:
            # Inside a string, AWS writes an object or an array without its quotes.
            return to_json(value if isinstance(value, str) else to_json(value).replace('"', ""))[1:-1]
        return value if isinstance(value, str) and not is_json else to_json(value)

    return TOKEN.sub(substitute, template)
