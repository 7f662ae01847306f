"""Verification of webhook requests, which follow the Standard Webhooks specification."""

import base64
import hmac
import json
import time
from collections.abc import Mapping
from typing import cast

from . import types
from ._errors import WebhookError

_MIN_KEY_BYTES = 24


def verify_webhook(secret: str, headers: Mapping[str, str], body: bytes, *, tolerance: float = 300) -> types.WebhookEvent:
    """Returns the event in a request's raw body, or raises WebhookError. An event can arrive twice, with one webhook-id."""
    encoded = secret.strip().removeprefix("whsec_").rstrip("=")
    key = base64.b64decode(encoded + "=" * (-len(encoded) % 4), validate=True)
    if len(key) < _MIN_KEY_BYTES:
        raise ValueError('the secret must be "whsec_" followed by at least 24 bytes in base64')
    given = {name.lower(): value for name, value in headers.items()}
    timestamp = given.get("webhook-timestamp", "")
    digest = hmac.digest(key, f"{given.get('webhook-id', '')}.{timestamp}.".encode(errors="replace") + body, "sha256")
    expected = b"v1," + base64.b64encode(digest)
    if not any(hmac.compare_digest(one.encode(errors="replace"), expected) for one in given.get("webhook-signature", "").split()):
        raise WebhookError("the request has no valid signature")
    if not timestamp.isdecimal() or abs(time.time() - int(timestamp)) > tolerance:
        raise WebhookError("the request's timestamp is too far from the current time")
    return cast(types.WebhookEvent, json.loads(body))
