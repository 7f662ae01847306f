"""Uses the gateway and the agent endpoint with version 1 of the SDK. The argument is the runtime's URL."""

import asyncio
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import httpx
from mcp import ClientSession
from mcp.client.streamable_http import streamable_http_client
from mcp.types import ElicitRequestParams, ElicitResult

from scenario import reply_to, use_agent, use_gateway


async def elicit(context: object, params: ElicitRequestParams) -> ElicitResult:
    return ElicitResult(action="accept", content=reply_to(params.model_dump(by_alias=True)))


@asynccontextmanager
async def connect(path: str) -> AsyncIterator[ClientSession]:
    async with (
        httpx.AsyncClient(headers={"Authorization": "Bearer ann"}, timeout=120) as http,
        streamable_http_client(sys.argv[1] + path, http_client=http) as (read, write, _),
        ClientSession(read, write, elicitation_callback=elicit) as session,
    ):
        assert (await session.initialize()).protocolVersion == "2025-11-25"
        await session.send_ping()
        yield session


async def main() -> None:
    async with connect("/mcp/agent") as session:
        await use_gateway((await session.list_tools()).tools, session.call_tool)
    async with connect("/mcp/agent/agent") as session:
        await use_agent((await session.list_tools()).tools, session.call_tool)


asyncio.run(main())
