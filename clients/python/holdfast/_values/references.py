"""References to jobs. A workflow records a job's handle as such a reference."""

from collections.abc import Callable
from typing import Any


class JobReference(dict[str, Any]):
    """A job as a dict that has at least `queue` and `id`. The base class of the handles."""

    _is_async = False

    def _to_record(self) -> dict[str, Any]:
        return {"queue": self["queue"], "id": self["id"], **({"async": True} if self._is_async else {})}


# A function that makes a handle from a recorded reference.
HandleMaker = Callable[[dict[str, Any]], JobReference]


def without_client(record: dict[str, Any]) -> JobReference:
    reference = JobReference(queue=record["queue"], id=record["id"])
    reference._is_async = bool(record.get("async"))
    return reference
