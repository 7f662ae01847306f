"""The parts of the client that do no network I/O."""

import base64
import json
import logging
import mimetypes
import os
import random
import re
import time
from collections.abc import Iterator, Mapping
from datetime import datetime
from email.utils import parsedate_to_datetime
from pathlib import Path
from typing import Any, TypedDict
from urllib.parse import quote

import httpx

from . import types
from ._errors import APIError

FINISHED = ("completed", "failed", "aborted", "abandoned")

# The errors of httpx after which a request was certainly not delivered, and all those that become ConnectionFailed.
_UNDELIVERED = (httpx.ConnectError, httpx.ConnectTimeout, httpx.ProxyError, httpx.UnsupportedProtocol)
CONNECTION_ERRORS = (*_UNDELIVERED, httpx.NetworkError, httpx.TimeoutException, httpx.RemoteProtocolError, httpx.DecodingError)

# The operations whose response need not be a JSON object, and those that respond with a Run.
_NOT_JSON = re.compile(
    r"GET .*/(\{path\}|\{digest\}|case|export|events|stream|metrics|openapi\.yaml)|POST .*/(ag-ui|ai-sdk)|\w+ /(mcp|a2a)/.*"
)
_RETURNS_RUN = re.compile(r"GET /v1/runs/\{run\}|POST /v1/(runs|.*/(approve|deny|answer|retry|follow-up|messages)|runs/\{run\}/cancel)")

# The directory in which the model sees the files of a route.
_ROOTS = {"/v1/memory/{memory}/{path}": "/memory/", "/v1/runs/{run}/files/{path}": "/files/"}

_log = logging.getLogger("psych_client")


class MessageOptions(TypedDict, total=False):
    """The options of a message."""

    attachments: types.Attachments
    metadata: types.Metadata
    instructions: str
    time_zone: str
    history: list[types.UserInputHistoryItem]


def attachment(source: str | os.PathLike[str] | bytes, *, name: str = "", media_type: str = "") -> types.AttachmentsItem:
    """Returns an element of a message's attachments, from a file's path or content."""
    if not isinstance(source, bytes):
        name, source = name or Path(source).name, Path(source).read_bytes()
    return {"name": name, "media_type": media_type or mimetypes.guess_type(name)[0] or "", "data": base64.b64encode(source).decode()}


def expand(template: str, values: Mapping[str, object]) -> str:
    """Fills in a path. It rejects a value such as "..", which would select another route."""

    def replace(match: re.Match[str]) -> str:
        value = values[match[1]]
        text = quote(_relative(template, str(value)), safe="/") if match[1] == "path" else quote(str(value), safe="")
        if value is None or text == "" or {".", ".."} & set(text.split("/")):
            raise ValueError(f"{match[1]} must not be {value!r}")
        return text

    return re.sub(r"\{(\w+)\}", replace, template)


def _relative(template: str, path: str) -> str:
    """Accepts a file's path as the model writes it, such as /memory/MEMORY.md. The server would redirect any other double slash."""
    root = _ROOTS.get(template, "")
    relative = path.removeprefix(root)
    if "//" in "/" + relative:
        allowed = f"be relative or start with {root}" if root else "be relative"
        raise ValueError(f"path must {allowed}, and have no double slash, unlike {path!r}")
    return relative


def with_times(values: Mapping[str, Any]) -> dict[str, Any]:
    """Replaces each datetime by its text."""
    result = dict(values)
    for name, value in values.items():
        if isinstance(value, datetime):
            if value.utcoffset() is None:
                raise ValueError(f"{name} has no time zone; pass tzinfo, or call astimezone() for this machine's")
            result[name] = value.isoformat()
    return result


def query_of(values: Mapping[str, Any]) -> dict[str, Any]:
    """Omits None, and turns metadata={"ticket": "7"} into metadata.ticket=7."""
    query = {name: value for name, value in with_times(values).items() if value is not None}
    labels = query.pop("metadata", {})
    return query | {"metadata." + key.removeprefix("metadata."): value for key, value in labels.items()}


def needs_decision(run: types.Run) -> bool:
    """Reports whether a Run has waits and nothing else to do. After one call's result, it runs briefly and is suspended again."""
    is_idle = run["status"] == "suspended" or (run["status"] == "running" and "waits_for" in run)
    is_member = run.get("only_waits", False)  # a group's member cannot follow the Run's events
    return (is_idle or is_member) and bool(run["waits"])


def is_temporary(error: Exception) -> bool:
    """A 502 or 504 with a code reports that a tool's server failed, and one without that a proxy did."""
    return not isinstance(error, APIError) or error.status in (408, 429, 503) or (error.status in (502, 504) and not error.code)


def is_expected(method: str, template: str, response: httpx.Response) -> bool:
    """Reports whether a successful response can be the API's. A proxy's login page may have the status 200 too."""
    operation = f"{method} {template}"
    media_type = response.headers.get("Content-Type", "")
    if _NOT_JSON.fullmatch(operation):
        return not media_type.startswith("text/html")  # the API serves even an HTML file with another type
    try:
        body = response.json()
    except ValueError:
        return False
    return isinstance(body, dict) and ("run_id" in body or not _RETURNS_RUN.fullmatch(operation))


class RetryPolicy:
    """Decides for how long requests are retried. The clients of all users share one.

    A server that has responded before is probably restarting. One that has never been reached probably has another URL.
    """

    def __init__(self, retry_for: float | None) -> None:
        self._retry_for = retry_for
        self.reached = False

    def note(self, error: Exception) -> None:
        if not isinstance(error, _UNDELIVERED):
            self.reached = True

    def limit(self) -> float:
        if self._retry_for is not None:
            return self._retry_for
        return 150 if self.reached else 3

    def connect_timeout(self, timeout: float | None) -> float | None:
        if self.reached or self._retry_for is not None or timeout is None:
            return timeout
        return min(timeout / 2, 10)


class Backoff:
    """The delays between the attempts of one request."""

    def __init__(self, policy: RetryPolicy) -> None:
        self._policy = policy
        self._attempts = 0
        self._first_failure = 0.0

    def after(self, error: Exception, response: httpx.Response | None) -> float:
        """Returns the delay in seconds until the next attempt, or raises error if there is none."""
        if self._attempts == 0:
            self._first_failure = time.monotonic()
        self._attempts += 1
        delay = min(0.1 * 2.0 ** min(self._attempts, 6), 5) * random.uniform(0.5, 1)
        if response is not None:
            delay = max(delay, _retry_after(response.headers.get("Retry-After", "0")))
        if not is_temporary(error) or time.monotonic() + delay > self._first_failure + self._policy.limit():
            raise error
        _log.warning("retrying in %.1f s: %s", delay, error)
        return delay


def _retry_after(value: str) -> float:
    try:
        return int(value) if value.isdecimal() else parsedate_to_datetime(value).timestamp() - time.time()
    except ValueError:
        return 0


class Stream:
    """A client's position in the events of a Run, across connections."""

    def __init__(self, after: int) -> None:
        self.after = after
        self._turn = 0
        self._buffer = bytearray()
        self._in_progress = False  # the current response has text or reasoning

    def feed(self, chunk: bytes) -> Iterator[dict[str, Any]]:
        """Yields each event that a chunk completes."""
        self._buffer += chunk
        if b"\n" not in chunk:
            return
        *lines, self._buffer = self._buffer.split(b"\n")  # not splitlines: text may contain other line separators
        for line in lines:
            if line.startswith(b"data:"):  # an event has one such line
                yield self._apply(json.loads(line[5:]))

    def _apply(self, event: dict[str, Any]) -> dict[str, Any]:
        self.after, self._turn = event.get("seq", self.after), event.get("turn", self._turn)
        if event["type"] == "reasoning_delta" or (event["type"] == "text_delta" and event.get("text")):
            self._in_progress = True
        elif event["type"] in ("text_reset", "model_call_finished", "run_finished"):
            self._in_progress = False
        return event

    def disconnect(self, run_id: str) -> dict[str, Any] | None:
        """Returns a text_reset if a response was in progress, because the next connection sends it from its start."""
        in_progress = self._in_progress
        self._in_progress = False
        self._buffer = bytearray()
        return {"type": "text_reset", "run_id": run_id, "turn": self._turn} if in_progress else None


class ResponseText:
    """The text of the model's current response."""

    def __init__(self) -> None:
        self._text = ""

    def after(self, event: Mapping[str, Any]) -> str:
        """Returns the text after an event. The record of a response has all of it."""
        if event["type"] == "text_delta":
            self._text += event.get("text", "")
        elif event["type"] == "text_reset":
            self._text = ""
        elif event["type"] in ("model_call_finished", "run_finished"):
            self._text = ""
            whole: str = event["text"]
            return whole
        return self._text


class Reasoning:
    """The reasoning of the model's current response."""

    def __init__(self) -> None:
        self._text = ""

    def after(self, event: Mapping[str, Any]) -> str:
        """Returns the reasoning after an event. The record of a response is the last event that has it."""
        if event["type"] == "reasoning_delta":
            self._text += event["text"]
        reasoning = self._text
        if event["type"] in ("text_reset", "model_call_finished"):
            self._text = ""
        return "" if event["type"] == "text_reset" else reasoning


class RunText:
    """The text of all of a Run's responses, with a blank line between two."""

    def __init__(self) -> None:
        self._recorded = ""

    def after(self, kind: str, text: str) -> str:
        """Returns the text after an event, given the event's type and text."""
        if kind == "run_finished":  # it repeats the last response
            return self._recorded or text
        whole = "\n\n".join(part for part in (self._recorded, text) if part)
        if kind == "model_call_finished":
            self._recorded = whole
        return whole


def acceptance(request: Mapping[str, Any], content: Mapping[str, Any] | None) -> dict[str, Any]:
    """Returns the answer that accepts a request for input. A form needs content even if it has no fields, and a URL takes none."""
    if not content and request.get("params", {}).get("mode") == "url":
        return {"action": "accept"}
    return {"action": "accept", "content": content or {}}
