"""The exceptions of the client."""

from typing import Any

import httpx

from . import types


class PsychError(Exception):
    """The base of all exceptions in this package."""


class ConnectionFailed(PsychError):
    """No response arrived in time. The request may have taken effect; to find out, repeat it with idempotency_key."""

    def __init__(self, message: str, idempotency_key: str | None = None) -> None:
        super().__init__(message)
        self.idempotency_key = idempotency_key


class APIError(PsychError):
    """An error, a redirect or another unexpected response. code, such as "run_finished", is stable. It is empty if a proxy responded."""

    def __init__(self, status: int, message: str, code: str = "", kind: str = "") -> None:
        super().__init__(message)
        self.status, self.code, self.kind = status, code, kind

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.status, str(self)), self.__dict__


class InvalidRequestError(APIError):
    """400, 413 or 415, or 408 after all retries."""


class AuthenticationError(APIError):
    """401."""


class PermissionDeniedError(APIError):
    """403."""


class NotFoundError(APIError):
    """404."""


class ConflictError(APIError):
    """409, 412 or 428."""


class UnavailableError(APIError):
    """429 or 503, after all retries."""


def unread_of(run: types.Run) -> list[str]:
    """Returns the texts of the messages that the server has marked as unread, in order."""
    steering = [message["input"] for message in run.get("messages", []) if message.get("unread")]
    return [run["input"], *steering] if run.get("unread") else steering


class RunFailed(PsychError):
    """The Run failed, was cancelled or was abandoned. unread has the messages that its model has not read."""

    def __init__(self, run: types.Run) -> None:
        error = run["error"]
        super().__init__(f"run {run['run_id']} is {run['status']}" + (f": {error['message']}" if error else ""))
        self.run, self.kind = run, error["kind"] if error else ""
        self.unread = unread_of(run)

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.run,), self.__dict__


class WebhookError(PsychError):
    """A webhook request is not authentic, or is too old."""


_CLASSES: dict[int, type[APIError]] = {
    **dict.fromkeys((400, 408, 413, 415), InvalidRequestError),
    401: AuthenticationError,
    403: PermissionDeniedError,
    404: NotFoundError,
    **dict.fromkeys((409, 412, 428), ConflictError),
    **dict.fromkeys((429, 503), UnavailableError),
}


def error_of(response: httpx.Response) -> APIError:
    status = response.status_code
    if 300 <= status < 400:
        target = response.headers.get("Location", "").partition("?")[0]  # a login page's query may hold a secret
        return APIError(status, f"HTTP {status}: the request was redirected to {target[:200]!r}; check the URL and any proxy's login")
    error_class = _CLASSES.get(status, APIError)
    try:
        error = response.json()["error"]
        return error_class(status, error["message"], error.get("code", ""), error.get("kind", ""))
    except (ValueError, KeyError, TypeError):
        return error_class(status, f"HTTP {status}: {response.text[:200]}")


def unexpected(response: httpx.Response) -> APIError:
    """Returns the error for a response that reports success, but does not come from the API."""
    media_type = response.headers.get("Content-Type", "none")
    message = f"HTTP {response.status_code}: the body (of type {media_type}) is not the API's; check the URL and any proxy's login"
    return APIError(response.status_code, message)
