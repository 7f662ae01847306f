"""Uses the gateway and the agent endpoint with version 2 of the SDK and with FastMCP, in both protocol generations.

The argument is the runtime's URL.
"""

import asyncio
import sys

import fastmcp
import httpx2
import mcp
from fastmcp.client.elicitation import ElicitResult as FastResult
from mcp.client.streamable_http import streamable_http_client
from mcp.types import ElicitRequestParams, ElicitResult

from scenario import reply_to, use_agent, use_gateway


async def elicit(context: object, params: ElicitRequestParams) -> ElicitResult:
    return ElicitResult(action="accept", content=reply_to(params.model_dump(by_alias=True)))


async def fast_elicit(message: str, response_type: object, params: ElicitRequestParams, context: object) -> object:
    return FastResult(action="accept", content=reply_to(params.model_dump(by_alias=True)))


async def main() -> None:
    for mode, revision in [("auto", "2026-07-28"), ("legacy", "2025-11-25")]:
        for path, use in [("/mcp/agent", use_gateway), ("/mcp/agent/agent", use_agent)]:
            url = sys.argv[1] + path
            print(mode, url)
            async with (
                httpx2.AsyncClient(headers={"Authorization": "Bearer ann"}, timeout=120) as http,
                mcp.Client(streamable_http_client(url, http_client=http), mode=mode, elicitation_callback=elicit) as client,
            ):
                assert client.protocol_version == revision, client.protocol_version
                await use((await client.list_tools()).tools, client.call_tool)
                if mode == "auto" and use is use_gateway:
                    async with client.listen(tools_list_changed=True):
                        pass
            async with fastmcp.Client(url, auth="ann", mode=mode, elicitation_handler=fast_elicit) as fast:
                assert fast.protocol_version == revision, fast.protocol_version
                await use(await fast.list_tools(), fast.call_tool_mcp)


asyncio.run(main())
