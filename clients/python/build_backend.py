"""Builds the wheel with the standard library, so that `pip install` downloads nothing."""

import base64
import hashlib
import zipfile
from pathlib import Path

VERSION = "0.1.0"
METADATA = f"""Metadata-Version: 2.1
Name: holdfast-jobs
Version: {VERSION}
Summary: Submit and run Holdfast background jobs
License: Apache-2.0
Requires-Python: >=3.9
"""


def build_wheel(wheel_directory, config_settings=None, metadata_directory=None):
    name, info = f"holdfast_jobs-{VERSION}-py3-none-any.whl", f"holdfast_jobs-{VERSION}.dist-info"
    files = {path.as_posix(): path.read_bytes() for path in sorted(Path("holdfast").iterdir()) if path.is_file()}
    files[f"{info}/METADATA"] = METADATA.encode()
    files[f"{info}/WHEEL"] = b"Wheel-Version: 1.0\nGenerator: holdfast\nRoot-Is-Purelib: true\nTag: py3-none-any\n"
    record = f"{info}/RECORD,,\n"
    with zipfile.ZipFile(Path(wheel_directory, name), "w") as wheel:
        for path, content in files.items():
            wheel.writestr(path, content)
            digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")
            record += f"{path},sha256={digest},{len(content)}\n"
        wheel.writestr(f"{info}/RECORD", record)
    return name
