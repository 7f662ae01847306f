"""Turns a Run's events into text for a reader who can only append."""

from collections.abc import Mapping
from typing import Any

WITHDRAWN = "\n\n[The last response was withdrawn.]"


class Delivery:
    """What a reader has received of a Run's text. After a reconnect the current response arrives again from its start,
    and after a retry it may also have other words."""

    def __init__(self) -> None:
        self.restart(0)

    def restart(self, after: int) -> None:
        self.after = after
        self._is_whole = after == 0
        self._has_text = False
        self._previous = ""  # the last recorded response
        self._set_current("")

    def rewind(self) -> None:
        """Notes that the current response will arrive from its start, as on a new connection."""
        self._set_current("".join(self._current))
        self._arrived = 0

    def advance(self, event: Mapping[str, Any], withdrawn: str) -> str:
        """Returns what to append after an event. withdrawn is the notice."""
        self.after = event.get("seq", self.after)
        text: str = event.get("text", "")
        match event["type"]:
            case "text_reset":
                self.rewind()
            case "text_delta":
                return self._add_delta(text, withdrawn)
            case "model_call_finished":
                chunk = self._extend(text, withdrawn)
                self._previous = text
                self._set_current("")
                return chunk
            case "output_rejected" if self._previous:
                return withdrawn
            case "run_finished" if event["state"] == "completed":
                has_only_final_text = self._is_whole and not self._has_text
                return self._extend(text if has_only_final_text else "", withdrawn)
        return ""

    def _set_current(self, text: str) -> None:
        # The delivered part of the response that is in progress. It is a list, because += would copy a string for each delta.
        self._current = [text]
        self._length = len(text)
        # How much of it has arrived since the response last started. If that is not all, the list has one element.
        self._arrived = len(text)

    def _add_delta(self, delta: str, withdrawn: str) -> str:
        """The cost of a delta must not depend on the text before it, so this compares only what is repeated."""
        if 0 < self._length == self._arrived:
            self._current.append(delta)
            self._length += len(delta)
            self._arrived = self._length
            return delta
        current = self._current[0]
        if current.startswith(delta, self._arrived):
            self._arrived += len(delta)
            return ""
        return self._extend(current[: self._arrived] + delta, withdrawn)

    def _extend(self, text: str, withdrawn: str) -> str:
        notice = ""
        current = "".join(self._current)
        if not text.startswith(current):
            notice = withdrawn
            current = ""
        starts_another = self._has_text and text and not current
        chunk = notice + ("\n\n" if starts_another else "") + text[len(current) :]
        self._set_current(text)
        self._has_text = self._has_text or bool(text)
        return chunk
