"""Tests psych_client.testing, and runs the manual's unit test and its FastAPI backend with it.

TestFunctions in test/e2e/clients runs it in an empty directory, with the manual's directory in DOCS.
"""

import base64
import contextlib
import importlib
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import httpx
import uvicorn
import yaml

import psych_client
from psych_client.testing import serve

BACKEND = Path(os.environ["DOCS"], "../examples/fastapi")
SPEC = {"name": "agent", "model": "m", "client_tools": True}
SECRET = "whsec_" + base64.b64encode(os.urandom(32)).decode()
SHOP = '''
refunds = []

def refund(order: int) -> str:
    refunds.append(order)
    return "refunded"

async def find(user, order):
    return {"order": order, "owner": user}

async def pay_back(user, order, cents, key):
    refunds.append((user, order, cents))
    if order == 13:
        raise TimeoutError("the bank has paid, but did not respond")
    return "refunded"
'''


def example(page: str, containing: str) -> str:
    blocks = re.findall(r"```python\n(.*?)```", Path(os.environ["DOCS"], page).read_text(encoding="utf-8"), re.DOTALL)
    return next(str(block) for block in blocks if containing in block)


def until(condition: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + 120
    while not (value := condition()):
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.05)
    return value


def error_of_start(spec: Any, **variables: str) -> str:
    try:
        with mock.patch.dict(os.environ, variables), serve(spec, [{"text": "Hello"}]):
            raise AssertionError("the runtime has started")
    except psych_client.PsychError as error:
        return str(error)


def explains_why_it_cannot_start() -> None:
    assert "not on the PATH" in error_of_start(SPEC, PATH="", PSYCH_RUNTIME="")
    assert "PSYCH_RUNTIME is 'missing/runtime'" in error_of_start(SPEC, PSYCH_RUNTIME="missing/runtime")
    assert '"modle"' in error_of_start({"name": "agent", "modle": "m"})


def inherits_no_key() -> None:
    """The configuration can be loaded only if the variable is set."""
    config = {"store": "sqlite:${OPENAI_API_KEY}.db"}
    spec = {**SPEC, "model": {"endpoint": "other", "model": "m"}}
    with serve(spec, [{"text": "Hello"}], endpoints=["other"], config=config, env={"OPENAI_API_KEY": "given"}) as client:
        assert client.runs.start("agent", "Hi").result().text == "Hello"
    with contextlib.suppress(httpx.ConnectError):
        raise AssertionError(f"the runtime still responds: {httpx.get(client.url, trust_env=False)}")
    try:
        with mock.patch.dict(os.environ, OPENAI_API_KEY="inherited"), serve(SPEC, [{"text": "Hello"}], config=config):
            raise AssertionError("the key was inherited")
    except psych_client.PsychError as error:
        assert "OPENAI_API_KEY" in str(error), error


def written(config: dict[str, Any], *endpoints: str) -> Any:
    """Returns the runtime's configuration. A stand-in prints it and exits, so a mistake here cannot reach a provider."""
    Path("print-config").write_text("#!/bin/sh\ncat runtime.json\n")
    Path("print-config").chmod(0o700)
    try:
        with mock.patch.dict(os.environ, PSYCH_RUNTIME="./print-config"), serve(SPEC, [], endpoints=endpoints, config=config):
            raise AssertionError("the runtime has started")
    except psych_client.PsychError as error:
        return json.loads(str(error).partition("\n")[2])


def keeps_the_scripted_model() -> None:
    prices = {"prices": {"m": {"input": 1, "output": 2}}}
    free = {"api": "scripted", "script": "script.json", "prices": {"*": {"input": 0, "output": 0}}}
    own = {"a": {"api": "anthropic"}, "b": {"base_url": "http://127.0.0.1:1"}, "c": {"credential": "key"}, "d": {"auth": "aws"}}
    models = {**own, "priced": prices, "empty": {"api": None, "base_url": ""}, "none": None}
    merged = written({"model": prices, "models": models}, "listed", "priced")
    assert merged["model"] == free | prices, merged
    assert merged["models"] == {**own, "listed": free, "priced": free | prices, "empty": free, "none": free}, merged
    assert written({"http": {"public_url": "https://own.invalid/"}})["identity_issuer"] == "https://own.invalid"


def serves_a_sub_agent_with_a_cost_limit_and_identity() -> None:
    helper = {"name": "helper", "description": "Helps.", "spec": {"name": "research", "model": "m"}}
    turns: dict[str, list[dict[str, Any]]] = {
        "agent": [{"tool_calls": [{"name": "helper", "arguments": {"task": "Look."}}]}, {"expect": "Found.", "text": "Done."}],
        "helper": [{"text": "Found."}],
    }
    with serve({**SPEC, "limits": {"max_cost": 1}, "agents": [helper]}, turns) as client:
        first = client.runs.start("agent", "Hi")
        assert first.result().text == "Done."
        assert client.conversations.send(first.id, "Hello", replaces=first.id).result().text == "Done."
        assert httpx.get(f"{client.url}/.well-known/openid-configuration", trust_env=False).json()["issuer"] == client.issuer
        assert len(httpx.get(client.jwks_url, trust_env=False).json()["keys"]) == 1


def passes_the_unit_test() -> None:
    Path("agent.yaml").write_text("{name: agent, model: gpt-6.2-sol, client_tools: true}")
    Path("test_agent.py").write_text(example("guides/testing-agents.md", "psych_client.testing"))
    directory, name = os.path.split(os.environ["PSYCH_RUNTIME"])
    assert name == "runtime"
    environment = os.environ | {"PATH": directory, "PSYCH_RUNTIME": "", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    subprocess.run([sys.executable, "-m", "pytest", "-q", "test_agent.py"], env=environment, check=True)


@contextlib.contextmanager
def serving(app: Any, listener: socket.socket) -> Iterator[None]:
    server = uvicorn.Server(uvicorn.Config(app, log_level="warning"))
    thread = threading.Thread(target=server.run, args=([listener],), daemon=True)
    thread.start()
    yield
    server.should_exit = True
    thread.join()


def refund_turns(order: int, cents: int) -> list[dict[str, Any]]:
    return [
        {"text": "Let me see.", "tool_calls": [{"name": "client__refund", "arguments": {"order": order, "cents": cents}}]},
        {"expect": "refunded", "tool_calls": [{"name": "client__find_order", "arguments": {"order": order}}]},
    ]


def backend_config(url: str) -> dict[str, Any]:
    """Returns the example's rules, and a webhook for the backend at url."""
    return {
        "rules": yaml.safe_load((BACKEND / "runtime.yaml").read_text(encoding="utf-8"))["rules"],
        "tenants": {"test": {"webhooks": {"backend": {"url": url + "/webhook", "credential": "signing"}}}},
    }


def serves_the_backend() -> None:
    """The browser leaves immediately. The rule allows the first refund, and an approver approves the second."""
    shutil.copy(BACKEND / "backend.py", ".")
    turns = [*refund_turns(7, 500), *refund_turns(8, 90000), {"expect": "ann", "text": "Done."}]
    listener = socket.create_server(("127.0.0.1", 0))
    url = f"http://127.0.0.1:{listener.getsockname()[1]}"
    with serve(SPEC, turns, config=backend_config(url), secrets={"signing": SECRET}) as client:
        os.environ |= {"PSYCH_URL": client.url, "PSYCH_TOKEN": client.token, "WEBHOOK_SECRET": SECRET}
        backend = importlib.import_module("backend")
        refunds = backend.shop.refunds
        with serving(backend.app, listener):
            assert httpx.post(url + "/webhook", content=b"{}", trust_env=False, timeout=60).status_code == 401
            with httpx.stream("POST", url + "/chat", params={"text": "Refund both"}, trust_env=False, timeout=60) as response:
                assert next(response.iter_text()).startswith("Let")
            run = client.runs.get(next(client.runs.list())["run_id"])  # it has no tools, so it executes nothing
            until(lambda: any(wait["arguments"].get("cents") == 90000 for wait in run.read()["waits"]))
            assert refunds == [("ann", 7, 500)], refunds
            run.result().waits[0].approve()
            until(lambda: run.read()["status"] == "completed")
        assert refunds == [("ann", 7, 500), ("ann", 8, 90000)], refunds

    # Without a webhook, only the search at the start can find this Run, as after a crash of the backend.
    with serve(SPEC, [*refund_turns(9, 500), {"text": "Done."}]) as client:
        os.environ |= {"PSYCH_URL": client.url, "PSYCH_TOKEN": client.token}
        backend = importlib.reload(backend)
        run = client.for_user("bob").runs.start("agent", "Refund", tools=backend.TOOLS)
        run.result().waits[0].approve()
        until(lambda: [wait["kind"] for wait in run.read()["waits"]] == ["client_tool"] and run.read()["status"] == "suspended")
        with serving(backend.app, socket.create_server(("127.0.0.1", 0))):
            until(lambda: run.read()["status"] == "completed")
        assert refunds[2:] == [("bob", 9, 500)], refunds

    # The browser stays. A small refund is made. A large one waits, and so does the repeat of a small one that has timed out.
    timing_out = refund_turns(13, 500)[0]
    for script, end, made in (
        (refund_turns(10, 500), "Refunded.", [("ann", 10, 500)]),
        (refund_turns(10, 90000), "[This needs approval.]", []),
        ([timing_out, {"tool_calls": timing_out["tool_calls"]}], "[This needs approval.]", [("ann", 13, 500)]),
    ):
        refunds.clear()
        listener = socket.create_server(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        with serve(SPEC, [*script, {"text": "Refunded."}], config=backend_config(url), secrets={"signing": SECRET}) as client:
            os.environ |= {"PSYCH_URL": client.url, "PSYCH_TOKEN": client.token}
            with serving(importlib.reload(backend).app, listener):
                text = httpx.post(url + "/chat", params={"text": "Refund it"}, trust_env=False, timeout=60).text
        assert text == "Let me see.\n\n" + end, text
        assert refunds == made, refunds

    # The scripted model fails this Run before any text.
    with serve(SPEC, [{"expect": "something else", "text": "Done."}]) as client:
        os.environ |= {"PSYCH_URL": client.url, "PSYCH_TOKEN": client.token}
        listener = socket.create_server(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{listener.getsockname()[1]}/chat"
        with serving(importlib.reload(backend).app, listener):
            text = httpx.post(url, params={"text": "Find it"}, trust_env=False, timeout=60).text
        assert "The agent has stopped" in text, text


sys.path.insert(0, os.getcwd())
Path("shop.py").write_text(SHOP)
explains_why_it_cannot_start()
inherits_no_key()
keeps_the_scripted_model()
serves_a_sub_agent_with_a_cost_limit_and_identity()
passes_the_unit_test()
serves_the_backend()
