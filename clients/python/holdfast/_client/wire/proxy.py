"""The forward proxy that the environment configures for an endpoint."""

import base64
from typing import NamedTuple
from urllib.parse import SplitResult, unquote, urlsplit
from urllib.request import getproxies, proxy_bypass


class Proxy(NamedTuple):
    """The address of an HTTP proxy, and the headers that authenticate to it."""

    host: str
    port: int
    headers: dict[str, str]

    @staticmethod
    def from_environment(endpoint: SplitResult) -> Proxy | None:
        """Reads `HTTPS_PROXY` or `HTTP_PROXY`, and `NO_PROXY`, as `urllib` does."""
        setting = getproxies().get(endpoint.scheme)
        if not setting or proxy_bypass(endpoint.netloc):
            return None

        try:
            url = urlsplit(setting if "://" in setting else f"http://{setting}")
            host = url.hostname if url.scheme == "http" else None
            port = url.port or 80
        except ValueError:  # Drop the original error, whose message may quote a password.
            host = None
        if not host:
            raise ValueError(f"{endpoint.scheme.upper()}_PROXY must be a URL such as http://proxy.example.com:3128")

        login = f"{unquote(url.username or '')}:{unquote(url.password or '')}"
        headers = {"proxy-authorization": "Basic " + base64.b64encode(login.encode()).decode()} if url.username else {}
        return Proxy(host, port, headers)
