"""The scenario that TestFunctions in test/e2e/clients runs against two nodes. functions.mjs is its twin.

The model makes the calls that its input lists, and then repeats their results.
"""

import asyncio
import datetime
import enum
import errno
import functools
import json
import os
import socket
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from decimal import Decimal
from email.message import Message
from typing import Annotated, Any

import anyio
import httpx
import pydantic

import psych_client
from psych_client import ToolCall, ToolError, tool

URL = os.environ["PSYCH_URL"]
TOKEN = os.environ["PSYCH_TOKEN"]
# A claim is renewed after a third of its lease, so this one survives a busy machine's stall of five seconds.
LEASE = 8
LONGER_THAN_LEASE = 1.5 * LEASE
client = psych_client.Client(URL, TOKEN)
other = psych_client.Client(os.environ["OTHER_URL"], TOKEN)
executed: list[str] = []


class Color(enum.Enum):
    RED = "red"


@dataclass
class Part:
    color: Color
    parts: list[Part] = field(default_factory=list)


class Address(pydantic.BaseModel):
    floor: int = pydantic.Field(gt=0)


@tool(read_only=True)
async def describe(part: Part, to: Address | None, day: Annotated[datetime.date, "The day of delivery"], count: int = 1) -> list[Any]:
    assert part.parts[0].color is Color.RED and isinstance(to, Address)
    return [part.parts[0], to, day, count]


@tool(lease=LEASE)
def pay(seconds: float, call: ToolCall) -> str:
    executed.append(call.idempotency_key)
    print("started", flush=True)
    time.sleep(seconds)
    return "paid"


@tool(name="pay", lease=LEASE)
async def pay_in_loop(seconds: float, call: ToolCall) -> str:
    return pay(seconds, call)  # it blocks the event loop


@tool(read_only=True, lease=LEASE)
def look(call: ToolCall) -> str:
    return pay(600 if len(sys.argv) > 1 else 0, call)


def fail(how: str) -> object:
    if how == "result":
        return object()
    errors = {"tool": ToolError("No such order"), "timeout": httpx.ReadTimeout("hunter2")}
    raise errors.get(how, KeyError("hunter2"))


def calls(*listed: tuple[str, dict[str, Any]]) -> str:
    return json.dumps(listed)


def approved(run: psych_client.Run) -> str:
    """Approves the Run's only call, and returns its ID."""
    run.result().waits[0].approve()
    return run.id


def outcomes(run_id: str) -> list[str]:
    events = [event.data for event in client.runs.get(run_id).events() if event.type == "tool_call_finished"]
    return [event["outcome"] for event in sorted(events, key=lambda event: (len(event["call_id"]), event["call_id"]))]


def converts_arguments_and_results() -> None:
    arguments = {"part": {"color": "red", "parts": [{"color": "red"}]}, "to": {"floor": 2}, "day": "2030-01-02"}
    run = client.runs.start("agent", calls(("describe", arguments)), tools=[describe])
    assert json.loads(run.result().text) == [{"color": "red", "parts": []}, {"floor": 2}, "2030-01-02", 1]
    run = client.conversations.send(run.id, calls(("describe", arguments | {"to": {"floor": 0}})), tools=[describe])
    run.result()
    assert outcomes(run.id) == ["refused"]


def knows_its_user() -> None:
    def charge(account: str, amount: Decimal, call: ToolCall) -> str:
        return f"{account} {amount} {call.tenant}/{call.principal} {call.cancelled}"

    mine = tool(functools.partial(charge, account="mine"), read_only=True)
    run = client.runs.start("agent", '[["charge", {"amount": 0.12345678901234567890123}]]', tools=[mine])
    scope = run.read()["scope"]
    assert run.result().text == f"mine 0.12345678901234567890123 {scope['tenant']}/{scope['principal']} False"
    run = client.runs.start("agent", calls(("charge", {"amount": 1, "account": "yours"})), tools=[mine])
    run.result()
    assert outcomes(run.id) == ["refused"]


def keeps_connections_between_calls() -> None:
    http = httpx.AsyncClient(headers={"Authorization": f"Bearer {TOKEN}"}, trust_env=False)

    @tool(read_only=True)
    async def fetch(attempt: int) -> int:
        return (await http.get(URL + "/v1/caller")).status_code

    text = client.runs.start("agent", calls(*[("fetch", {"attempt": one}) for one in range(4)]), tools=[fetch]).result().text
    assert text.split() == ["200"] * 4, text


def is_suspended_after_a_read_beside_a_held_write() -> None:
    for _ in range(5):
        result = client.runs.start("agent", calls(("look", {}), ("pay", {"seconds": 0})), tools=[look, pay]).result()
        assert result.status == "suspended" and [wait.data["kind"] for wait in result.waits] == ["approval"], result


def cancel_and_wait(call: ToolCall) -> str:
    """Cancels its own Run, and returns once it has been told."""
    other.runs.get(call.run_id).cancel()
    while not call.cancelled:
        time.sleep(0.05)
    return "finished"


@tool(lease=300)
async def finish_write(call: ToolCall) -> str:
    return await asyncio.to_thread(cancel_and_wait, call)


@tool(read_only=True, lease=300)
async def hang_read(call: ToolCall) -> None:
    other.runs.get(call.run_id).cancel()
    await asyncio.Event().wait()


def signals_a_cancellation() -> None:
    async def follow(run_id: str, function: Callable[..., Any]) -> None:
        async with psych_client.AsyncClient(URL, TOKEN) as asynchronous:
            await asynchronous.runs.get(run_id, tools=[function]).result()

    def attempt(function: Any, want: str, asynchronous: bool) -> None:
        run = client.runs.start("agent", calls((function.__name__, {})), tools=[function])
        if function is not hang_read:
            approved(client.runs.get(run.id))
        try:
            asyncio.run(follow(run.id, function)) if asynchronous else run.result()
        except psych_client.RunFailed:
            assert run.read()["status"] == "aborted" and outcomes(run.id) == [want], (function.__name__, outcomes(run.id))
        else:
            raise AssertionError("the cancelled Run has completed")

    functions = [(tool(cancel_and_wait, lease=300), "ok"), (finish_write, "ok"), (hang_read, "unknown")]
    with ThreadPoolExecutor(6) as pool:
        for future in [pool.submit(attempt, *case, asynchronous) for case in functions for asynchronous in (False, True)]:
            future.result()


def reports_exceptions() -> None:
    run = client.runs.start("agent", calls(*[("fail", {"how": how}) for how in ("tool", "other", "timeout", "result")]), tools=[fail])
    for event in run.events():
        if event.type == "wait":
            event.approve()
    text = run.result().text
    assert "No such order" in text and "KeyError" in text and "omitted" in text and "hunter2" not in text, text
    assert outcomes(run.id) == ["error", "error", "unknown", "ok"]
    assert "result_omitted" in [warning["code"] for warning in run.read()["warning_details"]]


def throw(error: BaseException) -> None:
    raise error


def wrap(action: Callable[[], object], how: str) -> None:
    try:
        action()
    except Exception as error:
        if how == "cause":
            raise RuntimeError("failed") from error
        if how == "context":
            raise ToolError("The payment failed")  # noqa: B904
        if how == "suppressed":
            raise ToolError("Nothing was paid") from None
        raise


def recognizes_lost_responses() -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        request = httpx.Request("POST", url)
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        uncertain: list[Callable[[], object]] = [
            lambda: httpx.post(url, timeout=0.05, trust_env=False),
            lambda: direct.open(url, timeout=0.05),
            lambda: asyncio.run(asyncio.wait_for(asyncio.Event().wait(), 0.01)),
            lambda: throw(urllib.error.URLError(OSError(errno.EHOSTUNREACH, "No route to host"))),
            lambda: throw(urllib.error.HTTPError(url, 504, "", Message(), None)),
            lambda: httpx.Response(502, request=request).raise_for_status(),
            lambda: throw(ExceptionGroup("tasks", [KeyError(), ConnectionResetError()])),
        ]
        certain: list[Callable[[], object]] = [
            lambda: httpx.Response(404, request=request).raise_for_status(),
            lambda: throw(FileNotFoundError(errno.ENOENT, "No such file")),
            lambda: throw(type("OrderCancelled", (Exception,), {})()),
            lambda: throw(type("SeatUnavailable", (Exception,), {})()),
        ]

        def attempt(index: int, how: str) -> None:
            wrap([*uncertain, *certain][index], how)

        for how in ("plain", "cause", "context", "suppressed"):
            listed = [("attempt", {"index": index, "how": how}) for index in range(len(uncertain) + len(certain))]
            run = client.runs.start("agent", calls(*listed), tools=[attempt])
            try:
                raise TimeoutError
            except TimeoutError:  # it is not a cause of the function's exceptions
                while waits := run.result().waits:
                    for wait in waits:
                        wait.approve()
            want = ["error" if how == "suppressed" else "unknown"] * len(uncertain) + ["error"] * len(certain)
            assert outcomes(run.id) == want, (how, outcomes(run.id))


def runs_a_blocking_write_once() -> None:
    run_id = approved(client.runs.start("agent", calls(("pay", {"seconds": LONGER_THAN_LEASE})), tools=[pay]))
    with ThreadPoolExecutor() as pool:
        texts = list(pool.map(lambda one: one.runs.get(run_id, tools=[pay]).result().text, [client, other, client]))
    assert texts == ["paid"] * 3 and executed == [f"{run_id}/c0"], (texts, executed)


async def renews_while_the_loop_is_blocked() -> None:
    run_id = approved(client.runs.start("agent", calls(("pay", {"seconds": LONGER_THAN_LEASE})), tools=[pay]))
    async with psych_client.AsyncClient(URL, TOKEN) as asynchronous:
        assert (await asynchronous.runs.get(run_id, tools=[pay_in_loop]).result()).text == "paid"


async def finishes_a_write_whose_caller_is_cancelled(how: str) -> None:
    steps: list[str] = []
    debited = asyncio.Event()

    @tool(lease=LEASE)
    async def transfer(call: ToolCall) -> str:
        steps.append("debit")
        debited.set()
        await asyncio.sleep(LONGER_THAN_LEASE if how == "anyio" else 0.5)  # the claim must still be renewed
        steps.append(f"credit {call.cancelled}")
        return "transferred"

    @tool(read_only=True)
    async def watch() -> None:
        steps.append("watch")

    run = client.runs.start("agent", calls(("transfer", {}), ("watch", {})), tools=[transfer, watch])
    next(event for event in client.runs.get(run.id).events() if event.type == "wait" and event.data["kind"] == "approval").approve()
    while [wait["kind"] for wait in run.read()["waits"]] != ["client_tool"] * 2:
        await asyncio.sleep(0.05)

    async with psych_client.AsyncClient(URL, TOKEN) as asynchronous:
        handle = asynchronous.runs.get(run.id, tools=[transfer, watch])

        async def stream() -> None:
            try:
                async for _ in handle.events():
                    pass
            finally:
                task = asyncio.current_task()
                assert task and task.cancelling() < 5, "AnyIO repeated its cancellation, which keeps a CPU busy"

        if how == "anyio":  # as FastAPI does when a browser disconnects
            async with anyio.create_task_group() as group:
                group.start_soon(stream)
                await debited.wait()
                group.cancel_scope.cancel()
        else:
            task = asyncio.create_task(handle.result())
            await debited.wait()
            while not task.done():
                task.cancel()
                await asyncio.sleep(0.01)
            assert task.cancelled()
    assert steps == ["debit", "credit False"], steps
    assert "c0" not in [wait["call_id"] for wait in run.read()["waits"]], "the cancellation was raised before the result was recorded"
    run.cancel()
    assert outcomes(run.id)[0] == "ok"


async def stops_a_read_whose_caller_is_cancelled() -> None:
    started = asyncio.Event()
    stopped = asyncio.Event()

    @tool(read_only=True)
    async def watch() -> None:
        started.set()
        try:
            await asyncio.Event().wait()
        finally:
            stopped.set()

    async with psych_client.AsyncClient(URL, TOKEN) as asynchronous:
        run = await asynchronous.runs.start("agent", calls(("watch", {})), tools=[watch])
        task = asyncio.create_task(run.result())
        await started.wait()
        task.cancel()
        await asyncio.wait([task])
        assert task.cancelled() and stopped.is_set()
        await run.cancel()


async def orders_writes_and_overlaps_reads() -> None:
    steps: list[str] = []
    both_reads = asyncio.Barrier(2)

    @tool(read_only=True)
    async def meet(number: int) -> None:
        await both_reads.wait()
        steps.append("read")

    async def write(name: str, seconds: float) -> None:
        await asyncio.sleep(seconds)
        steps.append(name)

    writes = [("write", {"name": "create", "seconds": 0.3}), ("write", {"name": "pay", "seconds": 0})]
    run = client.runs.start("agent", calls(*writes, ("meet", {"number": 1}), ("meet", {"number": 2})), tools=[write, meet])
    for wait in client.runs.get(run.id).result().waits:
        wait.approve()
    async with psych_client.AsyncClient(URL, TOKEN) as asynchronous:
        await asynchronous.runs.get(run.id, tools=[write, meet]).result()
    assert steps == ["create", "pay", "read", "read"], steps


def shares_reads_among_workers() -> None:
    all_reads = threading.Barrier(3, timeout=60)

    @tool(read_only=True)
    def meet(number: int) -> int:
        all_reads.wait()
        return number

    run = client.runs.start("agent", calls(*[("meet", {"number": one}) for one in range(3)]), tools=[meet])
    with ThreadPoolExecutor(3) as workers:
        texts = list(workers.map(lambda _: client.runs.get(run.id, tools=[meet]).result().text, range(3)))
    assert [text.split() for text in texts] == [["0", "1", "2"]] * 3, texts


def accepts_a_form_without_fields() -> None:
    sent: list[Any] = []

    def record(request: httpx.Request) -> httpx.Response:
        sent.append(json.loads(request.content)["answer"])
        return httpx.Response(200, json={"run_id": "run_1"})

    api = psych_client.Client(URL, TOKEN, http=httpx.Client(transport=httpx.MockTransport(record))).api
    for params in ({}, {"mode": "form"}, {"mode": "url"}):
        wait = {"run_id": "run_1", "call_id": "c", "seq": 1, "input": {"requests": {"sure": {"params": params}}}}
        psych_client.WaitEvent("wait", wait, "", api).answer({})
    assert [answer["sure"].get("content") for answer in sent] == [{}, {}, None], sent


async def finishes_a_write_whose_claim_is_in_flight() -> None:
    class Transport(httpx.AsyncHTTPTransport):
        async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
            response = await super().handle_async_request(request)
            if request.url.path.endswith("/claim"):
                task.cancel()
                await asyncio.sleep(0)
            return response

    run_id = approved(client.runs.start("agent", calls(("fail", {"how": "result"})), tools=[fail]))
    async with psych_client.AsyncClient(URL, TOKEN, http=httpx.AsyncClient(transport=Transport())) as asynchronous:
        task = asyncio.create_task(asynchronous.runs.get(run_id, tools=[fail]).result())
        await asyncio.wait([task])
    assert task.cancelled() and outcomes(run_id) == ["ok"]


def reports_a_write_whose_loop_is_closed() -> None:
    started = asyncio.Event()

    async def hang() -> None:
        started.set()
        await asyncio.Event().wait()

    async def leave() -> asyncio.Task[object]:
        task = asyncio.create_task(psych_client.AsyncClient(URL, TOKEN).runs.get(run_id, tools=[hang]).result())
        await started.wait()
        return task

    run_id = approved(client.runs.start("agent", calls(("hang", {})), tools=[hang]))
    assert asyncio.run(leave()).cancelled() and outcomes(run_id) == ["unknown"]


def notices_mistakes_in_a_result() -> None:
    async def give(how: str) -> object:
        if how == "timeout":
            try:
                raise httpx.ReadTimeout("hunter2")
            except httpx.ReadTimeout:
                return ToolError("The payment failed")
        return ToolError("No such order") if how == "error" else asyncio.sleep(0)

    async def follow(run_id: str) -> None:
        async with psych_client.AsyncClient(URL, TOKEN) as asynchronous:
            async for event in asynchronous.runs.get(run_id, tools=[give]).events():
                if event.type == "wait":
                    await event.approve()

    for asynchronous in (False, True):
        run = client.runs.start("agent", calls(*[("give", {"how": how}) for how in ("error", "timeout", "await")]), tools=[give])
        if asynchronous:
            asyncio.run(follow(run.id))
        while waits := run.result().waits:
            waits[0].approve()
        assert outcomes(run.id) == ["error", "unknown", "unknown"] and "No such order" in run.result().text


def covers_only_the_messages_that_were_shown() -> None:
    for is_shown in (False, True):
        run = client.runs.start("agent", calls(("pay", {"seconds": 0})), tools=[pay])
        run.result()
        client.conversations.send(run.id, "Do not pay", mode="steer", tools=[pay])
        result = run.result()
        assert result.waits[0].approve(seen=result.data["seq"] if is_shown else None) is is_shown
        run.result()
        assert outcomes(run.id)[0] == ("ok" if is_shown else "refused")


def kill_during_call(run_id: str) -> None:
    with subprocess.Popen([sys.executable, __file__, run_id], stdout=subprocess.PIPE, text=True) as worker:
        assert worker.stdout and worker.stdout.readline() == "started\n"
        worker.kill()


def continues_after_kill() -> None:
    write = approved(client.runs.start("agent", calls(("pay", {"seconds": 600})), tools=[pay]))
    read = client.runs.start("agent", calls(("look", {})), tools=[look]).id
    for run_id in (write, read):
        kill_during_call(run_id)
        other.runs.get(run_id, tools=[pay, look]).result()
    assert outcomes(write) == ["unknown"] and outcomes(read) == ["ok"]
    assert executed == [f"{read}/c0"], executed


def keeps_a_claim_across_a_restart() -> None:
    @tool(lease=300)
    def restart(call: ToolCall) -> str:
        httpx.get(os.environ["RESTART_URL"], timeout=150)
        try:
            other.api.claim_call(call.run_id, {"call_id": call.call_id, "claimant": "second"})
        except psych_client.ConflictError as error:
            return error.code
        return "claimed twice"

    run = client.runs.start("agent", calls(("restart", {})), tools=[restart])
    approved(run)
    assert run.result().text == "not_claimant"


if len(sys.argv) > 1:  # the process that gets killed
    client.runs.get(sys.argv[1], tools=[pay, look]).result()
else:
    for scenario in (converts_arguments_and_results, reports_exceptions, runs_a_blocking_write_once, continues_after_kill):
        executed.clear()
        scenario()
    covers_only_the_messages_that_were_shown()
    knows_its_user()
    keeps_connections_between_calls()
    is_suspended_after_a_read_beside_a_held_write()
    signals_a_cancellation()
    recognizes_lost_responses()
    with ThreadPoolExecutor() as pool:  # two of these outlast a lease
        cancelled = map(finishes_a_write_whose_caller_is_cancelled, ("asyncio", "anyio"))
        list(pool.map(asyncio.run, [renews_while_the_loop_is_blocked(), *cancelled]))
    asyncio.run(stops_a_read_whose_caller_is_cancelled())
    asyncio.run(orders_writes_and_overlaps_reads())
    shares_reads_among_workers()
    accepts_a_form_without_fields()
    asyncio.run(finishes_a_write_whose_claim_is_in_flight())
    reports_a_write_whose_loop_is_closed()
    notices_mistakes_in_a_result()
    keeps_a_claim_across_a_restart()
