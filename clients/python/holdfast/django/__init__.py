"""Holdfast in a Django project: `worker` is configured by the setting `HOLDFAST`, and `holdfast-worker` runs it.

Adding this package to INSTALLED_APPS creates the outbox table. The module `backend` is the backend for `django.tasks`.
"""

from .._worker.worker import Worker

__all__ = ["worker"]

worker: Worker


def __getattr__(name: str) -> Worker:
    # Create the worker on first use, because importing an app must not require the settings.
    if name != "worker":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from ._worker import worker

    return worker
