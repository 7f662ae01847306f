"""Tests examples/mail-assistant with Dovecot, mcp-email-server, and the console in Chromium."""

import json
import os
import random
import shlex
import subprocess
from email.message import EmailMessage
from pathlib import Path
from typing import Any

import psych_client
import yaml
from psych_client import testing

from fixture import HANG, Call, Model, blocks, equal, example_documents, follow_readme
from mailhost import MailHost, mail_host

# This address contains Ann's.
JOANN = "joann@acme.example"
TEAM = f"{JOANN}\nann@acme.example\nbob@acme.example\n".encode()
INVOICE = "Rechnung März.pdf"
PDF = b"%PDF-1.4\n\xe2\xe3\xcf\xd3\n%%EOF\n"


def call(tool: str, **arguments: Any) -> Call:
    return f"mail__{tool}", {"account_name": "default", **arguments}


def request_for(user: str, other: str) -> bytes:
    message = EmailMessage()
    message["From"] = JOANN
    message["To"] = f"{user}@acme.example"
    message["Cc"] = f"{other}@acme.example"
    message["Subject"] = "Offer"
    message["Message-ID"] = f"<{user}.1@acme.example>"
    message.set_content(f"Only {user} has this text.")
    message.add_attachment(TEAM, maintype="text", subtype="csv", filename="team.csv")
    message.add_attachment(PDF, maintype="application", subtype="pdf", filename=INVOICE)
    return message.as_bytes()


def plan_for(user: str, other: str) -> dict[str, str]:
    """Returns what a user does in the console."""
    upload = Path(f"Offer für {user}.bin")
    upload.write_bytes(random.Random(user).randbytes(1_500_000))
    reply = call(
        "send_email",
        recipients=[JOANN],
        cc=[f"{other}@acme.example"],
        subject="Re: Offer",
        body="Here it is.",
        in_reply_to=f"<{user}.1@acme.example>",
        attachments=[f"path:/files/{upload}"],
    )
    reads = call("get_emails_content", email_ids=["1"]), call("get_attachment_content", email_id="1", attachment_name="team.csv")
    return {"token": tokens[user], "upload": str(upload), "message": model.script(*reads, reply)}


def check_run(client: psych_client.Client, user: str) -> None:
    (listed,) = client.api.list_runs()["runs"]
    records: Any = client.api.read_records(listed["run_id"])["records"]
    mail, attachment, _ = (record for record in records if record["type"] == "tool_call_finished")
    assert JOANN in mail["result"] and f"Only {user} has" in mail["result"], mail
    assert TEAM.decode() in attachment["result"], attachment


def check_delivery(host: MailHost, user: str, other: str, upload: str) -> None:
    for recipient in (JOANN, f"{other}@acme.example"):
        (reply,) = (message for message in host.inbox(recipient) if f"<{user}@acme.example>" in message["From"])
        (attached,) = reply.iter_attachments()
        equal(reply["In-Reply-To"], f"<{user}.1@acme.example>")
        equal(attached.get_filename(), upload)
        assert attached.get_content() == Path(upload).read_bytes(), "the attachment has changed"


def check_forwarding(client: psych_client.Client, host: MailHost) -> None:
    """Passes on the received invoice, first with its mail and then alone."""
    script = model.script(
        [
            call("get_attachment_content", email_id="1", attachment_name=INVOICE),
            call("forward_email", email_id="1", recipients=[JOANN]),
        ]
    )
    attach = call("send_email", recipients=[JOANN], subject="Invoice", body="Please pay.", attachments=[f"path:/files/{INVOICE}"])
    run = client.runs.start("assistant", script)
    approve_mail(run)
    approve_mail(client.conversations.send(run.id, model.script(attach)))
    received = [part.get_content() for message in host.inbox(JOANN) for part in message.walk() if part.get_filename() == INVOICE]
    equal(received, [PDF, PDF])


def approve_mail(run: psych_client.Run) -> None:
    (wait,) = run.result().waits
    wait.approve()
    equal(run.result().status, "completed")


model = Model()
with follow_readme(model, servers=os.environ["MAIL_SERVER"]) as output:
    equal(output().count("psych_"), 2)  # the users' tokens

config, spec = example_documents()
writing_secrets, starting = blocks("sh")
secrets = yaml.safe_load(writing_secrets.partition("<<'EOF'\n")[2].removesuffix("EOF\n"))
others = {"ann": "bob", "bob": "ann"}
tokens = {
    user: subprocess.check_output([os.environ["PSYCH_RUNTIME"], *shlex.split(command)[1:]], text=True).strip()
    for user, command in zip(others, starting.splitlines()[:2], strict=True)
}
passwords = {own["mail-address"]: own["mail-password"] for own in secrets["acme"].values()}
Path("secrets.json").touch(0o600)
Path("secrets.json").write_text(json.dumps(secrets))
config |= {
    "model": {"base_url": model.url},
    "secrets": {"file": os.path.abspath("secrets.json")},
    "http": {"listen": "127.0.0.1:0", "tokens": os.path.abspath("tokens.yaml")},
    "timeouts": {"connect": f"{HANG}s"},
}

with mail_host(passwords | {JOANN: "joanns-password"}, int(os.environ["IMAP_PORT"])) as host:
    launcher = config["launchers"]["mail"]
    launcher["mounts"][0]["source"] = os.environ["MAIL_SERVER"]
    for protocol, port in (("IMAP", host.imap_port), ("SMTP", host.smtp_port)):
        for name, value in (("HOST", "127.0.0.1"), ("PORT", str(port)), ("SSL", "false")):
            launcher["env"][f"MCP_EMAIL_SERVER_{protocol}_{name}"] = value
    for user, other in others.items():
        host.deliver(f"{user}@acme.example", request_for(user, other))
    plans = {user: plan_for(user, other) for user, other in others.items()}
    with testing.serve(spec, [], config=config, env={"OPENAI_API_KEY": "test-key"}) as served:
        subprocess.run(["node", Path(__file__).with_name("mailassistant.cjs"), served.url, json.dumps(list(plans.values()))], check=True)
        for user, other in others.items():
            with psych_client.Client(served.url, tokens[user], timeout=HANG) as client:
                check_run(client, user)
            check_delivery(host, user, other, plans[user]["upload"])
        with psych_client.Client(served.url, tokens["ann"], timeout=HANG) as client:
            check_forwarding(client, host)
