"""A development server on a data directory that outlives it."""

import os
import subprocess
import time
from pathlib import Path

from holdfast.testing import Server


class StoredServer(Server):
    """A server on `data` in a folder. `stop` kills it, and leaves the folder as it is.

    With `now`, the server's wall clock starts at that Unix time, because some stored waits end on a date.
    """

    def __init__(self, folder: Path, now: float | None = None) -> None:
        self._directory = folder
        self._is_shared = False
        _keep_clock_stopped(folder / "data")

        options = ["--dev", "--config", os.devnull, "--port", "0", "--control-port", "0", "--data-dir", "data"]
        environment = {"PATH": os.environ["PATH"], "HOLDFAST_FSYNC": "off", "HOLDFAST_SEGMENT_BYTES": "2MiB"}
        if now is not None:
            (folder / "faults.toml").write_text(f"wall_clock_millis = {round((now - time.time()) * 1000)}")
            environment["HOLDFAST_FAULTS"] = "faults.toml"

        with (folder / "log").open("w") as log:
            self._process = subprocess.Popen(["holdfast", "serve", *options], cwd=folder, env=environment, stdout=log, stderr=log)
        try:
            self._wait_until_ready()
        except BaseException:
            self.stop()
            raise

    def stop(self) -> None:
        self._process.kill()
        self._process.wait()
        (self._directory / "data/endpoints.json").unlink(missing_ok=True)


def _keep_clock_stopped(data: Path) -> None:
    """Ensures that the server treats the directory as moved, so that no stored time has passed.

    The clock file identifies its directory by inode, which the file system of the recording machine may reuse.
    """
    clock = data / "clock"
    if clock.exists() and data.stat().st_ino.to_bytes(8, "little") in clock.read_bytes():
        aside = data.rename(data.with_suffix(".aside"))
        data.mkdir()
        for entry in aside.iterdir():
            entry.rename(data / entry.name)
