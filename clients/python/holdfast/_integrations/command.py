"""The command `holdfast-worker`, which imports a worker and runs it."""

import argparse
import importlib
import logging
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from types import ModuleType

from .._client.drivers import is_django_loaded
from .._client.errors import HoldfastError
from .._worker.handlers import django as _django
from .._worker.worker import QUEUES_MAX, Worker
from . import project

log = logging.getLogger("holdfast")

_PROJECT_WORKER = "holdfast.django:worker"
_NAME_SETTINGS = "try: run this beside manage.py, or pass --settings mysite.settings"


def main() -> None:
    parser = _parser()
    arguments = parser.parse_args()
    worker = _load(parser, arguments.worker, arguments.settings)
    worker._options.update({name: value for name in ("concurrency", "processes", "health") if (value := getattr(arguments, name))})

    # Configure logging after the import, so that the application's own logging setup wins.
    logging.basicConfig(level=arguments.log_level.upper(), format="%(asctime)s %(levelname)s %(name)s: %(message)s")
    if arguments.queues:
        _serve_only(worker, arguments.queues)

    kinds = ", ".join(dict.fromkeys(str(handler.kind) for handler in worker._handlers))
    log.info("working on %s with concurrency %d; kinds: %s", ", ".join(worker._queues), worker._options["concurrency"], kinds)

    try:
        worker.run()
    except (HoldfastError, OSError, ValueError) as error:
        sys.exit(f"holdfast-worker: {error}")


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="holdfast-worker", description="Runs a Holdfast worker until SIGTERM or Ctrl-C.")
    parser.add_argument("worker", metavar="MODULE[:NAME]", nargs="?", default=_PROJECT_WORKER,
                        help="where the Worker is, such as shop.tasks:worker (default name: worker); a Django project needs none")
    parser.add_argument("--queues", type=_queues, metavar="A,B", help="serve these queues instead of the worker's")
    parser.add_argument("--concurrency", type=_count, metavar="N", help="jobs that run at once (default: as the worker says)")
    parser.add_argument("--processes", type=_count, metavar="N", help="child processes for handlers with process=True")
    parser.add_argument("--health", metavar="HOST:PORT", help="answer GET /live and /ready at this address")
    parser.add_argument("--settings", metavar="MODULE", help="Django's settings (default: DJANGO_SETTINGS_MODULE, or as in manage.py)")
    parser.add_argument("--log-level", choices=["debug", "info", "warning", "error"], default="info")
    return parser


def _load(parser: argparse.ArgumentParser, target: str, settings: str | None) -> Worker:
    module_name, _, name = target.partition(":")
    name = name or "worker"
    if not all(part.isidentifier() for part in module_name.split(".")) or module_name.endswith(".py"):
        parser.error(f"{module_name} is not the name of a module (try: shop.tasks:worker for shop/tasks.py)")

    sys.path.insert(0, os.getcwd())
    if module_name == "holdfast.django" and not (settings := settings or project.settings_module()):
        parser.error(f"name a worker, such as shop.tasks:worker; or, for a Django project, its settings ({_NAME_SETTINGS})")
    if settings:
        with _finding(parser, settings), _finding(parser, "django", "pip install django"):
            _django.set_up(settings)

    with _finding(parser, module_name):
        module = importlib.import_module(module_name) if settings else _import_before_django(parser, module_name)
    worker = getattr(module, name, None)
    if not isinstance(worker, Worker):
        parser.error(f"{module_name} has no Worker named {name}")

    worker._module = module_name
    _complete_django(worker)

    if not worker._handlers:
        place = "define tasks in an installed app's tasks.py" if is_django_loaded() else None
        parser.error(f"{target} has no handlers (try: {place or f'import the modules that define them in {module_name}'})")
    return worker


def _import_before_django(parser: argparse.ArgumentParser, module_name: str) -> ModuleType:
    """Imports the module before Django is set up, because the module may choose the settings and set Django up itself."""
    _django.early_modules.append(module_name)
    try:
        return importlib.import_module(module_name)
    except Exception as error:
        if not project.needs_set_up(error):
            raise
        if not (settings := project.settings_module()):
            parser.error(f"{module_name} needs Django's settings ({_NAME_SETTINGS}): {error}")
        project.restart_with(settings)


def _complete_django(worker: Worker) -> None:
    """Sets Django up if necessary, and imports the tasks of the installed apps."""
    if not is_django_loaded() and (settings := project.settings_module()):
        is_optional = worker._handlers and _django.SETTINGS_VARIABLE not in os.environ
        try:
            _django.set_up(settings)
        except Exception as error:
            if not is_optional:
                raise
            # A worker that only happens to be next to a manage.py may lack the dependencies of that project's settings.
            del os.environ[_django.SETTINGS_VARIABLE]
            log.warning("working without Django, because %s cannot be loaded: %r", settings, error)

    if is_django_loaded():
        project.import_tasks()
        log.disabled = False  # By default, Django's LOGGING setting disables existing loggers.


@contextmanager
def _finding(parser: argparse.ArgumentParser, module_name: str, remedy: str = "run this in the project's folder") -> Iterator[None]:
    try:
        yield
    except ModuleNotFoundError as error:
        if not f"{module_name}.".startswith(f"{error.name}."):  # The module exists, but one of its imports is missing. Keep the traceback.
            raise
        parser.error(f"cannot find the module {module_name} (try: {remedy})")


def _serve_only(worker: Worker, queues: list[str]) -> None:
    if others := [queue for queue in queues if queue not in worker._queues]:
        log.warning("serving %s, though the worker's own queues are %s", ", ".join(others), ", ".join(worker._queues))
    if weights := dict(zip(worker._queues, worker._options["weights"] or (), strict=False)):
        worker._options["weights"] = [weights.get(queue, 1) for queue in queues]
    worker._queues = queues


def _queues(text: str) -> list[str]:
    queues = [queue.strip() for queue in text.split(",")]
    if not all(queues) or len(set(queues)) < len(queues) or len(queues) > QUEUES_MAX:
        raise argparse.ArgumentTypeError(f"must be 1 to {QUEUES_MAX} different queues, such as urgent,bulk")
    return queues


def _count(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError("must be a whole number from 1")
    return int(text)
