"""The project's client and worker, made from the setting `HOLDFAST`."""

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured

from .._client.client import Client
from .._worker.worker import Worker

_KEYS = ("CLIENT", "IMPORTS", "QUEUES", "WORKER")


def _from_settings() -> tuple[Client, Worker]:
    options = getattr(settings, "HOLDFAST", {})
    if not isinstance(options, dict) or options.keys() - set(_KEYS):
        raise ImproperlyConfigured(f"HOLDFAST must be a dict with no other keys than {', '.join(_KEYS)}")
    try:
        client = Client(**options.get("CLIENT", {}))
        return client, Worker(client, options.get("QUEUES", _default_queues()), **{"create_queues": True, **options.get("WORKER", {})})
    except (TypeError, ValueError) as error:
        raise ImproperlyConfigured(f"HOLDFAST: {error}") from error


def _default_queues() -> list[str]:
    backends = [each for each in getattr(settings, "TASKS", {}).values() if each.get("BACKEND", "").startswith("holdfast.")]
    return list(dict.fromkeys(queue for each in backends for queue in each.get("QUEUES", ["default"]))) or ["default"]


client, worker = _from_settings()
