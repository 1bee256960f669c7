"""The outcome of a gather belongs to the parent."""

from deployment import Deployment

from workflows.flows import DAY, echo, gather, needs_steps, sleep, step, submit

pytestmark = needs_steps


def test_a_finished_gather_outlasts_its_childrens_queue(shared: Deployment) -> None:
    id = submit(shared, "trial", gather("mail", echo("welcome", queue="urgent")), sleep("trial", 30 * DAY), step("bill"))
    shared.wait_until_suspended(id, "trial")
    shared.server.advance(20 * DAY)
    shared.client.call("DELETE", "/api/queues/purge?queue=urgent")
    shared.server.advance(10 * DAY)
    assert shared.output(id) == [["welcome"], None, "bill"]


def test_a_finished_gather_allows_new_payloads_but_no_other_children(shared: Deployment) -> None:
    a, b = echo("a"), echo("b")
    extended = [{**each, "payload": {**each["payload"], "footer": None}} for each in (a, b)]
    lists = {"extended": extended, "longer": [a, b, echo("c")], "shorter": [a], "swapped": [b, a]}
    for name, children in lists.items():
        fan = {"if": "new-children", "then": gather("mail", *children), "else": gather("mail", a, b)}
        shared.wait_until_suspended(submit(shared, name, fan, sleep("trial"), step("bill")), "trial")
    shared.touch("new-children")
    shared.server.advance("1h")
    assert shared.output("extended") == [["a", "b"], None, "bill"]
    for id in ("longer", "shorter", "swapped"):
        error = shared.permanent_error(id)
        assert error["code"] == "job_conflict" and "mail" in error["message"], error
        assert (shared.step_runs(id), len(shared.parts(id, "child"))) == ({}, 2)
