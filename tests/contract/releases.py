"""The fixtures in `tests/releases`. As a program, it records half-finished workflows into the fixture that its argument names."""

import json
import sys
import tarfile
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

from deployment import Deployment
from stored_server import StoredServer
from subject import REPOSITORY
from workflows.handovers import HANDOVERS, RECORDED_ACCOUNT, RELEASED_SUBJECTS


def feature_level(fixture: Path) -> int:
    return json.loads((fixture / "version.json").read_text())["feature_level"]


*EARLIER, LATEST = sorted((file.parent for file in REPOSITORY.glob("tests/releases/*/version.json")), key=feature_level)


def handovers(fixture: Path) -> list[str]:
    """Returns the handovers whose first half the fixture's libraries can run."""
    level = feature_level(fixture)
    return [name for name, each in HANDOVERS.items() if each.feature_level <= level <= (each.last_feature_level or level)]


def recordings(fixture: Path) -> list[tuple[str, str]]:
    """Returns the handover and the subject of each folder that the fixture's `workflows.tar.gz` must have."""
    return [(name, subject) for name in handovers(fixture) for subject in RELEASED_SUBJECTS]


def released_worker(subject: str, libraries: str) -> dict[str, str]:
    """Returns the settings of a worker with the latest release's library in the subject's language. No fixture has that of Rust."""
    return {"subject": subject if subject in RELEASED_SUBJECTS else "asyncio", "libraries": libraries}


def unpack(archive: Path, folder: Path, prefix: str = "") -> None:
    with tarfile.open(archive) as opened:
        opened.extractall(folder, (member for member in opened if member.name.startswith(prefix)), filter="data")


def record(fixture: Path, scratch: Path) -> None:
    """Runs the first half of each handover with the fixture's libraries, against the `holdfast` on PATH."""
    unpack(fixture / "libraries.tar.gz", scratch)

    entries = []
    for name, subject in recordings(fixture):
        folder = scratch / name / subject
        folder.mkdir(parents=True)
        with StoredServer(folder) as server, closing(Deployment(subject, server, folder, RECORDED_ACCOUNT)) as deployment:
            HANDOVERS[name].begin(deployment, libraries=str(scratch / "clients"))
        entries += [folder / "data", folder / "steps"]

    with tarfile.open(fixture / "workflows.tar.gz", "x:gz") as archive:
        for entry in entries:
            archive.add(entry, entry.relative_to(scratch), filter=_without_owner)


def _without_owner(member: tarfile.TarInfo) -> tarfile.TarInfo:
    return member.replace(uid=0, gid=0, uname="", gname="", deep=False)


if __name__ == "__main__":
    with TemporaryDirectory() as scratch:
        record(Path(sys.argv[1]), Path(scratch))
