"""The parts of the client that do no network I/O."""

import base64
import json
import mimetypes
import os
import random
import re
import time
from collections.abc import Iterator, Mapping
from email.utils import parsedate_to_datetime
from pathlib import Path
from typing import Any, TypedDict
from urllib.parse import quote

import httpx

from . import types
from ._errors import APIError

FINISHED = ("completed", "failed", "aborted", "abandoned")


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
        text = quote(str(value), safe="/" if match[1] == "path" else "")
        if value is None or text == "" or {".", ".."} & set(text.split("/")):
            raise ValueError(f"{match[1]} must not be {value!r}")
        return text

    return re.sub(r"\{(\w+)\}", replace, template)


def query_of(values: Mapping[str, Any]) -> dict[str, Any]:
    """Omits None, and turns metadata={"ticket": "7"} into metadata.ticket=7."""
    query = {name: value for name, value in values.items() if value is not None}
    labels = query.pop("metadata", {})
    return query | {"metadata." + key.removeprefix("metadata."): value for key, value in labels.items()}


def is_temporary(error: Exception) -> bool:
    """A 502 or 504 with a code reports that a tool's server failed, and one without that a proxy did."""
    return not isinstance(error, APIError) or error.status in (429, 503) or (error.status in (502, 504) and not error.code)


class Backoff:
    """The delays between the attempts of one request."""

    def __init__(self, limit: float) -> None:
        self._limit, self._attempts, self._deadline = limit, 0, 0.0

    def next(self, response: httpx.Response | None = None) -> float | None:
        """Returns the delay in seconds, or None if it would end more than limit seconds after the first failure."""
        if self._attempts == 0:
            self._deadline = time.monotonic() + self._limit
        self._attempts += 1
        delay = min(0.1 * 2.0 ** min(self._attempts, 6), 5) * random.uniform(0.5, 1)
        if response is not None:
            delay = max(delay, _retry_after(response.headers.get("Retry-After", "0")))
        return delay if time.monotonic() + delay <= self._deadline else None


def _retry_after(value: str) -> float:
    try:
        return int(value) if value.isdecimal() else parsedate_to_datetime(value).timestamp() - time.time()
    except ValueError:
        return 0


class Stream:
    """A client's position in the events of a Run, across connections."""

    def __init__(self, after: int) -> None:
        self.after = after
        self._text, self._turn, self._buffer = "", 0, bytearray()

    def feed(self, chunk: bytes) -> Iterator[tuple[dict[str, Any], str]]:
        """Yields each event that a chunk completes, with the text of the current response."""
        self._buffer += chunk
        if b"\n" not in chunk:
            return
        *lines, self._buffer = self._buffer.split(b"\n")  # not splitlines: text may contain other line separators
        for line in lines:
            if line.startswith(b"data:"):  # an event has one such line
                yield self._apply(json.loads(line[5:]))

    def _apply(self, event: dict[str, Any]) -> tuple[dict[str, Any], str]:
        self.after, self._turn = event.get("seq", self.after), event.get("turn", self._turn)
        if event["type"] == "text_delta":
            self._text += event.get("text", "")
        elif event["type"] == "text_reset":
            self._text = ""
        elif event["type"] in ("model_call_finished", "run_finished"):
            self._text = ""
            return event, event["text"]
        return event, self._text

    def disconnect(self, run_id: str) -> dict[str, Any] | None:
        """Returns a text_reset if a response was in progress, because the next connection sends it from its start."""
        text, self._text, self._buffer = self._text, "", bytearray()
        return {"type": "text_reset", "run_id": run_id, "turn": self._turn} if text else None
