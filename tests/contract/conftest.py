"""Runs each scenario once for each subject: with a server of its own, or with a server and a worker that scenarios share."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from deployment import Deployment
from holdfast.testing import Server
from subject import SUBJECTS

BATCH_PROGRAMS = 100

pytest.register_assert_rewrite("workflows.handovers")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--subject", action="append", choices=SUBJECTS, help="the worker to test (default: all)")
    parser.addoption("--programs", type=int, default=BATCH_PROGRAMS, help="how many programs to generate")
    parser.addoption("--first-seed", type=int, default=0, help="the seed of the first generated program")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "seeds" in metafunc.fixturenames:
        first = metafunc.config.getoption("first_seed")
        seeds = range(first, first + metafunc.config.getoption("programs"))
        batches = [seeds[start : start + BATCH_PROGRAMS] for start in range(0, len(seeds), BATCH_PROGRAMS)]
        metafunc.parametrize("seeds", batches, ids=lambda batch: f"{batch[0]}-{batch[-1]}")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Function]) -> None:
    chosen = config.getoption("subject") or SUBJECTS
    reporter = config.pluginmanager.get_plugin("terminalreporter")
    kept = []
    for item in items:
        reasons = {name: reason for mark in item.iter_markers("not_for") for name, reason in mark.kwargs.items()}
        if not all(name in SUBJECTS and reason for name, reason in reasons.items()):
            raise pytest.UsageError(f"{item.name}: not_for takes subjects, each with a reason")
        subject = item.callspec.params["subject"] if "subject" in item.fixturenames else None
        if subject and subject not in chosen:
            continue
        if subject in reasons:
            reporter.write_line(f"{item.name} does not apply: {reasons[subject]}")
        else:
            kept.append(item)
    items[:] = kept


@pytest.fixture(params=SUBJECTS, scope="session")
def subject(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def deployment(subject: str, tmp_path: Path) -> Iterator[Deployment]:
    with Server() as server, closing(Deployment(subject, server, tmp_path)) as deployment:
        yield deployment


@pytest.fixture(scope="session")
def lasting_deployment(subject: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Deployment]:
    with Server() as server, closing(Deployment(subject, server, tmp_path_factory.mktemp("shared"))) as deployment:
        for queue in ("urgent", "bulk"):
            deployment.client.create_queue(queue)
        deployment.start(queues=["jobs", "urgent", "bulk"], release=2, concurrency=4)
        yield deployment


@pytest.fixture
def shared(lasting_deployment: Deployment) -> Iterator[Deployment]:
    """A deployment with a worker of release 2. A scenario uses its own ids and files, and leaves no handler blocked."""
    yield lasting_deployment
    lasting_deployment.print_logs()


@pytest.fixture(scope="session")
def released_libraries(tmp_path_factory: pytest.TempPathFactory) -> str:
    """The folder with the libraries of the latest release."""
    from releases import LATEST, unpack  # Imports `workflows.handovers`, which must first be registered above.

    folder = tmp_path_factory.mktemp("released")
    unpack(LATEST / "libraries.tar.gz", folder)
    return str(folder / "clients")
