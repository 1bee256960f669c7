"""The rules in which `worker.workflow` differs from `worker.task` and `worker.on`. All three use the same replay engine."""

from typing import NamedTuple


class Rules(NamedTuple):
    records_failures: bool  # If false, errors of a step or of the library reach the handler unchanged.
    waits_as_set: bool  # If false, the job has one wait at a time.
    checks_divergence: bool
    keeps_types: bool  # Whether results are recorded with their types, and rejected if that is impossible.
    works_by_step: bool  # Whether the timeout restarts with each step, and a stopping worker hands the job over between steps.
    # Whether children and follow-ups get idempotency keys, children return their outputs, and a follow-up with the job's own id
    # continues the job.
    passes_on_identity: bool
    checks_each_transaction: bool  # If false, an open SQLAlchemy transaction is rejected only around a wait.
    # Whether a step has its own attempts, timeout and checkpoint, and the handler's client calls are recorded as steps.
    keeps_step_states: bool
    is_strict: bool = False  # The option `strict`.
    cleans_up: bool = False  # The option `cleanup`.


TASK = Rules(False, False, False, False, False, False, False, False)
WORKFLOW = Rules(True, True, True, True, True, True, True, True)
