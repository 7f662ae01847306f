"""Tests docs/guides/browser-agent.md with Playwright, Chromium and the filesystem server."""

import os
from email.message import Message
from pathlib import Path

import psych_client

from fixture import HANG, Call, Model, documents, equal, listen, locate_launchers, serve, until

INVOICE = "%PDF-1.4 one pen"
orders: list[bytes] = []


def show_invoice(_: Message, __: bytes) -> tuple[int, str, str]:
    return 200, "application/octet-stream", INVOICE


invoice = listen(show_invoice) + "/invoice.pdf"


def show_shop(_: Message, order: bytes) -> tuple[int, str, str]:
    if order:
        orders.append(order)
    form = '<form method="post"><input name="item" value="pen"><button>Submit</button></form>'
    return 200, "text/html", f'{form}<a href="{invoice}">Invoice</a>'


OPEN: Call = ("browser__browser_navigate", {"url": listen(show_shop)})


def click(target: str, element: str) -> Call:
    return "browser__browser_click", {"target": target, "element": element}


def saves_a_download(ann: psych_client.Client) -> None:
    run = ann.runs.start("shopper", model.script(OPEN, click("a", "Invoice")))
    while waits := run.result().waits:
        waits[0].approve()
    until(lambda: [path for path in Path("downloads").rglob("invoice.pdf") if path.read_text() == INVOICE])

    copying = ann.conversations.send(run.id, model.script(("downloads__read_media_file", {"path": "/out/invoice.pdf"})))
    equal(copying.result().status, "completed")
    (file,) = copying.read()["files"]
    equal(ann.api.download_file(copying.id, file["path"].removeprefix("/files/")).decode(), INVOICE)


def holds_only_the_expected_wording(ann: psych_client.Client) -> None:
    run = ann.runs.start("shopper", model.script(OPEN, click("button", "Submit button")))
    (wait,) = run.result().waits
    wait.deny()
    equal(run.result().status, "completed")
    equal(orders, [])

    typing: Call = ("browser__browser_type", {"target": "input", "text": "ink", "submit": True})
    for call in (click("button", "Confirm button"), typing):
        equal(ann.conversations.send(run.id, model.script(call)).result().status, "completed")
    until(lambda: len(orders) == 2)
    equal(orders, [b"item=pen", b"item=ink"])


config, spec, unsafe = documents()
locate_launchers(config, os.environ["BROWSER_SERVER"])
config["launchers"]["downloads"]["mounts"][0]["source"] = os.environ["FILE_SERVER"]
# The server's own limits of a few seconds are too short for a busy machine.
config["launchers"]["browser"]["command"] += ["--timeout-action", str(HANG * 1000)]
model = Model()

with serve(model, [spec], config, "acme", ["delegate", "approver"]) as client:
    saves_a_download(client.for_user("ann"))
with serve(model, [spec], config | unsafe, "acme", ["delegate", "approver"]) as client:
    holds_only_the_expected_wording(client.for_user("ann"))
