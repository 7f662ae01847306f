"""Tests a section of docs/guides/schedules.md."""

import base64
import json
import os
import queue
import re
import sys
import types
from email.message import Message
from pathlib import Path
from typing import Any

import psych_client

from fixture import HANG, Call, Model, Server, documents, equal, listen, load, page_text, serve

SECRET = "whsec_" + base64.b64encode(os.urandom(32)).decode()


class Monitor(Model):
    """Follows the page's instructions. It knows the cursor only from its request."""

    newest = 0
    rejects_key = False

    def respond(self, headers: Message, body: bytes) -> tuple[int, str, str]:
        if not body:
            return super().respond(headers, body)
        if self.rejects_key:
            return 401, "application/json", '{"error": {"message": "invalid key"}}'
        messages = json.loads(body)["messages"]
        cursor = f"ticket-{self.newest}"
        is_known = any(cursor in str(message["content"]) for message in messages if message["role"] == "user")
        turns: list[list[Call]] = [[("desk__read", {})]]
        if not is_known:
            turns.append([("write_file", {"path": "/memory/MEMORY.md", "content": cursor})])
        if sum(message["role"] == "tool" for message in messages) < len(turns):
            self.scripts["Check the tickets."] = turns
            return super().respond(headers, body)
        choice = {"delta": {"content": "NOTHING" if is_known else f"New: {cursor}"}, "finish_reason": "stop"}
        return 200, "text/event-stream", f"data: {json.dumps({'choices': [choice]})}\n\ndata: [DONE]\n\n"


posts: list[str] = []
sys.modules["pager"] = types.SimpleNamespace(post=posts.append)  # type: ignore[assignment]
events: queue.Queue[Any] = queue.Queue()
seen: set[str] = set()


def receive(headers: Message, body: bytes) -> tuple[int, str, str]:
    if headers["Webhook-Id"] not in seen:
        seen.add(headers["Webhook-Id"])
        events.put(psych_client.verify_webhook(SECRET, dict(headers), body))
    return 200, "text/plain", ""


model = Monitor()
spec, config = documents()
spec["mcp_servers"][0]["url"] = Server().url
config["tenants"]["acme"]["webhooks"]["monitor"]["url"] = listen(receive)
secrets = Path("secrets.json").absolute()
secrets.touch(0o600)
secrets.write_text(json.dumps({"acme": {"*": {"signing": SECRET}}}))
config["secrets"] = {"file": str(secrets)}
(settings,) = re.findall(r"Schedule it with `(.*?)`", page_text())

with serve(model, [spec], config, "acme", []) as client:
    page = load()
    # The test starts each Run itself, so the schedule's own time must not come.
    schedule = client.api.create_schedule(json.loads(settings) | {"cron": "0 0 29 2 *"})["id"]
    for newest in (7, 7, 9, 9):
        model.newest = newest
        client.api.run_schedule(schedule)
        page.on_event(events.get(timeout=HANG))
    equal(posts, ["New: ticket-7", "New: ticket-9"])

    posts.clear()
    model.rejects_key = True
    for _ in range(5):
        client.api.run_schedule(schedule)
        page.on_event(events.get(timeout=HANG))
    page.on_event(events.get(timeout=HANG))
    equal(sum("run.failed, run_" in post for post in posts), 5)
    assert "Check the monitor: schedule.paused, 5 times in a row have failed" in posts, posts
