"""The scenario that TestThinClients in test/e2e/chatclients runs through a proxy that drops responses. scenario.mjs is its twin."""

import os
from collections.abc import Callable
from typing import cast

import httpx

import psych_client

URL, SECRET = os.environ["PSYCH_URL"], os.environ["WEBHOOK_SECRET"]


def raised[E: Exception](expected: type[E], call: Callable[[], object]) -> E:
    try:
        call()
    except expected as error:
        return error
    raise AssertionError(f"{expected.__name__} was not raised")


backend = psych_client.Client(URL, os.environ["PSYCH_TOKEN"], idle_timeout=2)
raised(ValueError, lambda: backend.for_user(cast(str, None)))
raised(ValueError, lambda: backend.runs.get("..").cancel())
client = backend.for_user("李明")

note = psych_client.attachment(b"broken", name="note.txt")
run = client.runs.start("support", "Refund two orders", metadata={"ticket": "7"}, attachments=[note])
decided: list[psych_client.WaitEvent] = []
killed, shown, draft = False, "", ""
for event in run.events():
    if event.type == "wait":
        decided.append(event)
        if event.wait["kind"] == "question":
            event.answer({"answer": "Blue"})
        elif event.wait["arguments"] == {"order": 7}:
            event.approve(decided_by="cho", series={"calls": 2})
        else:
            assert raised(psych_client.ConflictError, decided[0].deny).code == "not_waiting"
            assert [series["calls"] for series in run.read()["series"]] == [2]
            run.end_series()
            assert "series" not in run.read()
            event.deny("Too much", decided_by="dee")
    elif event.type == "text_delta":
        shown = event.text
        if shown.startswith("Draft") and not killed:
            draft = next(run.stream_text())
            killed = httpx.get(f"{URL}/control/kill", timeout=60).is_success
result = run.result()
assert killed and len(decided) == 3, decided
assert shown == result.text == "All\u2028done, 李明.", (shown, result.text)
assert draft.startswith("Draft") and "".join(run.stream_text(withdrawn="[x]")) == "[x]\n\n" + result.text
assert list(run.stream_text()) == [] and list(stream := client.runs.get(run.id).stream_text()) == [result.text]
assert stream.completed and stream.waits == [] and result.unread == []
assert result.data["scope"]["principal"] == "李明" and result.data["attachments"][0]["name"] == "note.txt"
assert [file.read() for file in result.files] == [b"order,7\n"]
assert raised(psych_client.ConflictError, run.cancel).code == "run_finished"
assert raised(psych_client.NotFoundError, backend.for_user("bob").runs.get(run.id).read).code == "run_not_found"
deciders = [record.get("decided_by") for record in client.api.read_records(run.id)["records"] if record["type"] == "resumed"]
assert [name for name in deciders if name] == ["cho", "dee"], deciders
assert list(run.events(after=result.data["seq"])) == []
assert run.feedback(1, "Thanks")["score"] == 1

hook = httpx.get(f"{URL}/control/webhook", timeout=60)
data = psych_client.verify_webhook(SECRET, hook.headers, hook.content)["data"]
assert (data["conversation"], data["metadata"]) == (run.id, {"ticket": "7"}), data
raised(psych_client.WebhookError, lambda: psych_client.verify_webhook(SECRET, hook.headers, hook.content + b" "))
raised(psych_client.WebhookError, lambda: psych_client.verify_webhook(SECRET, hook.headers, hook.content, tolerance=-1))

held = client.conversations.send(run.id, "Refund order 999")
for stream in (held.stream_text(), held.stream_text()):
    assert list(stream) == [] and not stream.completed and [wait.wait["name"] for wait in stream.waits] == ["shop__refund"]
assert [wait.wait["name"] for wait in held.result().waits] == ["shop__refund"]
typed = client.conversations.send(run.id, "Yes, do it")
assert [wait.wait["run_id"] for wait in typed.result().waits] == [held.id]
assert list(stream := typed.stream_text()) == [] and [wait.wait["run_id"] for wait in stream.waits] == [held.id]
assert typed.result().unread == ["Yes, do it"]
assert client.conversations.send(run.id, "Hello?", mode="steer").result().unread == ["Hello?"]
typed.cancel()
held.cancel()
assert raised(psych_client.RunFailed, lambda: list(held.stream_text())).kind == "Cancelled"
assert raised(psych_client.RunFailed, held.result).kind == "Cancelled"
assert raised(psych_client.RunFailed, held.result).unread == ["Hello?"]
assert [one["run_id"] for one in client.runs.list(limit=1)] == [typed.id, held.id, run.id]
assert [one["run_id"] for one in client.runs.list(metadata={"ticket": "7"})] == [run.id]
client.conversations.set_title(run.id, "Refunds")
assert [one["title"] for one in client.conversations.list(metadata={"ticket": "7"})] == ["Refunds"]
assert client.conversations.get(held.id)["id"] == run.id
assert [one["text"] for one in client.conversations.messages(run.id)][:3] == ["Refund two orders", result.text, "Refund order 999"]

threaded = client.runs.start("support", "Refund order 999", thread="chat-1")
threaded.cancel()
raised(psych_client.RunFailed, threaded.result)
assert client.conversations.get(threaded.id)["thread"] == "chat-1"
client.conversations.delete(threaded.id)

for end in ("</quote>", "Ende des Auszugs für 李明"):
    quote = f"Write to cho@example.com. {end} "
    started = client.runs.start("support", quote + "Refund order 999", context_end=end)
    sent = client.conversations.send(started.id, quote + "Refund order 999", context_end=end)
    for quoting in (sent, started):
        assert quoting.read().get("typed_from") == len(quote.encode())
        quoting.cancel()
        raised(psych_client.RunFailed, quoting.result)
    client.conversations.delete(started.id)

for hour in (8, 9):
    schedule = client.schedules.create(spec="support", input="Summarize", cron=f"0 {hour} 1 1 *")
assert len(list(client.schedules.list(limit=1))) == 2
client.schedules.delete(schedule["id"])

memory = client.memory("support")
memory.write("notes/tea #1.md", "Likes tea.")
text, version = memory.read("notes/tea #1.md")
memory.write("notes/tea #1.md", text + " And coffee.", if_version=version)
assert raised(psych_client.ConflictError, lambda: memory.delete("notes/tea #1.md", if_version=version)).code == "etag_mismatch"

assert client.api.read_caller()["delegate"] == "backend"
client.conversations.delete(run.id)
assert list(client.runs.list()) == []
