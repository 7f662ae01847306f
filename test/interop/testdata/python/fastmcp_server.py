"""A server on FastMCP. The arguments are "suite" or "features", and a transport or "oauth"."""

import sys

from fastmcp import Context, FastMCP
from fastmcp.server.auth.providers.in_memory import InMemoryOAuthProvider
from fastmcp.server.dependencies import get_access_token, get_http_request
from fastmcp.utilities.types import Image
from mcp.server.auth.settings import ClientRegistrationOptions, RevocationOptions
from mcp.types import ElicitRequest, ElicitRequestFormParams, InputRequiredResult

import serving
import tools

toolset, transport = sys.argv[1:]
provider = None
if transport == "oauth":
    provider = InMemoryOAuthProvider(
        base_url=serving.ORIGIN,
        client_registration_options=ClientRegistrationOptions(enabled=True, valid_scopes=["read"]),
        revocation_options=RevocationOptions(enabled=True),
        required_scopes=["read"],
    )
# The default TTL is 0, so a list would be fetched every second, and a test could not count the listings.
server = FastMCP("fastmcp", instructions=tools.INSTRUCTIONS, auth=provider, cache_ttl=3600)


async def change(command: str, name: str) -> None:
    if command == "add":
        server.add_tool(tools.constant(name))
    else:
        server.local_provider.remove_tool(name)
    await server.notify_tools_changed()


def fail() -> str:
    raise ValueError("it broke")


def whoami() -> str:
    return str(get_http_request().headers["authorization"])


async def grow(name: str) -> str:
    await change("add", name)
    return "grown"


async def picture(ctx: Context) -> Image:
    await ctx.info("drawing")
    await ctx.report_progress(1, 2)
    return Image(data=tools.PIXEL, format="png")


def book(ctx: Context) -> str | InputRequiredResult:
    if ctx.input_responses is None:
        form = ElicitRequestFormParams(message="Who is coming?", requested_schema=tools.Guest.model_json_schema())
        return InputRequiredResult(input_requests={"guest": ElicitRequest(params=form)})
    guest = tools.Guest.model_validate(ctx.input_responses["guest"].content)
    return f"{guest.name} for {guest.seats}"


async def book_inline(ctx: Context) -> str:
    """Elicit during the call, as servers did before revision 2026-07-28."""
    answer = await ctx.elicit("Who is coming?", tools.Guest)
    return f"{answer.data.name} for {answer.data.seats}" if answer.action == "accept" else answer.action


async def count(ctx: Context) -> str:
    """Count the calls in the session."""
    calls = (await ctx.get_state("calls") or 0) + 1
    await ctx.set_state("calls", calls)
    return f"call {calls}"


def expire() -> str:
    """Make the caller's access token expire, and keep its refresh token."""
    token = get_access_token()
    assert provider and token
    del provider.access_tokens[token.token]
    return "expired"


if toolset == "suite":
    for tool in [tools.echo, tools.add, tools.slow, tools.constant("gone"), tools.constant("counter"), fail, whoami, grow]:
        server.add_tool(tool)
else:
    for tool in [*tools.FEATURES, picture, book, book_inline, count, expire]:
        server.add_tool(tool)
    for uri, mime_type, read in tools.RESOURCES:
        server.resource(uri, mime_type=mime_type)(read)

if transport == "stdio":
    server.run()
else:
    serving.serve(server.http_app(), change)
