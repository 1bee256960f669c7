"""The filters of job lists and bulk actions."""

from collections.abc import Mapping
from typing import Any, Literal, TypedDict

from .._values.options import Name, count, require_known, text

State = Literal["queued", "running", "waiting", "quarantined", "succeeded", "cancelled", "discarded"]


class _Traits(TypedDict, total=False):
    kind: str
    code: str
    group: Name
    payload_version: int


class JobFilters(_Traits, total=False):
    """The filters of a bulk action. A job must match all of them. `code` is that of the last error, and `prefix` is the start of the id."""

    state: State
    prefix: str


class ReplayOptions(_Traits, total=False):
    """The filters of a queue's replay, and its pace.

    `rate` is in jobs per second. The first `canary` jobs must end before the others start. `max` limits the number of jobs.
    """

    rate: int
    canary: int
    max: int
    accept_path: bool


class Counts(TypedDict):
    """The number of a queue's jobs in each state. Queued jobs are either `scheduled` for later or `due`."""

    scheduled: int
    due: int
    running: int
    waiting: int
    quarantined: int
    succeeded: int
    cancelled: int
    discarded: int


def list_query(**filters: Any) -> dict[str, Any]:
    """Returns the query of a list, in which None means no filter."""
    return _converted({name: value for name, value in filters.items() if value is not None})


def bulk_body(filters: Mapping[str, Any], is_for_all: bool) -> dict[str, Any]:
    require_known(filters, JobFilters, "a bulk action")
    if not filters and is_for_all is not True:
        raise ValueError('a bulk action needs a filter, such as group="acme", or all=True')
    return _converted(filters) or {"all": True}


def replay_body(options: Mapping[str, Any]) -> dict[str, Any]:
    require_known(options, ReplayOptions, "a replay")
    return {**options, **_converted({name: value for name, value in options.items() if name in _Traits.__optional_keys__})}


def _converted(filters: Mapping[str, Any]) -> dict[str, Any]:
    for name, value in filters.items():
        if value is None or value == "":  # A variable that is not set must not widen an action to other jobs.
            raise ValueError(f"the filter {name} must have a value, got {value!r}")
    return {name: (count if name == "payload_version" else text)(value, name) for name, value in filters.items()}
