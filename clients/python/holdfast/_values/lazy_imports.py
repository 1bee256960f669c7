"""Completes the lazy imports (PEP 810) that may provide a recorded class, so that a new process finds what eager imports would have loaded.

A record only selects among the imports that the program has declared. A module that no import statement names is never loaded.
"""

import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from importlib import import_module
from importlib.util import find_spec
from types import LazyImportType, ModuleType
from typing import Any

_LIBRARY = __name__.partition(".")[0]
_INSTALLATION_FOLDERS = ("site-packages", "dist-packages")

# Top-level packages that define a handler. They belong to the application even if they are installed like a library.
_handler_packages: set[str] = set()


def register_handler(handler: Callable[..., Any]) -> None:
    """Counts the package of `handler` as a part of the application."""
    function = handler.func if isinstance(handler, partial) else handler
    _handler_packages.add(_package_of(getattr(function, "__module__", None) or ""))


def lookup(module: str, qualname: str) -> object:
    """Returns the object that a module has under `qualname`, or None if no import of the program provides that object."""
    imports = _imports_for(module)
    while _is_missing(module, qualname) and (complete := next(imports, None)):
        _attempt(complete)

    found: object = sys.modules.get(module)
    for name in qualname.split("."):
        # Avoid `getattr`, because a module's `__getattr__` may import whatever the record names.
        found = getattr(found, "__dict__", {}).get(name)
        if isinstance(found, LazyImportType):
            found = _attempt(found.resolve)
    return found


def complete(package: str) -> None:
    """Imports the package if the program has declared a lazy import of it, or of anything in it."""
    if any(_package_of(name) == package for name in tuple(sys.lazy_modules)):
        _attempt(partial(import_module, package))


def _is_missing(module: str, qualname: str) -> bool:
    """Returns whether the module is not loaded, or is still being executed by another thread and has not defined the name yet."""
    if (loaded := sys.modules.get(module)) is None:
        return True

    namespace = getattr(loaded, "__dict__", {})
    return getattr(namespace.get("__spec__"), "_initializing", False) and qualname.partition(".")[0] not in namespace


def _attempt(complete: Callable[[], object]) -> object:
    """Returns the result of an import, or None if the import fails. Python raises the error again where the application uses the name."""
    with suppress(Exception, SystemExit):
        return complete()
    return None


def _imports_for(module: str) -> Iterator[Callable[[], object]]:
    """Yields each pending import that may load `module`, the most likely first."""
    package = _package_of(module)
    if package not in sys.modules and not _attempt(partial(find_spec, package)):
        return

    # Search again after each import, because the imported module may declare further lazy imports.
    attempted: set[object] = set()
    while pending := next((each for each in _pending_imports(module) if each not in attempted), None):
        attempted.add(pending)
        yield partial(_import, pending) if isinstance(pending, str) else pending.resolve


def _import(name: str) -> object:
    """Imports an entry of `sys.lazy_modules`, which names a module or an attribute of a module."""
    parent, _, child = name.rpartition(".")
    if parent and child in vars(package := _import(parent)):
        # After `lazy from .charge import charge`, `import_module` would replace the package's function with the submodule.
        getattr(package, child)
        return sys.modules.get(name)
    return import_module(name)


def _pending_imports(module: str) -> Iterator[str | LazyImportType]:
    declared = sorted(sys.lazy_modules.copy())

    # The module itself, and then its packages, which may import the module.
    name = module
    while name:
        if any(f"{each}.".startswith(f"{name}.") for each in declared):
            yield name
        name = name.rpartition(".")[0]

    yield from (name for name in declared if _package_of(name) == _package_of(module))

    # A module of any other package may import the class too. Leave out the lazy imports of libraries, which include optional backends.
    application = _application_namespaces()
    yield from (value for namespace in application.values() for value in namespace.values() if type(value) is LazyImportType)
    yield from (name for name in declared if _package_of(name) in application)


def _application_namespaces() -> dict[str, dict[str, Any]]:
    """Returns a copy of the globals of each loaded module of the application, by the module's name."""
    namespaces = {}
    for name, module in sys.modules.copy().items():
        if issubclass(type(module), ModuleType):
            namespace = object.__getattribute__(module, "__dict__")  # `vars` would execute a module of `importlib.util.LazyLoader`.
            if is_application(name, namespace):
                namespaces[name] = namespace.copy()
    return namespaces


def is_application(module: str, namespace: dict[str, Any]) -> bool:
    """Returns whether the module with these globals belongs to the application, and not to a library."""
    package = _package_of(module)
    if package == _LIBRARY or package in sys.stdlib_module_names:
        return False

    location = str(namespace.get("__file__") or namespace.get("__path__"))
    return package in _handler_packages or not any(folder in location for folder in _INSTALLATION_FOLDERS)


def _package_of(module: str) -> str:
    return module.partition(".")[0]
