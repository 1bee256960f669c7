"""Runs `holdfast-worker`."""

import os
import subprocess
import sys
from contextlib import contextmanager

COMMAND = [sys.executable, "-m", "holdfast._command"]


@contextmanager
def running(folder, *arguments, **options):
    environment = {name: value for name, value in os.environ.items() if name != "DJANGO_SETTINGS_MODULE"}
    with subprocess.Popen([*COMMAND, *arguments], cwd=folder, env=environment, text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()
