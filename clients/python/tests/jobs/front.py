"""A reverse proxy before the test's server, which records requests and may answer in the server's place."""

import http.client
import json
import ssl
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, urlsplit

Answer = tuple[int, bytes]
Rule = Callable[[str, Any, Callable[[], Answer]], Answer | None]


class Front(ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, server: str):
        super().__init__(("127.0.0.1", 0), Forwarder)
        self.upstream = urlsplit(server).netloc
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.requests: list[tuple[str, Any]] = []
        self.connections = 0
        # Takes the path, the body and a function that asks the server. None leaves the request to the server.
        self.rule: Rule = lambda *_: None
        self.framing = "length"
        self.tls: ssl.SSLContext | None = None

    def __enter__(self) -> Front:
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.socket.close()

    def get_request(self) -> Any:
        connection, address = super().get_request()
        self.connections += 1
        return self.tls.wrap_socket(connection, server_side=True) if self.tls else connection, address


class Forwarder(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Front

    def forward(self) -> None:
        data = self.rfile.read(int(self.headers.get("content-length", 0)))

        def ask() -> Answer:
            upstream = http.client.HTTPConnection(self.server.upstream)
            upstream.request(self.command, self.path, data, dict(self.headers))
            response = upstream.getresponse()
            answer = response.status, response.read()
            upstream.close()
            return answer

        is_form = self.headers.get_content_type() == "application/x-www-form-urlencoded"
        body = dict(parse_qsl(data.decode())) if is_form else json.loads(data or "null")
        self.server.requests.append((self.path, body))
        status, answer = self.server.rule(self.path, body, ask) or ask()
        self.send_response(status)
        if self.server.framing == "chunks":
            self.send_header("transfer-encoding", "chunked")
            answer = b"".join(b"%x\r\n%b\r\n" % (len(part), part) for part in (answer[:9], answer[9:], b""))
        elif self.server.framing == "close":
            self.send_header("connection", "close")
        else:
            self.send_header("content-length", str(len(answer)))
            # As a server does with an idle connection, it closes this one without notice.
            self.close_connection = self.server.framing == "drop"
        self.end_headers()
        self.wfile.write(answer)

    do_GET = do_PUT = do_POST = do_DELETE = forward

    def log_message(self, *_: Any) -> None:
        pass


def error(status: int, code: str, message: str) -> Answer:
    return status, json.dumps({"error": {"code": code, "message": message, "hint": "none"}}).encode()
