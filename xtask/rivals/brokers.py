"""Configuration and startup of each broker."""

from __future__ import annotations

import json
import os
import re
import secrets
import shutil
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path

from home import HOME, output, program
from peer import KEY, Peer, free_port
from workloads import KIB, WORKLOADS, Shape

DURABLE_VALKEY = ("--save", "", "--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", 0)
# Pattern for the workloads of a broker that has topics, but no SNS envelopes.
WITH_TOPICS = f"{Peer.only}|topic$|topic-filtered"


class Sqs(Peer):
    protocol, only = "sqs", f"{Peer.only}|fifo"
    best_shapes: tuple[Shape, ...] = (Shape(64, 10), Shape(256, 10))


# None of the other brokers encrypts what it stores. A new store needs a seal key all the same.
UNENCRYPTED = {"HOLDFAST_SEAL_KEY": "the seal key of a benchmark", "HOLDFAST_ENCRYPTION": "off"}


class Holdfast(Sqs):
    only = ""

    def __init__(self, name: str, binary: Path, nodes: int = 1, flags: Sequence[str] = (), wrapper: Sequence[str] = ()) -> None:
        super().__init__(name, nodes)
        self.binary, self.flags, self.wrapper = binary, flags, wrapper

    def version(self) -> str:
        with self.binary.open("rb") as file:
            # A binary that is not static names its loader in its first page.
            is_static = b"/ld-" not in file.read(4096)
        return f"{output(self.binary, '--version')}, {'static' if is_static else 'linked dynamically'}"

    def launch(self, port: int) -> None:
        key_id, secret = KEY.split(":")
        config = self.folder / "holdfast.toml"
        config.write_text(f'[[key]]\naccount = "000000000000"\naccess_key_id = "{key_id}"\nsecret_access_key = "{secret}"\n')
        config.chmod(0o600)
        tls = ("--tls-cert", self.certificate.chain, "--tls-key", self.certificate.key) if self.certificate else ()

        links = [f"127.0.0.1:{free_port()}" for _ in self.ports]
        for port, link in zip(self.ports, links, strict=False):
            cluster = {"LISTEN": link, "ADVERTISE": link, "SEEDS": ",".join(links), "SECRET": secret} if self.nodes > 1 else {}
            self.spawn(
                *(*self.wrapper, self.binary, "serve", "--config", config, *self.flags, *tls),
                *("--bind", "127.0.0.1", "--port", port, "--control-port", 0, "--data-dir", self.folder / str(port)),
                env=UNENCRYPTED | {f"HOLDFAST_CLUSTER_{name}": value for name, value in cluster.items()},
            )


class HoldfastOverValkey(Holdfast):
    """One Holdfast instance whose log is in a Valkey that syncs before it responds."""

    only = "[a-e]|quoted|topic"
    without_tls = "its Valkey is started without TLS"

    def version(self) -> str:
        valkey = Valkey("").version()
        return valkey and f"{super().version()}, over {valkey}"

    def launch(self, port: int) -> None:
        store = free_port()
        self.spawn(program("valkey-server", "redis-server"), "--bind", "127.0.0.1", "--port", store, *DURABLE_VALKEY)
        self.flags = ("--redis", f"redis://127.0.0.1:{store}")
        super().launch(port)


class Nats(Peer):
    protocol, only = "nats", WITH_TOPICS
    best_shapes = (Shape(8, 50),)

    def version(self) -> str:
        found = program("nats-server") and re.search(r"v(\d+)\.(\d+)\S*", output(program("nats-server"), "-v"))
        # Versions before 2.10 cannot sync before they acknowledge a message.
        return found[0] if found and (int(found[1]), int(found[2])) >= (2, 10) else ""

    def launch(self, port: int) -> None:
        links = [f"127.0.0.1:{free_port()}" for _ in self.ports]
        tls = 'tls {{ cert_file: "{}", key_file: "{}" }}'.format(*self.certificate) if self.certificate else ""
        routes = ", ".join(f'"nats://{link}"' for link in links)
        for port, link in zip(self.ports, links, strict=False):
            store = f'jetstream {{ store_dir: "{self.folder}/{port}", sync_interval: always }}'
            cluster = f'cluster {{ name: c, listen: "{link}", routes: [{routes}] }}' if self.nodes > 1 else ""
            config = self.folder / f"{port}.conf"
            config.write_text(f'server_name: n{port}\nlisten: "127.0.0.1:{port}"\n{store}\n{cluster}\n{tls}\n')
            self.spawn(program("nats-server"), "-c", config)


class RabbitMq(Peer):
    protocol, only, warm_seconds = "amqp", WITH_TOPICS, 1

    def version(self) -> str:
        return next((path.name for path in HOME.glob("conda/lib/rabbitmq/plugins/rabbit-*")), "")

    def launch(self, port: int) -> None:
        (self.folder / "plugins").write_text("[].\n")
        # Nodes that start together would each generate a different cookie.
        cookie = self.folder / ".erlang.cookie"
        cookie.write_text(secrets.token_hex())
        cookie.chmod(0o400)

        epmd = free_port()
        self.spawn(program("epmd"), "-address", "127.0.0.1", "-port", epmd)
        self.erlang = {
            "ERL_EPMD_ADDRESS": "127.0.0.1",
            "ERL_EPMD_PORT": epmd,
            "ERL_AFLAGS": "-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}",
        }

        for port in self.ports:
            config = self.folder / f"{port}.conf"
            config.write_text("".join(f"{name} = {value}\n" for name, value in self.settings(port).items()))
            variables = {
                "RABBITMQ_NODENAME": self.node_name(port),
                "RABBITMQ_DIST_PORT": free_port(),
                "RABBITMQ_CONFIG_FILE": config,
                "RABBITMQ_ENABLED_PLUGINS_FILE": self.folder / "plugins",
                "RABBITMQ_MNESIA_BASE": self.folder / "data",
                "RABBITMQ_LOG_BASE": self.folder,
                # RabbitMQ opens this syslog socket during startup.
                "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "-syslog protocol {rfc3164,udp,[{ip,{127,0,0,1}}]}",
            }
            self.spawn(program("rabbitmq-server"), env={**self.erlang, **variables})

    def settings(self, port: int) -> dict[str, object]:
        settings: dict[str, object] = {"distribution.listener.interface": "127.0.0.1", "log.file.level": "warning"}
        if self.certificate:
            settings.update({"listeners.tcp": "none", "listeners.ssl.1": f"127.0.0.1:{port}", "ssl_options.verify": "verify_none"})
            settings.update({"ssl_options.certfile": self.certificate.chain, "ssl_options.keyfile": self.certificate.key})
        else:
            settings["listeners.tcp.1"] = f"127.0.0.1:{port}"
        if self.nodes > 1:
            settings["cluster_formation.peer_discovery_backend"] = "classic_config"
            settings.update({f"cluster_formation.classic_config.nodes.{each}": self.node_name(each) for each in self.ports})
        return settings

    def missing_replicas(self) -> str:
        """Creates a queue and checks its replicas with `rabbitmqctl`, because AMQP does not report a queue's members."""
        if self.nodes == 1:
            return ""

        run = self.run(WORKLOADS["a-1-100"], Shape(1, 1), secs=0, warm=0, keep=1)
        listed = self.control("list_queues", "--formatter", "json", "name", "type", "online")
        queues = json.loads(listed) if listed.startswith("[") else []
        for queue in queues:
            self.control("delete_queue", queue["name"])

        is_replicated = queues and all(queue["type"] == "quorum" and len(queue["online"]) == self.nodes for queue in queues)
        return run.get("error") or ("" if is_replicated else f"not {self.nodes} replicas: {listed}")

    def control(self, *words: str) -> str:
        command = [program("rabbitmqctl"), "--quiet", "--node", self.node_name(self.ports[0]), *words]
        done = subprocess.run(command, capture_output=True, text=True, env=self.environment(self.erlang), cwd=self.folder)
        return (done.stderr if done.returncode else done.stdout).strip()

    @staticmethod
    def node_name(port: int) -> str:
        return f"rivals{port}@localhost"


class Valkey(Peer):
    protocol = "resp"

    def version(self) -> str:
        found = program("valkey-server", "redis-server")
        return found and output(found, "--version").split(" sha")[0]

    def obstacle(self, data: Path) -> str:
        if missing := super().obstacle(data):
            return missing
        has_tls = b"SSL_CTX_new" in Path(program("valkey-server", "redis-server")).read_bytes()
        return "this build has no TLS" if self.certificate and not has_tls else ""

    def launch(self, port: int) -> None:
        listener: list[object] = ["--port", port]
        if self.certificate:
            listener = ["--port", 0, "--tls-port", port, "--tls-auth-clients", "no"]
            listener += ["--tls-cert-file", self.certificate.chain, "--tls-key-file", self.certificate.key]
        self.spawn(program("valkey-server", "redis-server"), "--bind", "127.0.0.1", *listener, *DURABLE_VALKEY)


class Beanstalkd(Peer):
    protocol, must_restart = "beanstalk", True
    without_tls = "it has no TLS"
    best_shapes = (Shape(8, 50),)

    def version(self) -> str:
        return program("beanstalkd") and output(program("beanstalkd"), "-v")

    def launch(self, port: int) -> None:
        self.spawn(program("beanstalkd"), "-l", "127.0.0.1", "-p", port, "-b", self.folder, "-f0", "-z", 1024 * KIB)


class Postgres(Peer):
    protocol, stop_signal = "postgres", signal.SIGQUIT
    # PostgreSQL does not run as root.
    USER = "nobody" if os.geteuid() == 0 else None

    def version(self) -> str:
        return program("postgres") and output(program("postgres"), "--version")

    def obstacle(self, data: Path) -> str:
        if missing := super().obstacle(data):
            return missing
        is_closed = subprocess.run(["test", "-x", program("postgres"), "-a", "-x", str(data)], user=self.USER).returncode
        return "the user nobody cannot reach it or its data; set RIVALS_HOME" if is_closed else ""

    def launch(self, port: int) -> None:
        if self.USER:
            shutil.chown(self.folder, self.USER)
        self.spawn(program("initdb"), "-D", "data", "-U", "postgres", "-A", "trust", "--no-locale", "--no-sync", user=self.USER)
        self.processes.pop().wait()

        settings = ["listen_addresses=127.0.0.1", f"port={port}", "unix_socket_directories="]
        settings += ["synchronous_commit=on", "shared_buffers=1GB", "max_wal_size=4GB"]
        if self.certificate:
            # PostgreSQL only accepts a key file that its own user owns.
            key = shutil.copy(self.certificate.key, self.folder)
            if self.USER:
                shutil.chown(key, self.USER)
            settings += ["ssl=on", f"ssl_cert_file={self.certificate.chain}", f"ssl_key_file={key}"]

        self.spawn(program("postgres"), "-D", "data", *(f"--{setting}" for setting in settings), user=self.USER)


class Fauxqs(Sqs):
    # The start function of fauxqs listens on all interfaces, so this script assembles the same parts on loopback.
    SCRIPT = """
        const [dist, port, dataDir] = process.argv.slice(1), load = (file) => import(`${dist}/${file}.js`);
        const sqsStore = new (await load("sqs/sqsStore")).SqsStore(), snsStore = new (await load("sns/snsStore")).SnsStore();
        sqsStore.persistence = new (await load("persistence")).PersistenceManager(dataDir);
        await (await load("app")).buildApp({ logger: false, stores: { sqsStore, snsStore } }).listen({ port: +port, host: "127.0.0.1" });"""
    PACKAGE = HOME / "npm/node_modules/fauxqs"
    best_shapes, warm_seconds = (Shape(16, 10),), 1
    without_tls = "it is an emulator, and is started without TLS"

    def version(self) -> str:
        return str(json.loads((self.PACKAGE / "package.json").read_text())["version"]) if self.PACKAGE.exists() else ""

    def launch(self, port: int) -> None:
        self.spawn(program("node"), "--input-type=module", "-e", self.SCRIPT, self.PACKAGE / "dist", port, self.folder)


class ElasticMq(Sqs):
    is_durable, only, warm_seconds = False, "a-16|[bc]-|quoted", 40
    without_tls = "it is an emulator, and is started without TLS"

    def version(self) -> str:
        return program("java") and next((path.stem for path in HOME.glob("elasticmq/lib/elasticmq-server*")), "")

    def launch(self, port: int) -> None:
        settings = [f"rest-sqs.bind-port={port}", f"node-address.port={port}", "rest-stats.enabled=false"]
        settings += ["rest-sqs.bind-hostname=127.0.0.1", "node-address.host=127.0.0.1", "messages-storage.enabled=false"]
        flags = [f"-D{setting}" for setting in settings]
        self.spawn(program("java"), *flags, "-cp", HOME / "elasticmq/lib/*", "org.elasticmq.server.Main")


def brokers(binary: Path, baseline: Path | None) -> list[Peer]:
    """Returns all peers, in the order in which they take turns."""
    return [
        Holdfast("holdfast", binary),
        *([Holdfast("baseline", baseline)] if baseline else []),
        HoldfastOverValkey("holdfast-redis", binary),
        Valkey("valkey"),
        RabbitMq("rabbitmq"),
        Postgres("postgres"),
        Beanstalkd("beanstalkd"),
        Fauxqs("fauxqs-sqlite"),
        Nats("nats"),
        ElasticMq("elasticmq"),
        Holdfast("holdfast-3", binary, nodes=3),
        *([Holdfast("baseline-3", baseline, nodes=3)] if baseline else []),
        RabbitMq("rabbitmq-3", nodes=3),
        Nats("nats-3", nodes=3),
    ]
