"""Runs each scenario once for each subject, with a server of its own."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from deployment import Deployment
from holdfast.testing import Server
from subject import SUBJECTS


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--subject", action="append", choices=SUBJECTS, help="the worker to test (default: all)")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Function]) -> None:
    chosen = config.getoption("subject") or SUBJECTS
    reporter = config.pluginmanager.get_plugin("terminalreporter")
    kept = []
    for item in items:
        reasons = {name: reason for mark in item.iter_markers("not_for") for name, reason in mark.kwargs.items()}
        if not all(name in SUBJECTS and reason for name, reason in reasons.items()):
            raise pytest.UsageError(f"{item.name}: not_for takes subjects, each with a reason")
        subject = item.callspec.params["deployment"]
        if subject not in chosen:
            continue
        if subject in reasons:
            reporter.write_line(f"{item.name} does not apply: {reasons[subject]}")
        else:
            kept.append(item)
    items[:] = kept


@pytest.fixture(params=SUBJECTS)
def deployment(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Deployment]:
    with Server() as server, closing(Deployment(request.param, server, tmp_path)) as deployment:
        yield deployment
