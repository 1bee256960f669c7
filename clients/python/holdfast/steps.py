"""The durable steps of a job. Each delivery runs the handler from the start, and reuses recorded parts instead of redoing them."""

from ._replay.steps import WAIT_SECONDS_MAX, Steps

__all__ = ["Steps", "WAIT_SECONDS_MAX"]
