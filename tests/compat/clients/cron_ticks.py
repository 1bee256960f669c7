"""Compares the jobs of seeded schedules with the times that cronsim gives, through both clock changes of several zones.

Usage: cron_ticks.py SQS_URL CONTROL_URL. The server needs --dev and the queue `ticks`.

Known differences:

- If daylight saving skips a time of an expression such as `0 */2 * * *` or `*/15 2 * * *`, Holdfast ticks at the end of the gap, and
  cronsim leaves the run out. `made_up_tick` expects exactly that tick.
- cronsim requires both day and weekday if one of them starts with `*/`. Holdfast rejects such an expression, and its spelling for
  both must tick as cronsim does.
- cronsim searches in steps of up to an hour. After a change that does not go from one full hour to another, it passes over some local
  times that exist and match. `KNOWN_DIFFERENCES` lists each such tick of this seed.
"""

import json
import random
import sys
import time
import urllib.request
from datetime import UTC, datetime, timedelta
from itertools import takewhile
from typing import Any
from zoneinfo import ZoneInfo

from cronsim import CronSim

SQS_URL, CONTROL_URL = sys.argv[1:3]
# Among them are changes at midnight, at 02:45, by two hours and by half an hour.
ZONES = [
    "Europe/Berlin",
    "America/New_York",
    "America/Havana",
    "America/Santiago",
    "Pacific/Chatham",
    "Antarctica/Troll",
    "Australia/Lord_Howe",
]
# The server's clock only moves forward, so each zone has a year of its own.
FIRST_YEAR = 2060
SCHEDULES = 20
SECOND, HOUR = timedelta(seconds=1), timedelta(hours=1)
WINDOW = 3 * HOUR
SEED = "1"
KNOWN_DIFFERENCES = {
    "Australia/Lord_Howe, */20 */2 * * *: only Holdfast has 2066-04-04 02:00+10:30",
    "Australia/Lord_Howe, */20 */2 * * *: only Holdfast has 2066-04-04 02:20+10:30",
    "Australia/Lord_Howe, */20 */3 15 * 0: only Holdfast has 2066-04-04 03:00+10:30",
    "Australia/Lord_Howe, */20 */3 15 * 0: only Holdfast has 2066-04-04 03:20+10:30",
    "Australia/Lord_Howe, 0 */2 * * *: only Holdfast has 2066-04-04 02:00+10:30",
    "Australia/Lord_Howe, 0 */3 * * *: only Holdfast has 2066-04-04 03:00+10:30",
    "Australia/Lord_Howe, 0 */3 * * *: only Holdfast has 2066-10-03 03:00+11:00",
    "Australia/Lord_Howe, 0 */3 4 4 *: only Holdfast has 2066-04-04 03:00+10:30",
    "Australia/Lord_Howe, 10-50/20 */2 * * sun: only Holdfast has 2066-04-04 02:10+10:30",
    "Australia/Lord_Howe, 30 */1 * * sun: only Holdfast has 2066-04-04 01:30+10:30",
    "Pacific/Chatham, 0,59 */2 * * *: only Holdfast has 2064-04-06 02:59+12:45",
}


def call(method: str, url: str, body: object = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    with urllib.request.urlopen(urllib.request.Request(url, data, method=method), timeout=60) as answer:
        return json.load(answer)


class Clock:
    """The clock of the server's schedules."""

    def __init__(self) -> None:
        self.lead_seconds = 0

    def advance_to(self, moment: datetime) -> None:
        seconds = int(moment.timestamp() - time.time()) - self.lead_seconds
        call("POST", f"{CONTROL_URL}/_holdfast/clock/advance?by={seconds}s")
        self.lead_seconds += seconds


def shift_at(moment: datetime, zone: ZoneInfo) -> timedelta:
    """Returns by how much the clocks of a zone jump at a moment."""
    before, after = (one.astimezone(zone).replace(tzinfo=None) for one in (moment - SECOND, moment))
    return after - before - SECOND


def changes_of(zone: ZoneInfo, year: int) -> list[datetime]:
    start = datetime(year, 1, 1, tzinfo=UTC)
    moments = (start + step * HOUR / 2 for step in range(365 * 48))
    spring, autumn = (moment for moment in moments if shift_at(moment, zone))
    return [spring, autumn]


def draw(chance: random.Random, near: datetime) -> str:
    """Returns an expression that is likely to tick around a local time."""
    minute, hour = chance.randrange(60), (near.hour + chance.randint(-1, 1)) % 24
    minutes = ["*/15", "*/20", "0-59/45", "0", "30", f"{minute}", f"0,{minute}", "10-50/20"]
    hours = ["*", "*", "*/1", "*/2", "*/3", f"{hour}", f"{hour}", f"{hour},{(hour + 1) % 24}", "0-23", "0-4"]
    days = ["* * *"] * 6 + ["* * sun", "* * 6", f"{near.day} {near.month} *", "15 * 0", "*/2 * 0", "1-14 * */7"]
    return " ".join(chance.choice(field) for field in (minutes, hours, days))


def made_up_tick(cron: str, zone: ZoneInfo, change: datetime) -> set[datetime]:
    minute, hour = cron.split()[:2]
    if hour in ("*", "*/1") or "*" not in (minute[0], hour[0]):
        return set()
    gap_end = change.astimezone(zone).replace(tzinfo=None)
    is_skipped = next(CronSim(cron, gap_end - shift_at(change, zone) - SECOND)) < gap_end
    return {change} if is_skipped else set()


def expected_ticks(cron: str, zone: ZoneInfo, change: datetime) -> set[datetime]:
    ticks = (tick.astimezone(UTC) for tick in CronSim(cron, (change - WINDOW).astimezone(zone)))
    return set(takewhile(lambda tick: tick < change + WINDOW, ticks)) | made_up_tick(cron, zone, change)


def create(name: str, cron: str, zone: ZoneInfo) -> None:
    cron = cron.replace("*/2 * 0", "1-31/2 * +0").replace("1-14 * */7", "1-14 * +0")
    call("PUT", f"{SQS_URL}/schedules/ticks/{name}", {"cron": cron, "timezone": zone.key, "missed": "all"})


def ticks_of(name: str) -> set[datetime]:
    jobs = call("GET", f"{SQS_URL}/jobs/ticks?prefix={name}-&max=100")["jobs"]
    return {datetime.fromisoformat(job["scheduled_at"].replace("Z", "+00:00")) for job in jobs}


def compare(clock: Clock, chance: random.Random, zone: ZoneInfo, change: datetime) -> set[str]:
    """Runs schedules through one change, and returns the ticks that only one side has."""
    crons = {f"s{change:%Y%m}.{number}": draw(chance, (change - SECOND).astimezone(zone)) for number in range(SCHEDULES)}
    clock.advance_to(change - WINDOW - HOUR / 4)
    for name, cron in crons.items():
        create(name, cron, zone)
    # Schedules catch up in turns, so this one, which has the most ticks, is the last to finish.
    last = f"last{change:%Y%m}"
    call("PUT", f"{SQS_URL}/schedules/ticks/{last}", {"every_seconds": 600, "missed": "all"})
    clock.advance_to(change + WINDOW + HOUR / 4)
    while change + WINDOW not in ticks_of(last):
        time.sleep(0.05)
    agreed = 0
    differences: set[str] = set()
    for name, cron in crons.items():
        ours = {tick for tick in ticks_of(name) if abs(tick - change) < WINDOW}
        theirs = expected_ticks(cron, zone, change)
        differences.update(
            f"{zone}, {cron}: only {'Holdfast' if tick in ours else 'cronsim'} has {tick.astimezone(zone).isoformat(' ', 'minutes')}"
            for tick in ours ^ theirs
        )
        agreed += len(ours & theirs)
    for name in [*crons, last]:
        assert call("DELETE", f"{SQS_URL}/schedules/ticks/{name}")["skipped"] == 0, name
    assert agreed >= SCHEDULES
    print(f"{zone}, {change}: {agreed} ticks agree")
    return differences


def main() -> None:
    clock, chance = Clock(), random.Random(SEED)
    differences: set[str] = set()
    for year, zone in enumerate(map(ZoneInfo, ZONES), FIRST_YEAR):
        for change in changes_of(zone, year):
            differences |= compare(clock, chance, zone, change)
    assert differences == KNOWN_DIFFERENCES, "\n".join(sorted(differences ^ KNOWN_DIFFERENCES))


main()
