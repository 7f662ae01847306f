"""A chat server on psych-runtime. Arguments: the URLs of the database, the model and the MCP server, and "web" or "worker"."""

import sys
from collections.abc import AsyncIterator

import httpx
import psych_runtime as psych
import uvloop
from psych_runtime.store.postgres import PostgresStore
from psych_runtime.tools.mcp import McpPool, McpTools
from psych_runtime.tools.secrets import InMemorySecretResolver

from serving import INSTRUCTIONS, Message, announce, run_finished, serve, text_delta

SCOPE = psych.Scope(tenant="acme", principal="ann")
# The defaults, 4 Runs and 100 connections, would queue some of the 200 chats.
CONCURRENCY = 256
ATTEMPTS = 10


async def web(store: PostgresStore, tools: str) -> None:
    await store.migrate()
    spec = psych.AgentSpec(
        name="dev",
        instructions=INSTRUCTIONS,
        model=psych.ModelRef(model="unused"),
        mcp_servers=(psych.McpServer(name="s", url=tools, preload=True),),
        limits=psych.Limits(max_history_records=20_000),  # the default drops the start of a long chat
    )
    version = await psych.publish(store, spec)

    async def events(message: Message) -> AsyncIterator[str]:
        for attempt in range(ATTEMPTS):
            key, text = f"{message.key}/{attempt}", ""
            run = await psych.dispatch(
                store, version, SCOPE, input={"message": message.text}, idempotency_key=key, continues=message.follows
            )
            try:
                async for text in psych.stream_text(store, run.run_id, scope=SCOPE):  # each is a whole response
                    yield text_delta(text)
            except psych.RunFailed as failure:
                # dispatch writes a Run and then its first record. If the worker claims the Run in between, it fails.
                if "was given no records" not in str(failure) or attempt == ATTEMPTS - 1:
                    raise
            else:
                yield run_finished(run.run_id, text)
                return

    await serve(events)


async def worker(store: PostgresStore, model: str) -> None:
    transport = psych.HttpTransport(client=httpx.AsyncClient(limits=httpx.Limits(max_connections=CONCURRENCY), timeout=60))
    runtime = psych.Runtime(
        store=store,
        model=psych.OpenAICompatibleClient(base_url=model, transport=transport, scope=SCOPE),
        registry=psych.ToolRegistry(),
        mcp=McpTools(McpPool(transport=psych.HttpTransport(), secrets=InMemorySecretResolver())),
    )
    announce("ready")
    # The lease is as long as that of `runtime serve`. With the default, each recovery would take 30 seconds.
    await psych.Worker(store, runtime, concurrency=CONCURRENCY, lease_seconds=10, heartbeat_seconds=3).run()


async def main(database: str, model: str, tools: str, role: str) -> None:
    async with PostgresStore(dsn=database) as store:
        await (web(store, tools) if role == "web" else worker(store, model))


if __name__ == "__main__":
    uvloop.run(main(*sys.argv[1:]))
