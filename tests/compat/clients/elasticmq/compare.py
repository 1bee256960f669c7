"""Starts real ElasticMQ and Holdfast on loopback with each file in this folder, and compares what a client sees.

Usage: compare.py HOLDFAST JARS, where JARS has a folder for each version of ElasticMQ. `cargo xtask elasticmq` calls it.
In a file, `# version: V` chooses that version, and `# differs: FACT = JSON` says what Holdfast answers instead, on purpose.
"""

import contextlib
import http.client
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import uuid
from pathlib import Path

HERE = Path(__file__).parent
HOST = "127.0.0.1"
VERSION = "1.7.1"
START_SECONDS_MAX = 300
# A message is driven to its dead-letter queue only if that takes few receives.
RECEIVES_MAX = 3
ATTRIBUTES = ["QueueArn", "VisibilityTimeout", "DelaySeconds", "ReceiveMessageWaitTimeSeconds", "FifoQueue", "ContentBasedDeduplication"]
COUNTERS = ["ApproximateNumberOfMessages" + state for state in ("", "Delayed", "NotVisible")]
PROBES = ["/", "/health", "/health?full=1", "/?Action=ListQueues", "/?Action=ListQueues&Version=2012-11-05", "/queue?Action=ListQueues"]
PROBES += ["/queue/?Action=ListQueues", "/000000000000?Action=ListQueues", "/?Action=GetQueueUrl&QueueName=QUEUE"]
PROBES += [f"{account}/QUEUE?Action=GetQueueAttributes" for account in ("", "/queue", "/000000000000")]
STATISTICS_PROBES = ["/", "/index.html", "/statistics/queues", "/statistics/queues/", "/statistics/queues/QUEUE"]


def ask(port, method, path, body=None, headers=None):
    with contextlib.closing(http.client.HTTPConnection(HOST, port, timeout=60)) as connection:
        connection.request(method, path, body, headers or {})
        answer = connection.getresponse()
        return answer.status, answer.read()


def free_ports():
    with socket.create_server((HOST, 0)) as one, socket.create_server((HOST, 0)) as other:
        return one.getsockname()[1], other.getsockname()[1]


@contextlib.contextmanager
def started(before, after, file):
    """Yields the two ports of a server. It works in a copy of this folder, because ElasticMQ rewrites its stored queues."""
    ports = free_ports()
    properties = [f"-Dconfig.file={file.name}"]
    for section, port in zip(("rest-sqs", "rest-stats"), ports, strict=False):
        properties += [f"-D{section}.bind-hostname={HOST}", f"-D{section}.bind-port={port}"]
    variables = {name: value for name, value in os.environ.items() if not name.startswith("HOLDFAST_")}
    with tempfile.TemporaryDirectory() as home:
        shutil.copytree(HERE, home, dirs_exist_ok=True)
        log = Path(home, "log")
        with log.open("w") as output:
            command = [*before, *properties, *after]
            server = subprocess.Popen(command, cwd=home, env={**variables, "TMPDIR": home}, stdout=output, stderr=output)
        try:
            deadline = time.monotonic() + START_SECONDS_MAX
            while "=== ElasticMQ server" not in log.read_text():
                if server.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"{before[0]} did not start with {file.name}:\n{log.read_text()}")
                time.sleep(0.1)
            yield ports
        finally:
            server.kill()
            server.wait()


class Observer:
    """Gathers facts about one server."""

    def __init__(self, ports, prefix):
        self.prefix = prefix
        self.port, self.statistics_port = ports
        self.facts = {}
        self.urls = {}

    def call(self, action, may_fail=False, **parameters):
        headers = {"Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": f"AmazonSQS.{action}"}
        status, body = ask(self.port, "POST", f"{self.prefix}/", json.dumps(parameters), headers)
        if status != 200 and not may_fail:
            sys.exit(f"{action} {parameters}: {status} {body}")
        return json.loads(body or "{}")

    def attributes(self, name):
        return self.call("GetQueueAttributes", QueueUrl=self.urls[name], AttributeNames=["All"])["Attributes"]

    def observe(self, has_statistics):
        for name in ("undeclared", "undeclared.fifo"):
            self.call("GetQueueUrl", may_fail=True, QueueName=name)
        self.urls = {url.rsplit("/", 1)[1]: url for url in sorted(self.call("ListQueues")["QueueUrls"])}
        self.facts["queues"] = list(self.urls)
        for name in self.urls:
            self.describe(name)
            self.follow_message(name)
        first = next(iter(self.urls))
        self.probe("probe", self.port, {*PROBES, *(self.prefix + path for path in PROBES)}, first)
        if has_statistics:
            self.probe("probe statistics", self.statistics_port, STATISTICS_PROBES, first)
            self.statistics(first)
        return self.facts

    def describe(self, name):
        attributes = self.attributes(name)
        facts = {key: attributes.get(key) for key in ATTRIBUTES}
        facts.update(json.loads(attributes.get("RedrivePolicy", "{}")))
        facts["URL"] = self.urls[name].replace(f":{self.port}/", ":PORT/")
        facts["tags"] = self.call("ListQueueTags", QueueUrl=self.urls[name]).get("Tags", {})
        self.facts.update({f"{name} {key}": value for key, value in facts.items()})

    def follow_message(self, name):
        ids = {"MessageGroupId": "g", "MessageDeduplicationId": uuid.uuid4().hex} if name.endswith(".fifo") else {}
        self.call("SendMessage", QueueUrl=self.urls[name], MessageBody=name, **ids)
        holders = self.facts[f"{name} after a send"] = self.holders()
        receives = self.facts.get(f"{name} maxReceiveCount")
        if receives and receives <= RECEIVES_MAX:
            for _ in range(receives + 1):
                self.call("ReceiveMessage", QueueUrl=self.urls[name], VisibilityTimeout=0, WaitTimeSeconds=1)
            holders = self.facts[f"{name} after failures"] = self.holders()
        for holder in holders:
            self.call("PurgeQueue", QueueUrl=self.urls[holder])

    def holders(self):
        """Counts the messages of each queue until two counts agree: ElasticMQ passes messages on after it has answered."""
        last = None
        while True:
            counts = {name: sum(map(int, map(self.attributes(name).get, COUNTERS))) for name in self.urls}
            if counts == last:
                return {name: count for name, count in counts.items() if count}
            last = counts

    def probe(self, label, port, paths, queue):
        for method in ("GET", "HEAD", "POST"):
            for path in paths:
                self.facts[f"{label} {method} {path}"] = ask(port, method, path.replace("QUEUE", queue))[0]

    def statistics(self, name):
        for delay in (0, 0, 0, 600):
            self.call("SendMessage", QueueUrl=self.urls[name], MessageBody=name, DelaySeconds=delay)
        self.call("ReceiveMessage", QueueUrl=self.urls[name], VisibilityTimeout=600)
        self.facts["statistics"] = json.loads(ask(self.statistics_port, "GET", "/statistics/queues")[1])
        page = json.loads(ask(self.statistics_port, "GET", f"/statistics/queues/{name}")[1])
        self.facts.update({f"statistics of {page['name']} {key}": page["attributes"].get(key) for key in ATTRIBUTES + COUNTERS})


def compare(file, holdfast, jars):
    """Prints what differs and should not, or the reverse, and returns how many such facts there are."""
    text = file.read_text()
    version = next(iter(re.findall(r"# version: (\S+)", text)), VERSION)
    prefix = "".join(re.findall(r'context-path = "(/\w+)', text))
    intended = {fact: json.loads(value) for fact, value in re.findall(r"# differs: (.+?) = (.+)", text)}
    with started(["java", "-XX:TieredStopAtLevel=1", "-cp", jars / version / "lib/*"], ["org.elasticmq.server.Main"], file) as ports:
        theirs = Observer(ports, prefix).observe("rest-stats" in text)
    with started([holdfast, "serve", "--dev", "--compat", "elasticmq"], [], file) as ports:
        ours = Observer(ports, prefix).observe("rest-stats" in text)
    # Nobody waits for a probe that ElasticMQ refuses.
    facts = sorted(fact for fact in {*theirs, *ours, *intended} if not fact.startswith("probe ") or theirs[fact] == 200)
    wrong = [fact for fact in facts if ours.get(fact) != intended.get(fact, theirs.get(fact))]
    wrong += [fact for fact in intended if intended[fact] == theirs.get(fact)]
    print(f"{file.name}, ElasticMQ {version}: {len(facts)} facts, {len(intended)} intended differences, {len(wrong)} wrong", flush=True)
    for fact in wrong:
        print(f"  {fact}: ElasticMQ {json.dumps(theirs.get(fact))}, Holdfast {json.dumps(ours.get(fact))}")
    return len(wrong)


if __name__ == "__main__":
    programs = [Path(path).resolve() for path in sys.argv[1:]]
    sys.exit(sum(compare(file, *programs) for file in sorted(HERE.glob("*.conf"))) > 0)
