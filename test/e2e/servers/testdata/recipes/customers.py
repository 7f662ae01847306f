"""Tests a section of docs/guides/administration.md. OAUTH_SERVER is the URL of an MCP server that needs a login."""

import contextlib
import os

import psych_client

from fixture import Model, Server, equal, listen, load, outcomes, serve

model = Model()
READ = model.script(("crm__read", {}))
WRITE = model.script(("crm__write", {}))


def user_of(tenant: str) -> psych_client.Client:
    token = root.api.create_token(tenant, {"principal": "backend", "roles": ["delegate", "approver"]})["token"]
    return psych_client.Client(os.environ["PSYCH_URL"], token).for_user("ann")


def start(user: psych_client.Client, script: str) -> psych_client.Run:
    """A turn waits only three seconds for an optional server, which is too short for a busy machine. So connect first."""
    assert user.api.probe("assistant", "crm")["ok"]
    return user.runs.start("assistant", script)


def approve(run: psych_client.Run) -> None:
    run.result().waits[0].approve()
    with contextlib.suppress(psych_client.RunFailed):
        run.result()


def tells_what_a_url_needs() -> None:
    equal(page.needs(Server().url), "nothing")
    equal(page.needs(Server(needs_key=True).url), "key")
    equal(page.needs(listen(lambda *_: (404, "text/html", "<h1>Not found</h1>"))), "unreachable")
    equal(page.needs("not a URL"), "unreachable")
    equal(page.needs(os.environ["OAUTH_SERVER"]), "login")
    equal([spec["name"] for spec in root.api.list_specs(tenant="platform")["specs"]], ["other"])


def gives_each_tenant_its_servers() -> None:
    servers = {"acme": Server(needs_key=True), "globex": Server(needs_key=True)}
    for tenant, server in servers.items():
        wiki = {"name": "wiki", "url": os.environ["OAUTH_SERVER"], "login": True}
        page.publish(tenant, [{"name": "crm", "url": server.url, "key": f"key-of-{tenant}"}, wiki])
    for tenant, server in servers.items():
        equal(start(user_of(tenant), READ).result().text, "done")
        equal(server.keys, {f"key-of-{tenant}"})


def keeps_each_key_at_its_url() -> None:
    old = Server(needs_key=True)
    new = Server(needs_key=True)
    page.publish("edits", [{"name": "crm", "url": old.url, "key": "the-old-key"}])
    ann = user_of("edits")
    waiting = start(ann, WRITE)
    equal(waiting.result().status, "suspended")
    page.publish("edits", [{"name": "crm", "url": new.url, "key": "the-new-key"}])
    approve(waiting)
    equal(start(ann, READ).result().text, "done")
    equal((old.keys, old.calls), ({"the-old-key"}, []))
    equal((new.keys, new.calls), ({"the-new-key"}, ["read"]))
    equal(len(root.api.list_secrets("edits")["secrets"]), 2)


def stops_calls_of_a_removed_server() -> None:
    server = Server()
    page.publish("removes", [{"name": "crm", "url": server.url}])
    ann = user_of("removes")
    first = start(ann, WRITE)
    second = start(ann, WRITE)
    equal([first.result().status, second.result().status], ["suspended"] * 2)

    # A new Spec alone does not stop the call.
    root.api.put_spec("assistant", page.SPEC, tenant="removes", if_match="*")
    approve(first)
    equal(server.calls, ["write"])

    page.publish("removes", [])
    approve(second)
    equal(server.calls, ["write"])
    equal(outcomes(ann, second.id), ["refused"])


def keeps_the_copies_if_the_tenant_is_omitted() -> None:
    with contextlib.suppress(psych_client.ConflictError):
        root.api.put_spec("assistant", page.SPEC)
    ann = user_of("acme")
    run = ann.runs.start("assistant", READ)
    run.result()
    equal(outcomes(ann, run.id), ["ok"])


with serve(model, [{"name": "other", "model": "m"}], {}, "platform", ["admin", "operator", "delegate", "approver"]) as root:
    page = load()
    tells_what_a_url_needs()
    gives_each_tenant_its_servers()
    keeps_each_key_at_its_url()
    stops_calls_of_a_removed_server()
    keeps_the_copies_if_the_tenant_is_omitted()
