"""The HTTP server of both Python sides. It has the two routes of `runtime serve` that a chat uses."""

import asyncio
import json
import os
import socket
import sys
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass

import uvicorn
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import StreamingResponse
from starlette.routing import Route

INSTRUCTIONS = "Help the customer with their orders."


@dataclass(frozen=True)
class Message:
    text: str
    key: str
    """The idempotency key."""
    follows: str | None
    """The run_id with which the previous message finished."""
    retry: bool
    """Whether the client has sent this message before."""


def text_delta(text: str) -> str:
    return f"data: {json.dumps({'type': 'text_delta', 'text': text})}\n\n"


def run_finished(run_id: str, text: str) -> str:
    return f"data: {json.dumps({'type': 'run_finished', 'run_id': run_id, 'text': text})}\n\n"


def announce(line: str) -> None:
    """Tell the benchmark that the process is ready. The process exits when its standard input closes."""
    asyncio.get_running_loop().add_reader(sys.stdin, os._exit, 0)
    print(line)


async def serve(events: Callable[[Message], AsyncIterator[str]]) -> None:
    async def stream(message: Message) -> AsyncIterator[str]:
        try:
            async for event in events(message):
                yield event
        except Exception as error:  # the client would retry a broken stream
            yield run_finished("", repr(error))

    async def post(request: Request) -> StreamingResponse:
        body, headers = await request.json(), request.headers
        message = Message(body["input"], headers["Idempotency-Key"], request.path_params.get("follows"), "Retry" in headers)
        return StreamingResponse(stream(message), media_type="text/event-stream")

    app = Starlette(routes=[Route(path, post, methods=["POST"]) for path in ("/v1/runs", "/v1/conversations/{follows}/messages")])
    listener = socket.create_server(("127.0.0.1", 0), backlog=2048)
    announce(f"http://127.0.0.1:{listener.getsockname()[1]}")
    await uvicorn.Server(uvicorn.Config(app, log_level="warning", access_log=False, timeout_keep_alive=600)).serve([listener])
