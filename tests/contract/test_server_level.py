"""A worker runs no job of a server that it does not support."""

import re
import threading
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

import pytest
from deployment import Deployment
from holdfast.testing import Account
from subject import Settings, Subject

UNSUPPORTED_LEVEL = 25


@pytest.fixture
def outdated_endpoint(deployment: Deployment) -> Iterator[str]:
    """The URL of a proxy that makes the server's claims report `UNSUPPORTED_LEVEL`."""

    class Forwarder(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def forward(self) -> None:
            body = self.rfile.read(int(self.headers.get("content-length", 0)))
            with closing(HTTPConnection(urlsplit(deployment.server.endpoint).netloc)) as upstream:
                upstream.request(self.command, self.path, body, dict(self.headers))
                response = upstream.getresponse()
                answer = re.sub(rb'"feature_level":\d+', b'"feature_level":%d' % UNSUPPORTED_LEVEL, response.read())

            self.send_response(response.status)
            self.send_header("content-type", response.getheader("content-type", "application/json"))
            self.send_header("content-length", str(len(answer)))
            self.end_headers()
            self.wfile.write(answer)

        do_GET = do_PUT = do_POST = forward

    with ThreadingHTTPServer(("127.0.0.1", 0), Forwarder) as proxy:
        threading.Thread(target=proxy.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{proxy.server_port}"
        proxy.shutdown()


def test_a_claim_below_the_baseline_ends_the_worker_and_costs_no_attempt(deployment: Deployment, outdated_endpoint: str) -> None:
    deployment.submit("untouched", max_attempts=1)
    environment = {**Account(deployment.server, deployment.account_id).environment, "HOLDFAST_ENDPOINT": outdated_endpoint}

    worker = Subject(Settings(deployment.subject), deployment.folder, environment)
    try:
        assert worker.exit_code() != 0, worker.log()
    finally:
        worker.kill()

    assert "0.4.0" in worker.log()
    assert f"level {UNSUPPORTED_LEVEL}" in worker.log()
    assert deployment.runs() == []

    [job] = deployment.client.call("POST", "/claims/jobs", {"wait_seconds": 20})["jobs"]
    assert (job["attempt"], job["crashes"]) == (1, 0)
