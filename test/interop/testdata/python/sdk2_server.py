"""A server on version 2 of the SDK. The arguments are "suite" or "features", and a transport."""

import sys
from typing import Annotated

from mcp.server.caching import CacheHint
from mcp.server.mcpserver import Context, Elicit, Image, MCPServer, Resolve
from mcp.server.mcpserver.exceptions import ToolError
from mcp.server.subscriptions import InMemorySubscriptionBus, ToolsListChanged

import serving
import tools

toolset, transport = sys.argv[1:]
bus = InMemorySubscriptionBus()
server = MCPServer(
    "sdk2",
    instructions=tools.INSTRUCTIONS,
    subscriptions=bus,
    log_level="WARNING",
    # The default TTL is 0, so a list would be fetched every second, and a test could not count the listings.
    cache_hints={"tools/list": CacheHint(ttl_ms=3_600_000)},
)


async def change(command: str, name: str) -> None:
    if command == "add":
        server.add_tool(tools.constant(name))
    else:
        server.remove_tool(name)
    await bus.publish(ToolsListChanged())


def fail() -> str:
    raise ToolError("it broke")


def whoami(ctx: Context) -> str:
    return str(ctx.headers["authorization"])


async def grow(name: str) -> str:
    await change("add", name)
    return "grown"


async def picture(ctx: Context) -> Image:
    await ctx.report_progress(1, 2)
    return Image(data=tools.PIXEL, format="png")


def ask() -> Elicit[tools.Guest]:
    return Elicit("Who is coming?", tools.Guest)


def book(guest: Annotated[tools.Guest, Resolve(ask)]) -> str:
    return f"{guest.name} for {guest.seats}"


async def book_inline(ctx: Context) -> str:
    """Elicit during the call, as servers did before revision 2026-07-28."""
    answer = await ctx.elicit("Who is coming?", tools.Guest)
    return f"{answer.data.name} for {answer.data.seats}" if answer.action == "accept" else answer.action


if toolset == "suite":
    for tool in [tools.echo, tools.add, tools.slow, tools.constant("gone"), tools.constant("counter"), fail, whoami, grow]:
        server.add_tool(tool)
else:
    for tool in [*tools.FEATURES, picture, book, book_inline]:
        server.add_tool(tool)
    for uri, mime_type, read in tools.RESOURCES:
        server.resource(uri, mime_type=mime_type)(read)

if transport == "stdio":
    server.run()
else:
    serving.serve(server.streamable_http_app(), change)
