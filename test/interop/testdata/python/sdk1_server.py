"""A server on version 1 of the SDK. The arguments are "suite" or "features", and a transport."""

import contextlib
import sys
import weakref
from typing import Any

import anyio
from mcp.server.fastmcp import Context, FastMCP, Image
from mcp.server.lowlevel import NotificationOptions
from mcp.server.session import ServerSession
from mcp.types import Tool

import serving
import tools

toolset, transport = sys.argv[1:]
counts: weakref.WeakKeyDictionary[ServerSession, int] = weakref.WeakKeyDictionary()


class Server(FastMCP[Any]):
    async def list_tools(self) -> list[Tool]:
        counts.setdefault(self.get_context().session, 0)  # the SDK has no list of sessions
        return list(await super().list_tools())


stateless = transport == "stateless"
server = Server("sdk1", tools.INSTRUCTIONS, stateless_http=stateless, json_response=stateless, log_level="WARNING")
# By default the server declares that its tools never change.
inner = server._mcp_server
options = inner.create_initialization_options(NotificationOptions(tools_changed=not stateless))
setattr(inner, "create_initialization_options", lambda: options)  # noqa: B010


async def change(command: str, name: str) -> None:
    if command == "add":
        server.add_tool(tools.constant(name))
    else:
        server.remove_tool(name)
    for session in [] if stateless else list(counts):
        with contextlib.suppress(anyio.ClosedResourceError, anyio.BrokenResourceError):
            await session.send_tool_list_changed()


def fail() -> str:
    raise ValueError("it broke")


def counter(ctx: Context) -> int:
    counts[ctx.session] = counts.get(ctx.session, 0) + 1
    return counts[ctx.session]


def whoami(ctx: Context) -> str:
    return str(ctx.request_context.request.headers["authorization"])


async def grow(name: str) -> str:
    await change("add", name)
    return "grown"


async def picture(ctx: Context) -> Image:
    await ctx.info("drawing")
    await ctx.report_progress(1, 2)
    return Image(data=tools.PIXEL, format="png")


async def book(ctx: Context) -> str:
    answer = await ctx.elicit("Who is coming?", tools.Guest)
    return f"{answer.data.name} for {answer.data.seats}" if answer.action == "accept" else answer.action


if toolset == "suite":
    for tool in [tools.echo, tools.add, tools.slow, tools.constant("gone"), fail, counter, whoami, grow]:
        server.add_tool(tool)
else:
    for tool in [*tools.FEATURES, picture, book]:
        server.add_tool(tool)
    server.add_tool(book, "book_inline")
    for uri, mime_type, read in tools.RESOURCES:
        server.resource(uri, mime_type=mime_type)(read)

if transport == "stdio":
    server.run()
else:
    serving.serve(server.sse_app() if transport == "sse" else server.streamable_http_app(), change)
