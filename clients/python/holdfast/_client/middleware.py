"""Middleware support. A middleware is a context manager around a submission or an attempt, for both blocking and async code."""

import inspect
from collections.abc import Callable, Iterable
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from typing import Any


def as_context_manager[T](middleware: Callable[[T], Any]) -> Callable[[T], Any]:
    if inspect.isgeneratorfunction(middleware):
        return contextmanager(middleware)
    if inspect.isasyncgenfunction(middleware):
        return asynccontextmanager(middleware)
    if inspect.iscoroutinefunction(middleware) or not callable(middleware):
        raise TypeError("middleware is a function that yields once, or returns a context manager")
    return middleware


async def enter[T](stack: AsyncExitStack, middleware: Iterable[Callable[[T], Any]], subject: T) -> None:
    for layer in middleware:
        manager = layer(subject)
        if hasattr(manager, "__enter__"):
            stack.enter_context(manager)
        else:
            await stack.enter_async_context(manager)
