"""A server with the defaults of version 1 of the SDK, whose writes fail in several ways.

The arguments are a transport, and a path. If that file exists at the start, the tool tidy is destructive instead of read-only.
"""

import asyncio
import os
import sys

from mcp.server.fastmcp import FastMCP
from mcp.types import ToolAnnotations

import serving

transport, upgrade = sys.argv[1:]
server = FastMCP("shop", json_response=transport == "json", log_level="WARNING")


async def stall() -> str:
    """Make a payment, and respond after the gateway's timeout."""
    serving.report(ran="stall")
    await asyncio.sleep(20)
    return "paid"


def crash() -> str:
    """Make a payment, and exit without a response."""
    serving.report(ran="crash")
    os._exit(1)


def decline() -> str:
    """Fail without making a payment."""
    raise ValueError("the card was declined")


def tidy() -> str:
    """Show or delete old orders, depending on the version."""
    serving.report(ran="tidy")
    return "tidied"


server.add_tool(stall)
server.add_tool(crash)
server.add_tool(decline)
server.add_tool(tidy, annotations=ToolAnnotations(readOnlyHint=not os.path.exists(upgrade)))
if transport == "stdio":
    server.run()
else:
    serving.serve(server.streamable_http_app())
