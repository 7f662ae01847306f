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
        self._current = ""  # the delivered part of the response that is in progress
        self._previous = ""  # the last recorded response

    def advance(self, event: Mapping[str, Any], text: str, withdrawn: str) -> str:
        """Returns what to append after an event. text is that of the current response, and withdrawn is the notice."""
        self.after = event.get("seq", self.after)
        match event["type"]:
            case "text_delta" if not self._current.startswith(text):
                return self._extend(text, withdrawn)
            case "model_call_finished":
                chunk = self._extend(text, withdrawn)
                self._previous = text
                self._current = ""
                return chunk
            case "output_rejected" if self._previous:
                return withdrawn
            case "run_finished" if event["state"] == "completed":
                has_only_final_text = self._is_whole and not self._has_text
                return self._extend(text if has_only_final_text else "", withdrawn)
        return ""

    def _extend(self, text: str, withdrawn: str) -> str:
        notice = ""
        if not text.startswith(self._current):
            notice = withdrawn
            self._current = ""
        starts_another = self._has_text and text and not self._current
        chunk = notice + ("\n\n" if starts_another else "") + text[len(self._current) :]
        self._current = text
        self._has_text = self._has_text or bool(text)
        return chunk
