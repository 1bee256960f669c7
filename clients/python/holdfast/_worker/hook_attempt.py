"""The failure delivery of a job: an attempt that runs the hook `on_failure` instead of the handler, before the job is quarantined."""

import logging
from collections.abc import Callable
from typing import Any

from .._client.errors import LastFailure
from .._replay.job import Job, is_async
from .attempt import Attempt
from .handlers.handler import Handler, Invoker
from .handlers.outcome import Outcome
from .shared import Shared

log = logging.getLogger("holdfast")

# The fields of a claim that concern only the handler. In particular, a cancel must not keep the hook from running.
_HANDLER_FIELDS = ("cancelling", "undos", "parts", "woken_by", "returns")
# Snooze of a failure delivery whose hook could not be started.
RETRY_SECONDS = 5


class HookAttempt(Attempt):
    def __init__(self, engine: Shared, claim: dict[str, Any]):
        self._error = LastFailure(claim)
        super().__init__(engine, {**{name: value for name, value in claim.items() if name not in _HANDLER_FIELDS}, "cancel": False})
        self._invoker = Invoker(engine.client, middleware=())

    def halt(self, reason: str) -> None:
        if reason not in ("cancelled", "cancelling"):
            super().halt(reason)

    def _prepare(self) -> Handler | None:
        """Returns a handler that calls the hook, or None if the hook is another worker's to run."""
        job = self.job
        own = self._engine.handler_of(job)
        if not own and self._error.reason != "unsupported":
            return None
        if own and own.max_attempts and not job._claim.get("own_max_attempts"):
            job.max_attempts = own.max_attempts

        hook = (own and own.on_failure) or self._engine.settings.on_failure or _no_hook
        return Handler(job.kind, lambda job: hook(job, self._error), is_async(hook), (job.payload_version,), _lenient(own),
                       backoff=own.backoff if own else None)

    async def _wait_for_turn(self, handler: Handler) -> Outcome | None:
        await self._take_slots()
        return None

    def _record(self, has_failed: bool) -> None:
        """Does nothing, because a hook's outcome says nothing about the health of the kind."""

    async def _report(self, outcome: Outcome, may_replace: bool = True) -> None:
        if outcome.step == "fail" and self.has_begun:
            fields = {name: value for name, value in outcome.fields.items() if name != "retry_after_seconds"}
            outcome = Outcome("fail", {**fields, "class": "permanent"})
        elif outcome.is_transient_failure:  # Reporting the failure would quarantine the job without a run of its hook.
            outcome = Outcome("snooze", {"seconds": RETRY_SECONDS})
        await super()._report(outcome, may_replace)

    def _log_failure(self, code: str, failure_class: str) -> None:
        log.warning("job %s: its on_failure %s: %s", self.job._label, "failed" if self.has_begun else "cannot run here", code)


def _no_hook(job: Job, error: LastFailure) -> None:
    """Lets the job be quarantined. The server sends the delivery if another version of the kind has a hook."""


def _lenient(handler: Handler | None) -> Callable[[Any], Any]:
    """Returns the handler's `decode`, except that a payload which it rejects stays as it is."""

    def decode(payload: Any) -> Any:
        try:
            return handler.decode(payload) if handler and handler.decode else payload
        except Exception:
            return payload

    return decode
