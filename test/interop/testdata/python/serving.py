"""Serves an ASGI application on the loopback port PORT, and reports to the test through the file LOG."""

import asyncio
import json
import os
from collections.abc import Awaitable, Callable

import uvicorn
from starlette.responses import Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

ORIGIN = f"http://127.0.0.1:{os.environ.get('PORT')}"

Change = Callable[[str, str], Awaitable[None]]
"""Adds or removes a tool, as in change("add", "echo"), and notifies the clients."""


def report(**event: object) -> None:
    """Append an event to the log. A stdio server has no log."""
    if path := os.environ.get("LOG"):
        with open(path, "a") as log:
            log.write(json.dumps(event) + "\n")


class Recorder:
    """Reports each request, and executes the test's commands, such as POST /order/cut."""

    def __init__(self, app: ASGIApp, change: Change | None) -> None:
        self.app = app
        self.change = change
        self.streams: set[asyncio.Future[None]] = set()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            await self.app(scope, receive, send)
            return
        if scope["path"].startswith("/order/"):
            await self.execute(*scope["path"].removeprefix("/order/").split())
            await Response(status_code=204)(scope, receive, send)
            return

        received = [await receive()]
        while received[-1].get("more_body"):
            received.append(await receive())
        header = {name.decode(): value.decode() for name, value in scope["headers"]}
        report(
            method=scope["method"],
            path=f"{scope['path']}?{scope['query_string'].decode()}",
            header=header,
            body=b"".join(message.get("body", b"") for message in received).decode(),
        )

        async def replay() -> Message:
            return received.pop(0) if received else await receive()

        response = asyncio.ensure_future(self.app(scope, replay, send))
        if scope["method"] == "GET" or header.get("mcp-method") == "subscriptions/listen":
            self.streams.add(response)
            response.add_done_callback(self.streams.discard)
        await response

    async def execute(self, command: str, name: str = "") -> None:
        if command == "cut":
            # uvicorn aborts the connection of a response that is cancelled.
            streams = list(self.streams)
            for stream in streams:
                stream.cancel()
            await asyncio.gather(*streams, return_exceptions=True)
        elif command in ("add", "remove") and self.change:
            await self.change(command, name)


def serve(app: ASGIApp, change: Change | None = None) -> None:
    """Serve until the process is killed."""
    uvicorn.run(Recorder(app, change), host="127.0.0.1", port=int(os.environ["PORT"]), log_level="warning")
