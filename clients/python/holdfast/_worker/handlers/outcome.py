"""The report that ends an attempt, built from the handler's return value or exception."""

from typing import Any, NamedTuple

from ..._client.job_rules import is_part_name
from ..._values.delays import read_delay
from ..._values.endings import Permanent, RetryAfter, Snooze, Unsupported
from ..._values.failures import blame_of
from ..._values.output import word
from ..._values.stack import details_of, message_of


class Outcome(NamedTuple):
    step: str
    fields: dict[str, Any]

    @property
    def is_transient_failure(self) -> bool:
        return self.fields.get("class") == "transient"


def failure(failure_class: str, code: object, message: object = "", **fields: Any) -> Outcome:
    details = details_of(message) if isinstance(message, BaseException) else {}
    return Outcome("fail", {"class": failure_class, "code": word(code), "message": message_of(message), **fields, **details})


def of_error(error: BaseException) -> Outcome:
    cause = blame_of(error)
    if not cause:
        return _of_class(error)

    # A recorded failure is permanent, because another attempt would raise the same failure again.
    outcome = failure("permanent", cause.code, error) if cause.code else _of_class(error)
    if outcome.step != "fail":
        return outcome

    fields = {**outcome.fields, **(cause.details or {})}
    if not cause.keeps_message:
        fields["message"] = message_of(f"step {cause.step}: {fields['message']}")
    if is_part_name(cause.step):
        fields["failed_step"] = cause.step
    return Outcome("fail", fields)


def _of_class(error: BaseException) -> Outcome:
    if isinstance(error, Permanent):
        return failure("permanent", getattr(error, "code", type(error).__name__), error)
    if isinstance(error, Unsupported):
        return failure("unsupported", "unsupported", error)
    if not isinstance(error, (RetryAfter, Snooze)):
        return failure("transient", type(error).__name__, error)

    seconds = read_delay(error.seconds)  # A subclass may have set the attribute itself.
    if isinstance(error, Snooze):  # The attempt replaces a missing delay, because it knows the backoff.
        return Outcome("snooze", {"seconds": seconds, **({"group": True} if error.group else {})})
    return failure("transient", "retry_after", error, **({} if seconds is None else {"retry_after_seconds": seconds}))
