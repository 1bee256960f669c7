"""Installs the missing peers into the peers' folder, without starting them or changing the system."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

from home import HOME, output

FAUXQS = "fauxqs@2.8.0"
ELASTICMQ = """<project><modelVersion>4.0.0</modelVersion>
<groupId>rivals</groupId><artifactId>elasticmq</artifactId><version>1</version><dependencies>
<dependency><groupId>org.elasticmq</groupId><artifactId>elasticmq-server_2.13</artifactId><version>1.7.1</version></dependency>
</dependencies></project>"""


def install() -> None:
    for folder in ("npm", "elasticmq"):
        (HOME / folder).mkdir(parents=True, exist_ok=True)

    if not (HOME / "conda/bin/postgres").exists():
        from_conda("conda", "rabbitmq-server", "valkey-server", "postgresql")
    if not (HOME / "node/bin/node").exists():
        from_conda("node", "nodejs>=26")
    if not (HOME / "npm/node_modules/fauxqs").exists():
        step("npm", "install", "--silent", "--no-audit", "--ignore-scripts", "--prefix", HOME / "npm", FAUXQS)
    if not any(HOME.glob("elasticmq/lib/elasticmq-server*")):
        (HOME / "elasticmq/pom.xml").write_text(ELASTICMQ)
        step("mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=lib", folder=HOME / "elasticmq")
    if not all(any(HOME.glob(f"debian/usr/*/{name}")) for name in ("nats-server", "beanstalkd")):
        from_debian()


def from_conda(folder: str, *packages: str) -> None:
    step("micromamba", "create", "-y", "-q", "-p", HOME / folder, "--override-channels", "-c", "conda-forge", *packages)


def from_debian() -> None:
    """Unpacks NATS and beanstalkd from the system's mirror. NATS comes from Debian 13, the first whose version can sync."""
    apt = HOME / "apt"
    for folder in ("lists/partial", "none"):
        (apt / folder).mkdir(parents=True, exist_ok=True)

    mirrors = shutil.which("apt-get") and output("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").split()
    if not mirrors:
        print("no Debian mirror is known (apt-get update?): nats-server and beanstalkd are left out", file=sys.stderr)
        return

    (apt / "sources.list").write_text(f"deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] {mirrors[0]} trixie main\n")
    paths = {"Etc::SourceList": "sources.list", "Etc::SourceParts": "none", "State::Lists": "lists", "Cache": ""}
    private = [f"-oDir::{name}={apt / path}" for name, path in paths.items()]

    step("apt-get", "-qq", *private, "update")
    step("apt-get", "-qq", *private, "download", "nats-server", folder=apt)
    step("apt-get", "-qq", "download", "beanstalkd", folder=apt)

    for package in apt.glob("*.deb"):
        step("dpkg-deb", "-x", package, HOME / "debian")


def step(*command: object, folder: Path = HOME) -> None:
    """Runs an installation command, and only prints a failure: a comparison skips and reports the missing peers."""
    words, path = list(map(str, command)), f"{HOME}/node/bin:{os.environ['PATH']}"
    print(*words, file=sys.stderr)
    if not shutil.which(words[0], path=path):
        print(f"failed: {words[0]} is not installed", file=sys.stderr)
    elif subprocess.run(words, cwd=folder, env={**os.environ, "PATH": path}, stdout=sys.stderr).returncode:
        print("failed:", *words, file=sys.stderr)
