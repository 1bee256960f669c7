"""The format of the step that records a gather's outcome.

All client libraries share the format, and also read the three formats of version 0.2.0.
"""

from __future__ import annotations

import hashlib
import json
import string
from typing import Any

from .._client.submission import NewJob

DIGEST_DIGITS = 8
FAILED_STATES = ("quarantined", "cancelled", "discarded")
_SYMBOLS = string.digits + string.ascii_letters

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
    if "failed_bits" in record:
        return {place: (None, None) for place, bit in enumerate(f"{int(record['failed_bits'], 16):b}"[::-1]) if bit == "1"}
    if "codes" in record:  # The Rust library's 0.2.0 format, which stores the state in place of a missing code.
        return _by_symbols(record["places"], [(code, None) if code in FAILED_STATES else (None, code) for code in record["codes"]])
    if "errors" in record:  # The Node library's 0.2.0 format, which does the same.
        return _by_symbols(record["failed"], [(state, None if code == state else code) for state, code in record["errors"]])
    return {place: (group["state"], group.get("code")) for group in record["failed"] for place in group["places"]}


def _by_symbols(symbols: str, errors: list[tuple[Any, Any]]) -> Failures:
    return {place: errors[_SYMBOLS.index(symbol)] for place, symbol in enumerate(symbols) if symbol != "."}


def _canonical(data: Any) -> Any:
    if isinstance(data, dict):
        return {key: _canonical(item) for key, item in data.items()}
    if isinstance(data, list):
        return [_canonical(item) for item in data]
    return int(data) if isinstance(data, float) and data.is_integer() else data
