"""The suspension of a workflow, which is tentative until its handler has ended.

The losing branch of a race may be waiting while the main branch is in I/O that `activity` cannot detect. Suspending then would block the
job on the losing branch. So the waits are committed to the server only if their `Suspended` is what ended the handler.
"""

import time
from typing import Any

from ..._values.endings import Suspended
from ..._values.failures import leaves_of
from ..delivery import Actor

# Time after `Suspended` within which a call is treated as a reaction to the exception, if other code was still busy.
_PROMPT_SECONDS = 0.25


class Suspension:
    def __init__(self, waits: list[dict[str, Any]], seen: int, busy: set[Actor] | None = None, waited_seconds: float = 0):
        """Starts a suspension. `busy` holds the actors that were not at rest. If `busy` is None, the suspension is final."""
        self.waits = waits
        self.seen = seen
        self._busy = busy
        self._waited_seconds = waited_seconds
        self._began = time.monotonic()
        self.has_seen_cancel = False  # Whether the job is cancelling, and waits only for shielded steps.
        self.is_unaffected = False  # Whether the handler is at rest again without having ended, and so waits for something else.
        self.patience: float | None = None  # If set, the handler must rerun, and idle this many seconds before the next suspension.

    @property
    def needs_watching(self) -> bool:
        return self._busy == set() and not self.is_unaffected

    def note_call(self, actor: Actor | None) -> None:
        seconds = time.monotonic() - self._began
        is_late = self.is_unaffected or (self._busy and (actor in self._busy or seconds > _PROMPT_SECONDS))
        if is_late and self.patience is None:
            self.patience = 2 * (self._waited_seconds + seconds) + 1

    def note_end(self, actor: Actor | None, error: BaseException | None) -> None:
        if error is None or not any(isinstance(each, Suspended) for each in leaves_of(error)):
            self.note_call(actor)
