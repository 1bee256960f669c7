"""Starts and stops the servers of one deployment: a single node, or a cluster."""

from __future__ import annotations

import http.client
import os
import secrets
import socket
import ssl
import subprocess
import time
from collections.abc import Sequence
from contextlib import ExitStack, closing, suppress
from pathlib import Path

from sdk_client import HOST, KEYS, TrainingError

START_STOP_SECONDS_MAX = 120


class Deployment:
    def __init__(self, binary: Path, folder: Path, nodes: int = 1, reactors: int = 1, is_encrypted: bool = False) -> None:
        folder.mkdir()
        self.name = folder.name
        self.processes: list[subprocess.Popen[bytes]] = []
        self.logs = [folder / f"node-{node}.log" for node in range(nodes)]

        ports = free_ports(3 * nodes)
        self.ports, self.control_ports, links = ports[0::3], ports[1::3], [f"{HOST}:{port}" for port in ports[2::3]]

        # The journal's sizes are below the defaults, so that a short run also rolls segments and takes snapshots.
        self.environment = {"HOLDFAST_SEGMENT_BYTES": "8MiB", "HOLDFAST_SNAPSHOT_LOG_BYTES": "16MiB"}
        self.environment.update(HOLDFAST_SEAL_KEY=secrets.token_hex(), HOLDFAST_ENCRYPTION="seal" if is_encrypted else "off")
        if "LLVM_PROFILE_FILE" in os.environ:
            self.environment["LLVM_PROFILE_FILE"] = os.environ["LLVM_PROFILE_FILE"]
        # The number of reactors is always given, because its default would make the profile depend on the machine.
        shared: list[object] = [binary, "serve", "--config", write_keys(folder), "--bind", HOST, "--reactors", reactors]

        self.tls: ssl.SSLContext | None = None
        if is_encrypted:
            certificate, key = generate_certificate(folder)
            shared += ["--tls-cert", certificate, "--tls-key", key]
            self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            self.tls.load_verify_locations(certificate)

        if nodes > 1:
            # The election timeout is long, because a busy machine must not cause an election, which fails requests.
            shared += ["--cluster-seeds", ",".join(links), "--cluster-election-silence", "3s-4s"]
            self.environment["HOLDFAST_CLUSTER_SECRET"] = secrets.token_hex()

        self.commands: list[Sequence[object]] = []
        for node, (port, control_port, link) in enumerate(zip(self.ports, self.control_ports, links, strict=False)):
            own = ["--port", port, "--control-port", control_port, "--data-dir", folder / f"node-{node}"]
            self.commands.append([*shared, *own, *(["--cluster-listen", link] if nodes > 1 else [])])

    def start(self) -> None:
        for command, log in zip(self.commands, self.logs, strict=False):
            with log.open("ab") as output:
                words = [str(word) for word in command]
                self.processes.append(subprocess.Popen(words, env=self.environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output))

        deadline = time.monotonic() + START_STOP_SECONDS_MAX
        while not all(self.is_ready(port) for port in self.control_ports):
            self.require_running()
            if time.monotonic() > deadline:
                raise TrainingError(f"not ready after {START_STOP_SECONDS_MAX} s")
            time.sleep(0.1)

    def stop(self) -> None:
        """Stops all nodes and requires a clean exit, because a node writes its profile only on a clean exit."""
        self.require_running()
        for process in self.processes:
            process.terminate()

        for node, process in enumerate(self.processes):
            if code := process.wait(START_STOP_SECONDS_MAX):
                raise TrainingError(f"node {node} exited with code {code} after SIGTERM")
        self.processes.clear()

    def kill(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()

    def require_running(self) -> None:
        for node, process in enumerate(self.processes):
            if process.poll() is not None:
                raise TrainingError(f"node {node} exited by itself, with code {process.returncode}")

    def is_ready(self, control_port: int) -> bool:
        if self.tls:
            connection: http.client.HTTPConnection = http.client.HTTPSConnection(HOST, control_port, timeout=5, context=self.tls)
        else:
            connection = http.client.HTTPConnection(HOST, control_port, timeout=5)
        with suppress(OSError), closing(connection):
            connection.request("GET", "/ready")
            return connection.getresponse().status == 200
        return False

    def log_tails(self) -> str:
        tails = {log: log.read_text("utf-8", "replace").splitlines()[-20:] for log in self.logs if log.exists()}
        return "\n".join(line for log, tail in tails.items() for line in (f"The end of {log}:", *tail))


def free_ports(count: int) -> list[int]:
    # All sockets stay open until the last is bound, so that no port comes twice.
    with ExitStack() as sockets:
        return [sockets.enter_context(socket.create_server((HOST, 0))).getsockname()[1] for _ in range(count)]


def write_keys(folder: Path) -> Path:
    config = folder / "holdfast.toml"
    table = '[[key]]\naccount = "{}"\naccess_key_id = "{}"\nsecret_access_key = "{}"\n'
    config.touch(0o600)
    config.write_text("".join(table.format(account, *key) for account, keys in KEYS.items() for key in keys))
    return config


def generate_certificate(folder: Path) -> tuple[Path, Path]:
    certificate, key = folder / "certificate.pem", folder / "key.pem"
    command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", f"/CN={HOST}"]
    command += ["-addext", f"subjectAltName=IP:{HOST}", "-out", str(certificate), "-keyout", str(key)]
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode:
        raise TrainingError(f"openssl made no certificate: {done.stderr}")
    return certificate, key
