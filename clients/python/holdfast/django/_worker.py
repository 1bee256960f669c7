"""The project's client and worker, made from the setting `HOLDFAST`."""

from functools import partial

from asgiref.sync import async_to_sync
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.utils.module_loading import import_string

from .._client.client import Client
from .._client.errors import LastFailure
from .._replay.job import Job, is_async
from .._worker.worker import Worker

_KEYS = ("CLIENT", "IMPORTS", "QUEUES", "WORKER")


def _from_settings() -> tuple[Client, Worker]:
    options = getattr(settings, "HOLDFAST", {})
    if not isinstance(options, dict) or options.keys() - set(_KEYS):
        raise ImproperlyConfigured(f"HOLDFAST must be a dict with no other keys than {', '.join(_KEYS)}")
    try:
        client = Client(**options.get("CLIENT", {}))
        of_worker = {"create_queues": True, **options.get("WORKER", {})}
        if isinstance(path := of_worker.get("on_failure"), str):
            of_worker["on_failure"] = partial(_call_hook, path)
        return client, Worker(client, options.get("QUEUES", _default_queues()), **of_worker)
    except (TypeError, ValueError) as error:
        raise ImproperlyConfigured(f"HOLDFAST: {error}") from error


def _call_hook(path: str, job: Job, error: LastFailure) -> object:
    """Calls the hook with a dotted path. It is imported late, because its module may itself import the worker."""
    hook = import_string(path)
    return (async_to_sync(hook) if is_async(hook) else hook)(job, error)


def _default_queues() -> list[str]:
    backends = [each for each in getattr(settings, "TASKS", {}).values() if each.get("BACKEND", "").startswith("holdfast.")]
    return list(dict.fromkeys(queue for each in backends for queue in each.get("QUEUES", ["default"]))) or ["default"]


client, worker = _from_settings()
