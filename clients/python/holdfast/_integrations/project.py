"""Finds and loads the Django project, if there is one, in which `holdfast-worker` was started."""

import importlib
import importlib.util
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import NoReturn

from .._client.drivers import is_django_loaded
from .._worker.handlers import django as _django
from .._worker.handlers.handler import check_hook

_IN_MANAGE_PY = re.compile(rf"""^[^#\n]*["']{_django.SETTINGS_VARIABLE}["']\s*(?:,|\]\s*=)\s*["']([\w.]+)["']\s*(?:[,)#]|$)""", re.M)


def settings_module() -> str | None:
    """Returns the settings module from the environment, or else from `manage.py` if that file names exactly one module."""
    if not importlib.util.find_spec("django"):
        return None
    if named := os.environ.get(_django.SETTINGS_VARIABLE):
        return named

    try:
        found: set[str] = set(_IN_MANAGE_PY.findall(Path("manage.py").read_text(errors="replace")))
    except OSError:
        return None
    return found.pop() if len(found) == 1 else None


def needs_set_up(error: Exception) -> bool:
    """Returns whether an import failed because `django.setup()` has not run yet."""
    errors = sys.modules.get("django.core.exceptions")
    return bool(errors and isinstance(error, (errors.AppRegistryNotReady, errors.ImproperlyConfigured)) and not is_django_loaded())


def restart_with(settings: str) -> NoReturn:
    """Restarts the command with `--settings`. Retrying only the import would leave tasks registered with the first import's worker."""
    original = getattr(sys, "orig_argv", None) or ["", "-m", "holdfast._command", *sys.argv[1:]]
    at = len(original) - len(sys.argv[1:])
    command = [sys.executable, *original[1:at], "--settings", settings, *original[at:]]
    sys.stdout.flush()
    if sys.platform == "win32":  # On Windows, `execv` returns control to the shell immediately.
        sys.exit(subprocess.call(command))
    os.execv(sys.executable, command)


def import_tasks() -> None:
    """Imports the module `tasks` of each installed app, the modules in `HOLDFAST["IMPORTS"]`, and the worker's default hook."""
    from django.conf import settings
    from django.utils.module_loading import autodiscover_modules, import_string

    autodiscover_modules("tasks")
    options = getattr(settings, "HOLDFAST", None)
    if not isinstance(options, dict):
        return

    for module in options.get("IMPORTS", ()):
        importlib.import_module(module)
    if isinstance(path := options.get("WORKER", {}).get("on_failure"), str):
        check_hook(import_string(path))
