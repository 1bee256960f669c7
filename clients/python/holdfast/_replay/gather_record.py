"""The format of the step that records a gather's outcome, which all client libraries share."""

import hashlib
import json
from typing import Any

from .._client.submission import NewJob
from .._values import legacy

DIGEST_DIGITS = 8
FAILED_STATES = ("quarantined", "cancelled", "discarded")

# The state and error code of each failed child, by index. Either is None if the record had no space for it.
Failures = dict[int, tuple[Any, Any]]


def digest_of(child: NewJob) -> str:
    version = child.options.get("payload_version")
    identity = _canonical([child.kind, 1 if version is None else version, child.payload])
    text = json.dumps(identity, sort_keys=True, separators=(",", ":"), ensure_ascii=False, default=str)
    return hashlib.sha256(text.encode(errors="backslashreplace")).hexdigest()[:DIGEST_DIGITS]


def pack(failures: Failures) -> dict[str, Any]:
    groups: dict[tuple[Any, Any], list[int]] = {}
    for place, failure in failures.items():
        groups.setdefault(failure, []).append(place)
    return {"failed": [{"state": state, "code": code, "places": places} for (state, code), places in groups.items()]}


def unpack(record: Any) -> Failures:
    """Decodes the failures in a record. Raises `TypeError`, `ValueError` or `LookupError` if the record is not from a gather."""
    if (failures := legacy.failed_children(record, FAILED_STATES)) is not None:
        return failures
    return {place: (group["state"], group.get("code")) for group in record["failed"] for place in group["places"]}


def _canonical(data: Any) -> Any:
    if isinstance(data, dict):
        return {key: _canonical(item) for key, item in data.items()}
    if isinstance(data, list):
        return [_canonical(item) for item in data]
    return int(data) if isinstance(data, float) and data.is_integer() else data
