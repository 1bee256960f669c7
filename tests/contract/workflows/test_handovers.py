"""One library continues what another has begun."""

from contextlib import closing
from pathlib import Path

import pytest
from deployment import Deployment
from releases import EARLIER, LATEST, handovers, recordings, released_worker, unpack
from stored_server import StoredServer
from subject import REPOSITORY

from workflows.flows import REJECTED, ROLLBACK, child, gather, needs_steps, select, step, submit, undoable
from workflows.handovers import HANDOVERS, RECORDED_ACCOUNT

pytestmark = [needs_steps, pytest.mark.not_for(**dict.fromkeys(["threads", "processes"], "its records are those of `asyncio`"))]

# Rust is last, because it does not have the types of the others.
LIBRARIES = ("asyncio", "node", "rust")


def test_the_libraries_read_each_others_records(deployment: Deployment) -> None:
    second, third = (each for each in LIBRARIES if each != deployment.subject)
    # A library that finds other digests for these payloads would not notice that they have changed places.
    value = {"z": "é✓\n", "a": [1.5, 2]}
    children = [child({"run": "x", "value": value}), REJECTED, child({"run": "y", "value": value})]
    fan = gather("fan", *children, allow_failures=True)
    waits = [{"signal": "second"}, step("between"), {"signal": "third"}]
    submit(deployment, "order", step("first"), fan, *waits)
    cart = {"loop": 2, "body": select("next", channels=["cart"], signals=["checkout"])}
    submit(deployment, "cart", undoable("hold"), ROLLBACK, cart, undoable("charge"), *waits, ROLLBACK)
    deployment.send("cart", "cart", value)
    deployment.signal("cart", "checkout", "card")
    failures = [step("ship", decline=True), gather("strict", REJECTED)]
    submit(deployment, "saga", *({"try": op, "except": "any", "then": step(f"undo-{n}")} for n, op in enumerate(failures)), *waits)
    submit(deployment, "swapped", {"if": "swap", "then": {**fan, "children": children[::-1]}, "else": fan}, {"signal": "second"})
    types = [] if "rust" in (deployment.subject, second) else ["time", "bytes", "set", "map"]
    submit(deployment, "typed", *({"run": type, "type": type} for type in types), {"signal": "second"})

    worker = deployment.start("first", release=2)
    for id in ("order", "cart", "saga", "swapped", "typed"):
        deployment.wait_until_suspended(id, "second")
    worker.stop()
    deployment.touch("swap")
    worker = deployment.start("second", subject=second, release=2)
    for id in ("order", "cart", "saga", "swapped", "typed"):
        deployment.signal(id, "second")
    assert deployment.permanent_error("swapped")["code"] == "job_conflict"
    assert deployment.output("typed") == [*(True for _ in types), None]
    for id in ("order", "cart", "saga"):
        deployment.wait_until_suspended(id, "third")
    worker.stop()
    deployment.start("third", subject=third, release=2)
    for id in ("order", "cart", "saga"):
        deployment.signal(id, "third")

    assert deployment.output("order") == ["first", [[value], {"error": "rejected"}, [value]], None, "between", None]
    assert deployment.step_runs("order") == {"first": 1, "between": 1}
    assert deployment.output("cart")[2] == [{"name": "cart", "value": value}, {"name": "checkout", "value": "card"}]
    assert deployment.step_order("cart") == ["hold", "undo:hold", "charge", "between", "undo:charge"]
    assert [deployment.undos("cart")[-1]["step_key"]] == deployment.step_keys()["cart"]["charge"]
    assert [each["then"] for each in deployment.output("saga")[:2]] == ["undo-0", "undo-1"]
    assert deployment.step_runs("saga") == {"ship": 1, "undo-0": 1, "undo-1": 1, "between": 1}


@pytest.mark.parametrize("name", handovers(LATEST))
def test_a_run_begun_under_the_latest_release_finishes(deployment: Deployment, name: str, released_libraries: str) -> None:
    released = released_worker(deployment.subject, released_libraries)
    HANDOVERS[name].begin(deployment, **released)
    HANDOVERS[name].finish(deployment, released["subject"])


@pytest.mark.parametrize("name", [name for name, handover in HANDOVERS.items() if not handover.last_feature_level])
def test_the_latest_release_finishes_a_run(deployment: Deployment, name: str, released_libraries: str) -> None:
    HANDOVERS[name].begin(deployment)
    HANDOVERS[name].finish(deployment, deployment.subject, **released_worker(deployment.subject, released_libraries))


@pytest.mark.parametrize(
    ("commit", "name", "begun_by"), [(fixture.name, *recording) for fixture in EARLIER for recording in recordings(fixture)]
)
def test_a_run_recorded_under_an_earlier_release_finishes(subject: str, commit: str, name: str, begun_by: str, tmp_path: Path) -> None:
    unpack(REPOSITORY / "tests/releases" / commit / "workflows.tar.gz", tmp_path, f"{name}/{begun_by}/")
    folder = tmp_path / name / begun_by
    recorded_at = (folder / "steps").stat().st_mtime

    with StoredServer(folder, recorded_at) as server, closing(Deployment(subject, server, folder, RECORDED_ACCOUNT)) as deployment:
        HANDOVERS[name].finish(deployment, begun_by)
