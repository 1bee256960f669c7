"""Sends the events that match a rule to its targets: queues and topics on the server, and the others through moto."""

from __future__ import annotations

import copy
import logging
from datetime import UTC, datetime
from typing import Any

from moto.core.utils import utcnow
from moto.events.models import Rule

from .deliveries import delivery, send, to_json
from .patching import original, replace
from .server import CallError
from .target_input import target_input

log = logging.getLogger(__name__)
moto_put_targets = original(Rule, "put_targets")
moto_send_to_targets = original(Rule, "send_to_targets")


def install() -> None:
    replace(Rule, "put_targets", put_targets)
    replace(Rule, "send_to_targets", send_to_targets)


def put_targets(self: Any, targets: list[dict[str, Any]]) -> None:
    moto_put_targets(self, targets)
    if self.scheduled_expression:
        for target in targets:
            log.warning("a schedule never fires: source=%s target=%s", self.arn, target["Arn"])


def send_to_targets(self: Any, original_event: dict[str, Any], transform_input: bool = True) -> None:
    # moto would give every event to a disabled rule, and to one that has only a schedule.
    if self.state == "DISABLED" or not self.event_pattern.get_pattern() or not self.event_pattern.matches_event(original_event):
        return
    for target in list(self.targets):
        with delivery(self.arn, target["Arn"]):
            if target["Arn"].split(":")[2] in ("sqs", "sns"):
                send_to_server(self, target, as_delivered(original_event))
            else:
                send_through_moto(self, target, original_event, transform_input)


def send_to_server(rule: Any, target: dict[str, Any], event: dict[str, Any]) -> None:
    body = target_input(target, event, rule.name, rule.arn)
    try:
        send(target["Arn"], body, group_id=target.get("SqsParameters", {}).get("MessageGroupId"))
    except CallError:
        if dead_letter_queue := target.get("DeadLetterConfig", {}).get("Arn"):
            with delivery(rule.arn, dead_letter_queue):
                send(dead_letter_queue, to_json(event))
        raise


def send_through_moto(rule: Any, target: dict[str, Any], event: dict[str, Any], transform_input: bool) -> None:
    # With a rule of its own, a target that fails does not keep the event from the next one.
    alone = copy.copy(rule)
    alone.targets = [target]
    # moto's default transformer drops `account` and takes text such as `<id>` for a placeholder.
    transforms = transform_input and "InputTransformer" in target
    try:
        moto_send_to_targets(alone, {"ingestion-time": utcnow(), **event} if transforms else without_ingestion_time(event), transforms)
    except NotImplementedError:
        raise NotImplementedError("moto does not deliver to this kind of target") from None


def as_delivered(event: dict[str, Any]) -> dict[str, Any]:
    time = event["time"]
    if isinstance(time, (int, float)):
        time = datetime.fromtimestamp(time, UTC)
    return {**without_ingestion_time(event), "time": f"{time:%Y-%m-%dT%H:%M:%SZ}" if isinstance(time, datetime) else time}


def without_ingestion_time(event: dict[str, Any]) -> dict[str, Any]:
    """Drops the field that moto adds to an event for its transformer."""
    return {name: value for name, value in event.items() if name != "ingestion-time"}
