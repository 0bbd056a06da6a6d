"""A client for applications with an HTTP API, which knows when a request definitely had no effect."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from http.client import HTTPConnection, HTTPMessage
from json import dumps, loads
from typing import TYPE_CHECKING, Any, TypedDict
from urllib.parse import urlencode

from ._client import Client

if TYPE_CHECKING:
    from typing_extensions import Unpack


class Response:
    """A complete HTTP response."""

    def __init__(self, status: int, headers: HTTPMessage, body: bytes) -> None:
        self.status, self.headers, self.body = status, headers, body

    @property
    def text(self) -> str:
        return self.body.decode(errors="replace")

    def json(self) -> Any:
        return loads(self.body)

    def __repr__(self) -> str:
        return f"<{self.status} {self.text[:100]!r}>"


class HttpError(OSError):
    """The response has a status other than 2xx, which the request did not allow."""

    def __init__(self, request: str, response: Response) -> None:
        super().__init__(f"{request} returned {response!r}")
        self.response = response


def _is_refusal(status: int) -> bool:
    """Timeout and overload layers may answer 408 or 429 after the work has begun."""
    return 400 <= status < 500 and status not in (408, 429)


class _Options(TypedDict, total=False):
    json: object
    form: Mapping[str, object]
    body: bytes
    headers: Mapping[str, str]
    allow: Collection[int]


class HttpClient(Client):
    """Sends each request on a new connection, and neither retries it nor follows redirects.

    After an error, an operation has failed if each of its requests was a GET or HEAD, could not connect, or got a 307, a 308
    or a 4xx status other than 408 and 429. Otherwise it is indeterminate. If it also changes data without HTTP, derive from `Client` instead.
    """

    def __init__(self, address: str, headers: Mapping[str, str] | None = None) -> None:
        """Takes an address such as `api:8080`, and the headers for every request."""
        self.address = address.removeprefix("http://").rstrip("/")
        if "/" in self.address:
            raise ValueError(f"the address must be HOST:PORT, not {address!r}")
        self.headers = dict(headers or {})

    def get(self, path: str, **options: Unpack[_Options]) -> Response:
        return self.request("GET", path, **options)

    def post(self, path: str, **options: Unpack[_Options]) -> Response:
        return self.request("POST", path, **options)

    def put(self, path: str, **options: Unpack[_Options]) -> Response:
        return self.request("PUT", path, **options)

    def request(
        self,
        method: str,
        path: str,
        *,
        json: object = None,
        form: Mapping[str, object] | None = None,
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
        allow: Collection[int] = (),
    ) -> Response:
        """Sends a request. Raises `HttpError` if the status is neither 2xx nor in `allow`."""
        content_type = {}
        if json is not None:
            body, content_type = dumps(json).encode(), {"Content-Type": "application/json"}
        elif form is not None:
            body, content_type = urlencode(form).encode(), {"Content-Type": "application/x-www-form-urlencoded"}
        had_written = self._has_written
        connection = HTTPConnection(self.address)
        try:
            connection.connect()
            self._has_written |= method not in ("GET", "HEAD")
            connection.request(method, path, body, {**content_type, **self.headers, **(headers or {})})
            reply = connection.getresponse()
            response = Response(reply.status, reply.headers, reply.read())
            if _is_refusal(response.status) or response.status in (307, 308):
                self._has_written = had_written
            if response.status >= 300 and response.status not in allow:
                raise HttpError(f"{method} {path}", response)
            return response
        except Exception as error:
            self._harmless_error = None if self._has_written else error
            raise
        finally:
            connection.close()

    def is_rejection(self, error: Exception) -> bool:
        """Returns true for a 4xx status other than 408 and 429, unless the operation has already changed something."""
        return isinstance(error, HttpError) and _is_refusal(error.response.status) and error is self._harmless_error

    _has_written = False
    _harmless_error: Exception | None = None

    def _call(self, function: str, arguments: list[Any], /, **named: Any) -> Any:
        self._has_written = False
        try:
            return super()._call(function, arguments, **named)
        except Exception as error:
            self._may_take_effect = error is not self._harmless_error
            raise

    def _reconnects(self) -> bool:
        return True
