"""A client for the HTTP API of Psych for Go."""

from . import types
from ._async import AsyncClient, AsyncEvent, AsyncFile, AsyncResult, AsyncRun, AsyncRunEvent, AsyncTextStream, AsyncWaitEvent
from ._errors import (
    APIError,
    AuthenticationError,
    ConflictError,
    ConnectionFailed,
    InvalidRequestError,
    NotFoundError,
    PermissionDeniedError,
    PsychError,
    RunFailed,
    UnavailableError,
    WebhookError,
)
from ._sync import Client, Event, File, Result, Run, RunEvent, TextStream, WaitEvent
from ._toolcall import ToolCall
from ._tools import Tool, ToolError, tool
from ._webhooks import verify_webhook
from ._wire import attachment

__all__ = [
    "APIError",
    "AsyncClient",
    "AsyncEvent",
    "AsyncFile",
    "AsyncResult",
    "AsyncRun",
    "AsyncRunEvent",
    "AsyncTextStream",
    "AsyncWaitEvent",
    "AuthenticationError",
    "Client",
    "ConflictError",
    "ConnectionFailed",
    "Event",
    "File",
    "InvalidRequestError",
    "NotFoundError",
    "PermissionDeniedError",
    "PsychError",
    "Result",
    "Run",
    "RunEvent",
    "RunFailed",
    "TextStream",
    "Tool",
    "ToolCall",
    "ToolError",
    "UnavailableError",
    "WaitEvent",
    "WebhookError",
    "attachment",
    "tool",
    "types",
    "verify_webhook",
]
