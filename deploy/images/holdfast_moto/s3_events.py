"""S3's event notifications, with the records that AWS sends: one for each change of an object."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from datetime import UTC, datetime
from time import time_ns
from typing import Any
from urllib.parse import parse_qs, quote_plus
from uuid import uuid4

from moto.awslambda.utils import get_backend as lambda_backend
from moto.events.models import events_backends
from moto.s3 import notifications
from moto.s3.models import S3Backend

from .deliveries import delivery, send, to_json
from .patching import original, replace
from .server import without_none

SUBJECT = "Amazon S3 Notification"
# The `detail-type` of each event in EventBridge, and the further fields of its `detail`.
IN_EVENTBRIDGE: dict[str, tuple[str, dict[str, str]]] = {
    "ObjectCreated:Put": ("Object Created", {"reason": "PutObject"}),
    "ObjectCreated:Post": ("Object Created", {"reason": "POST Object"}),
    "ObjectCreated:Copy": ("Object Created", {"reason": "CopyObject"}),
    "ObjectCreated:CompleteMultipartUpload": ("Object Created", {"reason": "CompleteMultipartUpload"}),
    "ObjectRemoved:Delete": ("Object Deleted", {"reason": "DeleteObject", "deletion-type": "Permanently Deleted"}),
    "ObjectRemoved:DeleteMarkerCreated": ("Object Deleted", {"reason": "DeleteObject", "deletion-type": "Delete Marker Created"}),
    "ObjectRestore:Post": ("Object Restore Initiated", {}),
    "ObjectRestore:Completed": ("Object Restore Completed", {}),
    "ObjectTagging:Put": ("Object Tags Added", {}),
    "ObjectTagging:Delete": ("Object Tags Deleted", {}),
    "ObjectAcl:Put": ("Object ACL Updated", {}),
}

moto_delete_object = original(S3Backend, "delete_object")
# Starts from the clock, so that events after a restart still sort behind those in a stored queue.
sequence = itertools.count(time_ns())


@dataclass
class Change:
    """What happened to one object."""

    bucket: Any
    event: str
    key: str
    version_id: str | None
    size: int | None = None
    etag: str | None = None
    sequencer: str = field(default_factory=lambda: f"{next(sequence):018X}")
    request_id: str = field(default_factory=lambda: new_request_id())
    time: datetime = field(default_factory=lambda: datetime.now(UTC))


held: ContextVar[list[Change] | None] = ContextVar("held", default=None)


def install() -> None:
    replace(notifications, "send_event", send_event)
    replace(S3Backend, "delete_object", delete_object)


@contextmanager
def held_back(query: str) -> Iterator[None]:
    """Announces the changes of a request at its end. moto reports an upload before it has stored the object's metadata."""
    changes: list[Change] = []
    token = held.set(changes)
    try:
        yield
    finally:
        held.reset(token)
        # moto also reports its own steps: tagging as a part of each upload, and a put as a part of a multipart upload.
        parameters = parse_qs(query, keep_blank_values=True)
        for change in changes:
            is_tagging_step = change.event == "ObjectTagging:Put" and "tagging" not in parameters
            is_multipart_step = change.event == "ObjectCreated:Put" and "uploadId" in parameters
            if not is_tagging_step and not is_multipart_step:
                announce(change)


def send_event(account_id: str, event_name: Any, bucket: Any, key: Any) -> None:
    event = event_name.value.removeprefix("s3:")
    # `delete_object` reports removals, since moto leaves out most of those in a bucket with versions.
    if bucket.notification_configuration and not event.startswith("ObjectRemoved"):
        version_id = key.version_id if key.version_id != "null" else None
        report(Change(bucket, event, key.name, version_id, key.size, key.etag.strip('"')))


def delete_object(self: Any, bucket_name: str, key_name: str, version_id: str | None = None, bypass: bool = False) -> Any:
    bucket = self.get_bucket(bucket_name)
    exists = version_id is None or any(version.version_id == version_id for version in bucket.keys.getlist(key_name, []))
    is_deleted, headers = moto_delete_object(self, bucket_name, key_name, version_id, bypass)
    if is_deleted and exists and bucket.notification_configuration:
        event = "DeleteMarkerCreated" if bucket.is_versioned and version_id is None else "Delete"
        report(Change(bucket, f"ObjectRemoved:{event}", key_name, headers.get("version-id")))
    return is_deleted, headers


def report(change: Change) -> None:
    changes = held.get()
    if changes is None:
        announce(change)
    else:
        changes.append(change)


def announce(change: Change) -> None:
    bucket, configuration = change.bucket, change.bucket.notification_configuration
    if not configuration:
        return
    for target in [*configuration.queue, *configuration.topic, *configuration.cloud_function]:
        if target.matches(f"s3:{change.event}", change.key):
            with delivery(bucket.arn, target.arn):
                body = to_json({"Records": [record(change, target.id)]})
                if target in configuration.cloud_function:
                    invoke(bucket.account_id, target.arn, body)
                else:
                    send(target.arn, body, SUBJECT)
    if configuration.event_bridge is not None:
        bus = events_backends[bucket.account_id][bucket.region_name].event_buses["default"]
        with delivery(bucket.arn, bus.arn):
            event = bus_event(change)
            for rule in list(bus.rules.values()):
                rule.send_to_targets(event)


def invoke(account: str, function: str, body: str) -> None:
    """Leaves a function to moto, which needs Docker for it."""
    headers: dict[str, str] = {}
    result = lambda_backend(account, function.split(":")[3]).get_function(function).invoke(body, {}, headers)
    if "x-amz-function-error" in headers:
        raise RuntimeError(result)


def send_test_event(bucket: Any, target: str) -> None:
    time = timestamp(datetime.now(UTC))
    event = {"Service": "Amazon S3", "Event": "s3:TestEvent", "Time": time, "Bucket": bucket.name}
    with delivery(bucket.arn, target):
        send(target, to_json({**event, "RequestId": new_request_id(), "HostId": uuid4().hex}), SUBJECT)


def record(change: Change, configuration_id: str) -> dict[str, Any]:
    bucket, principal = change.bucket, {"principalId": change.bucket.account_id}
    key = quote_plus(change.key, safe="/")
    described = {"key": key, "size": change.size, "eTag": change.etag, "versionId": change.version_id, "sequencer": change.sequencer}
    return {
        "eventVersion": "2.1",
        "eventSource": "aws:s3",
        "awsRegion": bucket.region_name,
        "eventTime": timestamp(change.time),
        "eventName": change.event,
        "userIdentity": principal,
        "requestParameters": {"sourceIPAddress": "127.0.0.1"},
        "responseElements": {"x-amz-request-id": change.request_id, "x-amz-id-2": uuid4().hex},
        "s3": {
            "s3SchemaVersion": "1.0",
            "configurationId": configuration_id,
            "bucket": {"name": bucket.name, "ownerIdentity": principal, "arn": bucket.arn},
            "object": without_none(described),
        },
    }


def bus_event(change: Change) -> dict[str, Any]:
    bucket, (detail_type, fields) = change.bucket, IN_EVENTBRIDGE[change.event]
    described = {"key": change.key, "size": change.size, "etag": change.etag, "version-id": change.version_id}
    return {
        "version": "0",
        "id": str(uuid4()),
        "detail-type": detail_type,
        "source": "aws.s3",
        "account": bucket.account_id,
        "time": change.time,
        "region": bucket.region_name,
        "resources": [bucket.arn],
        "detail": {
            "version": "0",
            "bucket": {"name": bucket.name},
            "object": without_none({**described, "sequencer": change.sequencer}),
            "request-id": change.request_id,
            "requester": bucket.account_id,
            "source-ip-address": "127.0.0.1",
            **fields,
        },
    }


def new_request_id() -> str:
    return uuid4().hex[:16].upper()


def timestamp(time: datetime) -> str:
    return time.isoformat(timespec="milliseconds").replace("+00:00", "Z")
