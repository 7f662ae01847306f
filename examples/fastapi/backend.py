"""Streams a chat, and executes the agent's functions even after the browser has left."""

import asyncio
import contextlib
import os
from collections.abc import AsyncGenerator, Callable

import psych_client
from fastapi import BackgroundTasks, FastAPI, HTTPException, Request
from fastapi.responses import StreamingResponse

import shop

client = psych_client.AsyncClient(os.environ["PSYCH_URL"], os.environ["PSYCH_TOKEN"])


@psych_client.tool(read_only=True)
async def find_order(order: int, call: psych_client.ToolCall) -> dict[str, object]:
    """Look up an order."""
    return await shop.find(call.principal, order)


@psych_client.tool
async def refund(order: int, cents: int, call: psych_client.ToolCall) -> str:
    """Refund an order."""
    return await shop.pay_back(call.principal, order, cents, key=call.idempotency_key)


TOOLS: list[Callable[..., object]] = [find_order, refund]


async def continue_run(user: str, run_id: str) -> None:
    """Safe to repeat, because only one process can claim a call."""
    run = client.for_user(user).runs.get(run_id, tools=TOOLS)
    with contextlib.suppress(psych_client.RunFailed):
        await run.result()  # executes the functions


@contextlib.asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncGenerator[None]:
    """A crash may have lost an event that was already acknowledged."""
    suspended = client.runs.list(spec="agent", status="suspended")
    tasks = [asyncio.create_task(continue_run(run["scope"]["principal"], run["run_id"])) async for run in suspended]
    yield
    await asyncio.gather(*tasks)


app = FastAPI(lifespan=lifespan)


async def reply(run: psych_client.AsyncRun) -> AsyncGenerator[str]:
    try:
        stream = run.stream_text()
        async for text in stream:
            yield text
        if not stream.completed:
            yield "\n\n[This needs approval.]"
    except psych_client.RunFailed as failure:
        yield f"\n\n[The agent has stopped: {failure.kind}]"


@app.post("/chat")
async def chat(text: str) -> StreamingResponse:
    run = await client.for_user("ann").runs.start("agent", text, tools=TOOLS)  # take the user from your login
    return StreamingResponse(reply(run))


@app.post("/webhook", status_code=204)
async def webhook(request: Request, background: BackgroundTasks) -> None:
    try:
        event = psych_client.verify_webhook(os.environ["WEBHOOK_SECRET"], request.headers, await request.body())
    except psych_client.WebhookError:
        raise HTTPException(401) from None
    if event["type"] == "run.suspended" and event["data"]["spec"] == "agent":
        background.add_task(continue_run, event["data"]["scope"]["principal"], event["data"]["run_id"])
