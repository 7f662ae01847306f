"""Tests examples/alerts with Alertmanager's payloads and the runtime's webhooks."""

import base64
import contextlib
import json
import os
import queue
import sys
import types
from collections.abc import Iterator
from email.message import Message
from pathlib import Path
from typing import Any

import httpx
import psych_client

from fixture import HANG, Call, Model, Server, equal, example_documents, follow_readme, listen, load, outcomes, serve, until

SECRET = "whsec_" + base64.b64encode(os.urandom(32)).decode()
READ: Call = ("ops__read", {})
WRITE: Call = ("ops__write", {})

model = Model()
posts: queue.Queue[str] = queue.Queue()
sys.modules["pager"] = types.SimpleNamespace(post=posts.put)  # type: ignore[assignment]


@contextlib.contextmanager
def deployment(server: Server, **settings: Any) -> Iterator[Any]:
    """Yields the example's module, which receives the webhooks."""
    seen: set[str] = set()

    def receive(headers: Message, body: bytes) -> tuple[int, str, str]:
        event = psych_client.verify_webhook(SECRET, dict(headers), body)
        if headers["Webhook-Id"] not in seen:
            seen.add(headers["Webhook-Id"])
            page.on_event(event)
        return 200, "text/plain", ""

    config, spec = example_documents()
    config["tenants"]["ops"]["webhooks"]["reports"]["url"] = listen(receive)
    secrets = Path("secrets.json").absolute()
    secrets.touch(0o600)
    secrets.write_text(json.dumps({"ops": {"*": {"signing": SECRET}}}))
    config["secrets"] = {"file": str(secrets)}
    spec |= {"mcp_servers": [{"name": "ops", "url": server.url}], "limits": {"max_turns": 3}}
    with serve(model, [spec], config | settings, "ops", []):
        page = load("oncall.py")
        yield page


def fire(page: Any, *calls: Call, start: str) -> tuple[dict[str, Any], psych_client.Run]:
    alert = {"status": "firing", "fingerprint": "c0ffee", "startsAt": start, "annotations": {"summary": model.script(*calls)}}
    page.on_alert(alert)
    (run,) = page.client.runs.list(metadata={"start": start})
    return alert, page.client.runs.get(run["run_id"])


def next_post() -> str:
    return posts.get(timeout=HANG)


def starts_one_run_for_each_episode(page: Any) -> None:
    alert, _ = fire(page, READ, start="2030-01-01T01:00:00Z")
    equal(next_post(), "done")
    page.on_alert(alert)
    page.on_alert(alert | {"annotations": {"summary": "worse"}})
    page.on_alert(alert | {"status": "resolved"})
    equal(len(list(page.client.runs.list())), 1)


def denies_waits_when_resolved(page: Any, server: Server) -> None:
    alert, run = fire(page, WRITE, start="2030-01-01T02:00:00Z")
    equal(run.result().status, "suspended")
    page.on_alert(alert | {"status": "resolved"})
    equal(run.read()["waits"], [])
    assert "has resolved" in next_post()
    assert "write" not in server.calls


def denies_later_waits_when_resolved(page: Any, server: Server) -> None:
    alert, run = fire(page, WRITE, start="2030-01-01T02:30:00Z")
    equal(run.result().status, "suspended")
    model.scripts["has resolved"] = [[WRITE]]  # the model ignores the message
    page.on_alert(alert | {"status": "resolved"})
    assert "has resolved" in next_post()
    del model.scripts["has resolved"]
    equal(outcomes(page.client, run.id), ["refused"] * 2)
    assert "write" not in server.calls


def resolves_the_earlier_episodes_of_a_flapping_alert(page: Any) -> None:
    alert, run = fire(page, WRITE, start="2030-01-01T02:40:00Z")
    equal(run.result().status, "suspended")
    page.on_alert(alert | {"status": "resolved", "startsAt": "2030-01-01T02:35:00Z"})  # an older episode, delivered late
    page.on_alert(alert | {"status": "resolved", "fingerprint": "decade"})
    equal(len(run.read()["waits"]), 1)
    page.on_alert(alert | {"status": "resolved", "startsAt": "2030-01-01T02:40:00.5Z"})
    equal(run.read()["waits"], [])
    assert "has resolved" in next_post()


def steers_or_cancels_when_resolved(page: Any, server: Server) -> None:
    server.calls.clear()
    working, _ = fire(page, ("ops__read", {"hold": True}), READ, start="2030-01-01T03:00:00Z")
    until(lambda: server.calls)
    queued, _ = fire(page, READ, start="2030-01-01T04:00:00Z")  # the tenant's only slot is taken
    page.on_alert(queued | {"status": "resolved"})
    page.on_alert(working | {"status": "resolved"})
    server.release.set()
    steered, cancelled = sorted([next_post(), next_post()])
    assert "has resolved" in steered, steered
    assert "ended as aborted" in cancelled, cancelled
    equal(server.calls, ["read"])


def reports_after_a_limit(page: Any, server: Server) -> None:
    fire(page, READ, READ, READ, start="2030-01-01T05:00:00Z")
    assert "Report what you found" in next_post()

    # This follow-up tries to call tools, until it fails too.
    server.calls.clear()
    model.scripts["Report what you found"] = [[READ], [WRITE], [READ]]
    _, run = fire(page, READ, READ, READ, start="2030-01-01T06:00:00Z")
    assert "ended as failed, without a report" in next_post()
    del model.scripts["Report what you found"]
    _, report = page.client.conversations.get(run.id)["runs"]
    equal(outcomes(page.client, report["run_id"]), ["refused"] * 3)
    equal(server.calls, ["read"] * 3)


def reports_after_an_expired_approval(page: Any) -> None:
    _, run = fire(page, WRITE, start="2030-01-01T07:00:00Z")
    assert "Report what you found" in next_post()
    equal(run.read()["status"], "abandoned")


def runs_as_its_page_says() -> None:
    with follow_readme(model) as output:
        until(lambda: "REPORT: I read:" in output())
        assert "The disk of db-1 is full" in output()
        backend = f"http://127.0.0.1:{os.environ['BACKEND_PORT']}"
        for path in ("/alerts", "/webhook"):
            for headers in ({}, {"Authorization": "Bearer wrong"}):
                equal(httpx.post(backend + path, json={"alerts": []}, headers=headers, trust_env=False, timeout=HANG).status_code, 401)


runs_as_its_page_says()
ops = Server()
with deployment(ops, serve={"runs_per_tenant": 1}) as backend:
    starts_one_run_for_each_episode(backend)
    denies_waits_when_resolved(backend, ops)
    denies_later_waits_when_resolved(backend, ops)
    resolves_the_earlier_episodes_of_a_flapping_alert(backend)
    steers_or_cancels_when_resolved(backend, ops)
    reports_after_a_limit(backend, ops)
with deployment(ops, approvals={"expire_after": "1s"}) as backend:
    reports_after_an_expired_approval(backend)
