"""Tests examples/browser-agent with Playwright, Chromium and the filesystem server."""

import os
import shutil
from concurrent.futures import ThreadPoolExecutor
from email.message import Message
from pathlib import Path

import psych_client

from fixture import (
    HANG,
    Call,
    Model,
    check_pins,
    documents,
    equal,
    example_documents,
    follow_readme,
    lasting_store,
    listen,
    locate_launchers,
    outcomes,
    serve,
    until,
)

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


def order(item: str, field: str = "input") -> list[Call]:
    """Returns one response that opens the form, fills it and submits it."""
    fields = [{"name": "Item", "type": "textbox", "target": field, "value": item}]
    return [OPEN, ("browser__browser_fill_form", {"fields": fields}), click("button", "Submit button")]


def approve_backwards(run: psych_client.Run) -> None:
    """Approves the calls of each response, starting with the last, until the Run has completed."""
    while waits := run.result().waits:
        waits[-1].approve()
    equal(run.result().status, "completed")


def expect_orders(*items: str) -> None:
    until(lambda: len(orders) >= len(items))
    equal(sorted(orders), sorted(f"item={item}".encode() for item in items))
    orders.clear()


def submits_only_a_filled_form(ann: psych_client.Client) -> str:
    """Returns the ID of a follow-up that has filled the form again, and waits for the approval of Submit."""
    run = ann.runs.start("shopper", model.script(order("ink", field="button"), order("ink")))
    approve_backwards(run)
    equal(outcomes(ann, run.id), ["ok", "error", "refused", "ok", "ok", "ok"])
    expect_orders("ink")

    run = ann.conversations.send(run.id, model.script(order("paper"), order("paper")))
    while len(waits := run.result().waits) > 1:
        waits[0].approve()
    return run.id


def fills_the_form_again_after_a_restart(ann: psych_client.Client, run_id: str) -> None:
    approve_backwards(ann.runs.get(run_id))
    equal(outcomes(ann, run_id), ["ok", "ok", "refused", "ok", "ok", "ok"])
    expect_orders("paper")


def serves_more_users_than_fit(client: psych_client.Client) -> None:
    fitting = config["tenants"]["acme"]["max_processes"] // len(spec["mcp_servers"])
    users = [f"user{i}" for i in range(2 * fitting)]  # enough for each to take one process, and wait for the other

    def shop(user: str) -> None:
        approve_backwards(client.for_user(user).runs.start("shopper", model.script(order(user))))

    with ThreadPoolExecutor(len(users)) as pool:
        list(pool.map(shop, users))
    expect_orders(*users)


def saves_a_download(ann: psych_client.Client) -> None:
    run = ann.runs.start("shopper", model.script(OPEN, click("a", "Invoice")))
    approve_backwards(run)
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


check_pins(os.environ["BROWSER_SERVER"], os.environ["FILE_SERVER"])
config, spec = example_documents()
(unsafe,) = documents()
locate_launchers(config, os.environ["BROWSER_SERVER"])
config["launchers"]["downloads"]["mounts"][0]["source"] = os.environ["FILE_SERVER"]
# The server's own limits of a few seconds are too short for a busy machine.
config["launchers"]["browser"]["command"] += ["--timeout-action", str(HANG * 1000)]
model = Model()

# The page installs both servers in one directory. The second keeps its own dependencies here, in case their versions differ.
shutil.copytree(os.environ["BROWSER_SERVER"], "both", symlinks=True)
shutil.copytree(os.environ["FILE_SERVER"], "both/files", symlinks=True)
Path("both/node_modules/.bin/mcp-server-filesystem").symlink_to("../../files/node_modules/.bin/mcp-server-filesystem")
with follow_readme(model, servers=os.path.abspath("both")) as output:
    assert "browser__browser_click" in output() and "downloads__read_media_file" in output()

store = lasting_store()
with serve(model, [spec], config | store, "acme", ["delegate", "approver"]) as client:
    saves_a_download(client.for_user("ann"))
    waiting = submits_only_a_filled_form(client.for_user("ann"))
with serve(model, [spec], config | store, "acme", ["delegate", "approver"]) as client:
    fills_the_form_again_after_a_restart(client.for_user("ann"), waiting)
with serve(model, [spec], config, "acme", ["delegate", "approver"]) as client:
    serves_more_users_than_fit(client)
with serve(model, [spec], config | unsafe, "acme", ["delegate", "approver"]) as client:
    holds_only_the_expected_wording(client.for_user("ann"))
