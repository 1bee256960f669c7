"""Finds the `holdfast` program, and runs it as `holdfast-queue`."""

import os
import shutil
import signal
import sys
from importlib import metadata
from pathlib import Path

MISSING = "cannot find the holdfast program (try: install the wheel of holdfast-queue for this platform, or put holdfast on PATH)"


def find() -> str | None:
    """Returns the path of the program bundled with this package, or else of the program on PATH."""
    try:
        files = metadata.files("holdfast-queue") or []
    except metadata.PackageNotFoundError:
        files = []

    installed = [Path(str(file.locate())) for file in files if file.parts[-2:] == ("bin", "holdfast")]
    # `pip install --target` records a path other than the real one, so also check next to the package.
    for path in [*installed, Path(__file__).parents[2] / "bin" / "holdfast"]:
        if path.is_file():
            return os.path.abspath(path)

    found = shutil.which("holdfast")
    return found and os.path.abspath(found)


def main() -> None:
    """Replaces this process with the program, which then receives signals and sets the exit code directly."""
    program = find()
    if not program:
        sys.exit(f"holdfast-queue: {MISSING}")
    # Python ignores these two signals, and the program would inherit that setting.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    os.execv(program, [program, *sys.argv[1:]])
