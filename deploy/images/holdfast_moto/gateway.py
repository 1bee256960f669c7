"""Serves moto's application, and exchanges with the server what each must know of the other."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from typing import Any

from moto.moto_server.werkzeug_app import DomainDispatcherApplication, MotoRequestHandler, create_backend_app
from werkzeug.serving import run_simple

from . import s3_events, server

# For these services, the server leaves out its warning that events do not reach its queues.
DELIVERS = ("X-Holdfast-Delivers", "s3, events, cloudformation")


def serve(host: str, port: int) -> None:
    moto = DomainDispatcherApplication(create_backend_app)

    def application(environ: dict[str, Any], start_response: Callable[..., Any]) -> Iterable[bytes]:
        def start(status: str, headers: list[tuple[str, str]], *error: Any) -> Any:
            return start_response(status, [*headers, DELIVERS], *error)

        note_server(environ)
        with s3_events.held_back(environ.get("QUERY_STRING", "")):
            body: Iterable[bytes] = moto(environ, start)
        return body

    run_simple(host, port, application, threaded=True, request_handler=MotoRequestHandler)


def note_server(environ: dict[str, Any]) -> None:
    port, host = environ.get("HTTP_X_HOLDFAST_PORT", ""), environ.get("HTTP_HOST", "")
    if port.isdecimal():
        server.announce((environ["REMOTE_ADDR"], int(port)))
    # A request that came directly has moto's host, and one that a proxy diverted has that of AWS. Neither leads to the server.
    is_servers = "holdfast" in environ.get("HTTP_VIA", "") and ".amazonaws.com" not in host
    server.client_host.set(host if is_servers else None)
    key = re.search(r"Credential=(\d{12})/", environ.get("HTTP_AUTHORIZATION", ""))
    server.client_account.set(key[1] if key else None)
