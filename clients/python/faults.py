"""Checks the client against a server that misbehaves. TestThinClients runs it, and faults.mjs is its twin."""

import asyncio
import json
import logging
import logging.handlers
import pickle
import socket
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, cast

import httpx

import psych_client
from psych_client import APIError, AsyncClient, Client, ConnectionFailed


def raised[E: Exception](expected: type[E], call: Callable[[], object]) -> E:
    try:
        call()
    except expected as error:
        return error
    raise AssertionError(f"{expected.__name__} was not raised")


def mocked(respond: Callable[[httpx.Request], httpx.Response], **options: Any) -> Client:
    http = httpx.Client(transport=httpx.MockTransport(respond), follow_redirects=True)
    return Client("http://127.0.0.1", "token", http=http, **options)


def always(response: httpx.Response) -> Client:
    return mocked(lambda _: response)


def check_unexpected_responses() -> None:
    for response in (
        httpx.Response(302, headers={"Location": "/login?secret"}),
        httpx.Response(200, html="Sign in"),
        httpx.Response(200, json={"login": True}),
    ):
        run = always(response).runs.get("r")
        calls: list[Callable[[], object]] = [run.cancel, run.result, run.events().__next__]
        for call in calls:
            error = raised(APIError, call)
            assert error.status == response.status_code and "secret" not in str(error), error
    raised(APIError, lambda: always(httpx.Response(200, html="Sign in")).memory("m").read("a.md"))
    assert always(httpx.Response(200, text="<html>")).memory("m").read("a.md")[0] == "<html>"


def check_user_leaves_connections_open() -> None:
    backend = always(httpx.Response(200, json={"run_id": "r"}))
    with backend.for_user("ann"):
        pass
    backend.for_user("bob").runs.get("r").cancel()
    backend.close()
    raised(RuntimeError, backend.runs.get("r").cancel)


def check_slow_upload() -> None:
    """A 408 executes nothing, and the link may have stalled only once, so the request is repeated."""
    too_slow = httpx.Response(408, json={"error": {"kind": "DeadlineExceeded", "code": "too_slow", "message": "m"}})
    responses = [too_slow, httpx.Response(200, json={"run_id": "r"})]
    mocked(lambda _: responses.pop(0), retry_for=60).runs.get("r").cancel()
    assert not responses
    error = raised(psych_client.InvalidRequestError, mocked(lambda _: too_slow, retry_for=0).runs.get("r").cancel)
    assert (error.status, error.code) == (408, "too_slow"), error


def check_pickling() -> None:
    run = cast(psych_client.types.Run, {"run_id": "r", "status": "failed", "error": {"kind": "Internal", "message": "m"}})
    for error in (psych_client.ConflictError(409, "m", "code", "kind"), psych_client.RunFailed(run), ConnectionFailed("m", "key")):
        copy = pickle.loads(pickle.dumps(error))
        assert (type(copy), str(copy), vars(copy)) == (type(error), str(error), vars(error))


def check_unreached_server() -> None:
    log = logging.handlers.BufferingHandler(100)
    logging.getLogger("psych_client").addHandler(log)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        started = time.monotonic()
        raised(ConnectionFailed, Client(f"http://127.0.0.1:{closed.getsockname()[1]}", "token").runs.get("r").read)
    assert time.monotonic() - started < 60 and "retrying" in log.buffer[0].getMessage()

    down_until = 0.0

    def restarting(_: httpx.Request) -> httpx.Response:
        if time.monotonic() < down_until:
            raise httpx.ProxyError("down")
        return httpx.Response(200, json={"run_id": "r"})

    backend = mocked(restarting)
    backend.for_user("ann").runs.get("r").read()
    down_until = time.monotonic() + 4
    raised(ConnectionFailed, mocked(restarting, retry_for=0).runs.get("r").read)
    backend.for_user("bob").runs.get("r").read()


class Dripping(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        with suppress(OSError):
            for byte in b'HTTP/1.0 200 OK\r\n\r\n{"run_id": "r"}':
                self.wfile.write(bytes([byte]))
                time.sleep(0.1)


def check_timeout() -> None:
    with ThreadingHTTPServer(("127.0.0.1", 0), Dripping) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        raised(ConnectionFailed, Client(url, "token", timeout=0.5, retry_for=0).runs.get("r").read)
        raised(ConnectionFailed, lambda: asyncio.run(AsyncClient(url, "token", timeout=0.5, retry_for=0).runs.get("r").read()))
        server.shutdown()


def check_run_text() -> None:
    steps = [
        ("text_delta", "Looking.", "Looking."),
        ("model_call_finished", "Looking.", "Looking."),
        ("tool_call_started", "", "Looking."),
        ("text_delta", "Lost", "Looking.\n\nLost"),
        ("text_reset", "", "Looking."),
        ("model_call_finished", "Found.", "Looking.\n\nFound."),
        ("run_finished", "Found.", "Looking.\n\nFound."),
    ]
    stream = "".join(f"data: {json.dumps({'type': kind, 'text': text})}\n\n" for kind, text, _ in steps)
    events = always(httpx.Response(200, headers={"Content-Type": "text/event-stream"}, content=stream)).runs.get("r").events()
    assert [(event.type, event.text, event.run_text) for event in events] == steps


def streamed(script: str) -> str:
    """Returns the text of a Run with these steps. "+a" is a delta, "=a" a recorded response, "/" a reset, "!" a rejected output,
    "|" a broken connection and ".a" the end."""
    kinds = {"+": "text_delta", "=": "model_call_finished", "/": "text_reset", "!": "output_rejected", ".": "run_finished"}
    connections = script.split("|")

    def respond(request: httpx.Request) -> httpx.Response:
        if not request.url.path.endswith("/events"):
            status = "running" if connections else "completed"
            return httpx.Response(200, json={"run_id": "r", "status": status, "seq": 2, "changed_at": "", "text": "", "waits": []})
        events = [{"type": kinds[step[0]], "text": step[1:], "state": "completed"} for step in connections.pop(0).split()]
        stream = "".join(f"data: {json.dumps(event)}\n\n" for event in events)
        return httpx.Response(200, headers={"Content-Type": "text/event-stream"}, content=stream)

    return "".join(mocked(respond).runs.get("r").stream_text(withdrawn="#"))


def check_stream_text() -> None:
    for script, want in {
        "+a +b =ab = +c =c .c": "ab\n\nc",
        "+a +b | +a +bc =abc .abc": "abc",
        "+ab / +a +b +c =abc .abc": "abc",
        "=a +bc | +b +d =bd .bd": "a\n\nbc#\n\nbd",
        "+ab | =a .a": "ab#\n\na",
        "+a / = =b .b": "a#\n\nb",
        "=a ! =b .b": "a#\n\nb",
        "= ! =b .b": "b",
        "+a / .": "a#",
        "= .a": "a",
        "+ab +cd | +a | +abc + +de +f =abcdef .abcdef": "abcdef",
        "+abc | +a +c +c =acc .acc": "abc#\n\nacc",
        "=a + +b | + +b +b =bb .bb": "a\n\nbb",
    }.items():
        assert streamed(script) == want, script
    check_stream_text_is_linear()


def check_stream_text_is_linear() -> None:
    """A long response is not compared with itself for each delta."""
    comparisons = 0

    def count(_frame: object, event: str, function: object) -> None:
        nonlocal comparisons
        text = getattr(function, "__self__", None)
        if event == "c_call" and isinstance(text, str) and text.startswith("§§"):
            comparisons += 1

    long = "§" * 1000
    sys.setprofile(count)
    try:
        assert streamed(f"{'+§ ' * len(long)}={long} .{long}") == long
    finally:
        sys.setprofile(None)
    assert comparisons < 10, comparisons


def check_stream_text_is_a_generator() -> None:
    """A caller may close it, or leave it in a loop. Its connection then closes without waiting for the garbage collector."""
    closed = []

    class Body(httpx.SyncByteStream):
        def __iter__(self) -> Iterator[bytes]:
            yield b'data: {"type": "text_delta", "text": "a"}\n\n'
            raise AssertionError("the stream was read to its end")

        def close(self) -> None:
            closed.append(True)

    def respond(request: httpx.Request) -> httpx.Response:
        if request.url.path.endswith("/events"):
            return httpx.Response(200, headers={"Content-Type": "text/event-stream"}, stream=Body())
        return httpx.Response(200, json={"run_id": "r", "status": "running", "seq": 2, "waits": []})

    stream = mocked(respond).runs.get("r").stream_text()
    assert next(stream) == "a"
    stream.close()
    assert len(closed) == 1 and list(stream) == [] and not stream.completed
    for _ in mocked(respond).runs.get("r").stream_text():
        break
    assert len(closed) == 2


def check_reasoning() -> None:
    """The first connection ends in the middle of the reasoning."""
    connections = [
        [("reasoning_delta", "Lost")],
        [("reasoning_delta", "Hm"), ("reasoning_delta", "m.")]
        + [(kind, "No.") for kind in ("text_delta", "model_call_finished", "run_finished")],
    ]

    def respond(request: httpx.Request) -> httpx.Response:
        if not request.url.path.endswith("/events"):
            return httpx.Response(200, json={"run_id": "r", "status": "running", "seq": 2})
        stream = "".join(f"data: {json.dumps({'type': kind, 'text': text})}\n\n" for kind, text in connections.pop(0))
        return httpx.Response(200, headers={"Content-Type": "text/event-stream"}, content=stream)

    seen = [(event.reasoning, event.run_text) for event in mocked(respond).runs.get("r").events()]
    assert seen == [("Lost", ""), ("", ""), ("Hm", ""), ("Hmm.", ""), ("Hmm.", "No."), ("Hmm.", "No."), ("", "No.")], seen


def check_datetime() -> None:
    schedules = mocked(lambda request: httpx.Response(200, content=request.content)).schedules
    assert schedules.create(spec="s", input="i", at=datetime(2040, 1, 2, tzinfo=UTC))["at"] == "2040-01-02T00:00:00+00:00"
    raised(ValueError, lambda: schedules.create(spec="s", input="i", at=datetime(2040, 1, 2)))


class Listing:
    """Serves the Runs count to 1. A Run's ID is also its time."""

    def __init__(self, count: int) -> None:
        self.ids = set(range(1, count + 1))
        self.requests = 0
        self.code = "run_not_found"
        self.runs = mocked(self.respond).runs

    def respond(self, request: httpx.Request) -> httpx.Response:
        self.requests += 1
        before = int(request.url.params.get("before", 0))
        if before and before not in self.ids:
            return httpx.Response(404, json={"error": {"kind": "", "code": self.code, "message": "m"}})
        ids = sorted((one for one in self.ids if not before or one < before), reverse=True)
        runs = []
        for one in ids[: int(request.url.params["limit"])]:
            at = datetime.fromtimestamp(one, UTC).isoformat()
            runs.append({"run_id": str(one), "started_at": at, "changed_at": at})
        return httpx.Response(200, json={"runs": runs})


def check_lists() -> None:
    listing = Listing(7)
    runs = listing.runs.list(limit=1)
    assert next(runs)["run_id"] == "7" and listing.requests == 1
    raised(APIError, listing.runs.list(limit=1, before="9").__next__)
    listing.ids.remove(7)
    listing.code = ""  # a proxy's 404
    raised(APIError, runs.__next__)

    for replaced in ("7654321", "5", "65432", "1"):
        listing = Listing(7)
        seen = ""
        for run in listing.runs.list(limit=3):
            seen += run["run_id"]
            if run["run_id"] in replaced:
                listing.ids.remove(int(run["run_id"]))
                listing.ids.add(int(run["run_id"]) + 100)
        assert seen == "7654321", (replaced, seen)

    # If all remembered cursors are deleted, continuing from the start would repeat items.
    listing = Listing(3000)
    runs = listing.runs.list(limit=1000)
    for _ in range(3000):
        next(runs)
    listing.ids = {3000}
    raised(APIError, runs.__next__)


def check_shortened_conversations() -> None:
    """A conversation outlives its last Run, which is its cursor."""
    conversations: dict[str, list[int]] = {}

    def respond(request: httpx.Request) -> httpx.Response:
        before = int(request.url.params.get("before", 0))
        if before and not any(before in runs for runs in conversations.values()):
            return httpx.Response(404, json={"error": {"kind": "", "code": "run_not_found", "message": "m"}})
        at = "2040-01-02T00:00:00Z"
        page = []
        for name, runs in sorted(conversations.items(), key=lambda item: item[1][-1], reverse=True):
            if not before or runs[-1] < before:
                page.append({"id": name, "last_run_id": str(runs[-1]), "started_at": at, "changed_at": at})
        return httpx.Response(200, json={"conversations": page[:2]})

    for shortened in ("cba", "b", "c"):
        for resends in (False, True):
            conversations.update(a=[1, 4], b=[2, 5], c=[3, 6])
            seen = ""
            for conversation in mocked(respond).conversations.list():
                name = conversation["id"]
                assert name not in seen, (shortened, seen, name)
                seen += name
                if name in shortened:
                    deleted = conversations[name].pop()
                    if resends:
                        conversations[name].append(deleted + 100)
            assert seen == "cba", (shortened, seen)


def mistakes(client: Client, event: psych_client.RunEvent) -> None:
    """Never runs. mypy fails if it does not find the mistake that a comment ignores."""
    event.approve()  # type: ignore[union-attr]
    client.runs.list(status="suspnded")  # type: ignore[arg-type]
    client.runs.list(state="suspended")  # type: ignore[call-arg]
    if event.type == "text_detla":  # type: ignore[comparison-overlap]
        pass
    if event.type == "tool_call_finished":
        print(event.data["outcom"])  # type: ignore[typeddict-item]
    if event.type == "wait":
        print(event.data["call"])  # type: ignore[typeddict-item]
        event.approve()


check_unexpected_responses()
check_user_leaves_connections_open()
check_slow_upload()
check_pickling()
check_unreached_server()
check_timeout()
check_run_text()
check_stream_text()
check_stream_text_is_a_generator()
check_reasoning()
check_datetime()
check_lists()
check_shortened_conversations()
