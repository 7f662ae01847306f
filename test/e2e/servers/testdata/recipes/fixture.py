"""Runs the blocks of a guide, or the files of an example, against "runtime serve", with a mock model and mock servers.

recipes_linux_test.go starts each script in an empty directory, with the page's path in GUIDE. SECTION may name one of its headings.
"""

import contextlib
import hashlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
import types
import uuid
from collections.abc import Callable, Iterator
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import psych_client
import yaml
from psych_client import testing

# This many seconds only prevent a hang.
HANG = 240
# An example's files are beside its page.
EXAMPLE = Path(os.environ["GUIDE"]).parent

Handler = Callable[[Message, bytes], tuple[int, str, str] | None]
Call = tuple[str, dict[str, Any]]


def page_text() -> str:
    text = Path(os.environ["GUIDE"]).read_text(encoding="utf-8")
    if heading := os.environ.get("SECTION"):
        _, found, rest = text.partition(f"\n## {heading}\n")
        assert found, f"the page has no section {heading!r}"
        return rest.partition("\n## ")[0]
    return text


def blocks(language: str) -> list[str]:
    return re.findall(rf"```{language}\n(.*?)```", page_text(), re.DOTALL)


def documents() -> list[Any]:
    return [yaml.safe_load(block) for block in blocks("yaml")]


def read_file(name: str) -> str:
    return (EXAMPLE / name).read_text(encoding="utf-8")


def example_documents() -> tuple[Any, Any]:
    """Returns the example's configuration and its Spec. The configuration lacks the fields that a test sets itself."""
    config = yaml.safe_load(read_file("runtime.yaml"))
    for field in ("store", "specs", "model", "secrets", "http"):
        del config[field]
    return config, yaml.safe_load(read_file("agent.yaml"))


def load(name: str = "") -> Any:
    """Executes one of the example's Python files, or else the page's Python code, and returns it as a module."""
    module = types.ModuleType("page")
    source = read_file(name) if name else blocks("python")[0]
    exec(compile(source, name or os.environ["GUIDE"], "exec"), module.__dict__)
    return module


def equal(got: object, want: object) -> None:
    assert got == want, f"got {got!r}, want {want!r}"


def until(condition: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + HANG
    while not (value := condition()):
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.1)
    return value


def listen(handle: Handler) -> str:
    """Serves a handler on loopback, and returns its URL. The handler returns a status, a type and a body, or None to disconnect."""

    class Requests(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            response = handle(self.headers, self.rfile.read(int(self.headers.get("Content-Length", 0))))
            if response is None:
                return
            status, media_type, body = response
            with contextlib.suppress(ConnectionError):  # the runtime has cancelled the request
                self.send_response(status)
                self.send_header("Content-Type", media_type)
                self.send_header("Content-Length", str(len(body.encode())))
                self.end_headers()
                self.wfile.write(body.encode())

        do_GET = do_DELETE = do_POST

        def log_message(self, *_: Any) -> None:
            pass

    server = ThreadingHTTPServer(("127.0.0.1", 0), Requests)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


class Model:
    """A model that makes the calls which the user's latest message names, and then repeats their results."""

    def __init__(self) -> None:
        self.scripts: dict[str, list[list[Call]]] = {}
        self.url = listen(self.respond)

    def script(self, *turns: Call | list[Call]) -> str:
        """Returns the word that makes the model make these calls. A list is one response with several calls."""
        word = f"script{uuid.uuid4().hex}"
        self.scripts[word] = [turn if isinstance(turn, list) else [turn] for turn in turns]
        return word

    def respond(self, _: Message, body: bytes) -> tuple[int, str, str]:
        if not body:
            return 200, "application/json", '{"data": []}'
        text = ""
        turn = 0
        results: list[str] = []
        for message in json.loads(body)["messages"]:
            if message["role"] == "user":
                text = str(message["content"])
                turn = 0
                results = []
            elif message.get("tool_calls"):
                turn += 1
            elif message["role"] == "tool":
                results.append(str(message["content"]))
        turns = next((turns for word, turns in list(self.scripts.items()) if word in text), [])
        choice: dict[str, Any] = {"delta": {"content": "\n".join(results) or f"I read: {text}"}, "finish_reason": "stop"}
        if turn < len(turns):
            calls = []
            for index, (name, arguments) in enumerate(turns[turn]):
                function = {"name": name, "arguments": json.dumps(arguments)}
                calls.append({"index": index, "id": f"call_{uuid.uuid4().hex[:8]}", "type": "function", "function": function})
            choice = {"delta": {"tool_calls": calls}, "finish_reason": "tool_calls"}
        return 200, "text/event-stream", f"data: {json.dumps({'choices': [choice]})}\n\ndata: [DONE]\n\n"


class Server:
    """An MCP server. Its tool "read" is read-only, and "write" is not. A call with {"lose": true} gets no response."""

    def __init__(self, *, needs_key: bool = False) -> None:
        self.needs_key = needs_key
        self.calls: list[str] = []
        self.keys: set[str] = set()
        self.release = threading.Event()  # a call with {"hold": true} waits for this
        self.url = listen(self.respond) + "/mcp"

    def respond(self, headers: Message, body: bytes) -> tuple[int, str, str] | None:
        if not body:
            return 404, "text/plain", ""
        if key := headers.get("Authorization"):
            self.keys.add(key.removeprefix("Bearer "))
        elif self.needs_key:
            return 401, "text/plain", "a key is needed"
        request = json.loads(body)
        if "id" not in request:
            return 202, "text/plain", ""
        reply: dict[str, Any] = {"error": {"code": -32601, "message": "method not found"}}
        if request["method"] == "initialize":
            info = {"name": "mock", "version": "1"}
            reply = {"result": {"protocolVersion": "2025-11-25", "capabilities": {"tools": {}}, "serverInfo": info}}
        elif request["method"] == "tools/list":
            read = {"name": "read", "inputSchema": {"type": "object"}, "annotations": {"readOnlyHint": True}}
            reply = {"result": {"tools": [read, {"name": "write", "inputSchema": {"type": "object"}}]}}
        elif request["method"] == "tools/call":
            self.calls.append(request["params"]["name"])
            arguments = request["params"].get("arguments", {})
            if arguments.get("lose"):
                return None
            if arguments.get("hold"):
                self.release.wait(HANG)
            reply = {"result": {"content": [{"type": "text", "text": "done"}]}}
        return 200, "application/json", json.dumps({"jsonrpc": "2.0", "id": request["id"], **reply})


def check_pins(*directories: str) -> None:
    """Checks that the page's npm command names the versions that are installed in these directories."""
    tested: set[str] = set()
    for directory in directories:
        dependencies = json.loads(Path(directory, "package.json").read_text())["dependencies"]
        tested.update(f"{name}@{version}" for name, version in dependencies.items())
    (packages,) = re.findall(r"npm install --prefix servers (.*)", page_text())
    equal(set(packages.split()) - tested, set())


def lasting_store() -> dict[str, str]:
    """Returns the setting for a new store that outlasts a restart."""
    return {"store": f"sqlite:{os.path.abspath(uuid.uuid4().hex)}.db"}


def locate_launchers(config: dict[str, Any], packages: str) -> None:
    """Makes the mounts absolute, because the configuration is written elsewhere. packages replaces the source "servers"."""
    known = {"servers": packages, "${NODE:-/usr/bin/node}": os.path.realpath(shutil.which("node") or "node")}
    for launcher in config["launchers"].values():
        for mount in launcher["mounts"]:
            mount["source"] = known.get(mount["source"]) or os.path.abspath(mount["source"])
    config["timeouts"] = {"connect": f"{HANG}s"}


@contextlib.contextmanager
def serve(model: Model, specs: list[Any], config: dict[str, Any], tenant: str, roles: list[str]) -> Iterator[psych_client.Client]:
    """Serves a configuration, and sets PSYCH_URL and PSYCH_TOKEN for a backend with these roles."""
    directory = Path(f"deployment-{uuid.uuid4().hex}").absolute()
    (directory / "specs").mkdir(parents=True)
    for spec in specs:
        (directory / "specs" / f"{spec['name']}.json").write_text(json.dumps(spec))
    token = f"psych_{uuid.uuid4().hex}"
    caller = {"sha256": hashlib.sha256(token.encode()).hexdigest(), "tenant": tenant, "principal": "backend", "roles": roles}
    (directory / "tokens.json").write_text(json.dumps([caller]))
    settings = {
        "specs": str(directory / "specs"),
        "model": {"base_url": model.url},
        "http": {"listen": "127.0.0.1:0", "tokens": str(directory / "tokens.json"), "public_url": "https://agents.invalid"},
    }
    with testing.serve({}, [], config=settings | config, env={"OPENAI_API_KEY": "test-key"}) as served:
        os.environ.update(PSYCH_URL=served.url, PSYCH_TOKEN=token)
        with psych_client.Client(served.url, token, timeout=HANG) as client:
            yield client


@contextlib.contextmanager
def follow_readme(model: Model, **servers: str) -> Iterator[Callable[[], str]]:
    """Runs the page's commands in a copy of the example, on free ports. It yields a function that returns their output so far.

    The block "sh install" needs a registry, so it is skipped. servers maps a directory that it would create to the installed one.
    """

    def localize(text: str) -> str:
        return text.replace("8080", os.environ["RUNTIME_PORT"]).replace("8000", os.environ["BACKEND_PORT"])

    directory = Path(f"copy-{uuid.uuid4().hex}").absolute()
    (directory / "bin").mkdir(parents=True)
    # The release archive has only the files that a page links to, so copy no others.
    for name in re.findall(r"\]\((\w+\.(?:py|yaml))\)", page_text()):
        (directory / name).write_text(localize(read_file(name)), encoding="utf-8")
    for name, installed in servers.items():
        (directory / name).symlink_to(installed)
    (directory / "bin" / "runtime").symlink_to(os.environ["PSYCH_RUNTIME"])
    environment = os.environ | {
        "PATH": os.pathsep.join([str(directory / "bin"), os.path.dirname(sys.executable), os.environ["PATH"]]),
        "OPENAI_BASE_URL": model.url,
        "OPENAI_API_KEY": "test-key",
        "PYTHONDONTWRITEBYTECODE": "1",
        "TMPDIR": str(directory),
    }
    log = directory / "output"
    script = "set -e\n" + localize("".join(blocks("sh")))
    with log.open("ab") as output:
        shell = subprocess.Popen(["bash", "-c", script], cwd=directory, env=environment, stdout=output, stderr=output, process_group=0)
    try:
        equal(shell.wait(HANG), 0)
        until(lambda: "HTTP interface is at" in log.read_text())
        yield log.read_text
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)  # the servers that the commands left in the background
        print(log.read_text())


def outcomes(client: psych_client.Client, run_id: str) -> list[str]:
    records: Any = client.api.read_records(run_id)["records"]
    return [record["outcome"] for record in records if record["type"] == "tool_call_finished"]
