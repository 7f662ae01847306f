"""Starts a Run for each alert, stops it when the alert resolves, and posts a report however it finishes."""

import contextlib
import json
import os
from datetime import datetime
from typing import Any

import psych_client

from pager import post

client = psych_client.Client(os.environ["PSYCH_URL"], os.environ["PSYCH_TOKEN"])
REPORT = {"report": "yes"}
RESOLVED = "The alert has resolved. Change nothing more, and report."
resolved: set[str] = set()  # keep this in your database


def on_alert(alert: dict[str, Any]) -> None:
    """Takes each item of the payload's alerts."""
    fingerprint = alert["fingerprint"]
    start = alert["startsAt"]
    if alert["status"] == "resolved":
        for run in client.runs.list(metadata={"alert": fingerprint}):
            if datetime.fromisoformat(run["metadata"]["start"]) <= datetime.fromisoformat(start):
                resolve(run["run_id"])
        return
    try:
        metadata = {"alert": fingerprint, "start": start}
        client.runs.start("oncall", json.dumps(alert), metadata=metadata, idempotency_key=f"{fingerprint}-{start}")
    except psych_client.InvalidRequestError as error:
        if error.code != "idempotency_key_reused":
            raise


def resolve(run_id: str) -> None:
    run = client.api.read_run(run_id)
    if run["status"] not in ("running", "suspended"):
        return
    if run["seq"] == 1:  # still queued
        client.api.cancel(run_id)
        return
    client.conversations.send(run_id, RESOLVED, mode="steer", metadata=REPORT, idempotency_key=f"resolved-{run_id}")
    resolved.add(run_id)
    deny_waits(run_id)


def deny_waits(run_id: str) -> None:
    for wait in client.api.read_run(run_id)["waits"]:
        with contextlib.suppress(psych_client.ConflictError):  # it has just been decided
            client.api.deny(run_id, {"call_id": wait["call_id"], "why": RESOLVED})


def on_event(event: psych_client.types.WebhookEvent) -> None:
    """Takes each webhook event, once for each Webhook-Id."""
    run_id = event["data"]["run_id"]
    if event["data"]["spec"] != "oncall":
        return
    if event["type"] != "run.suspended":
        report(run_id)
    elif run_id in resolved:
        deny_waits(run_id)


def report(run_id: str) -> None:
    run = client.api.read_run(run_id)
    if run["status"] in ("failed", "abandoned") and "report" not in run.get("metadata", {}):
        client.conversations.send(run_id, "Report what you found and changed.", metadata=REPORT, idempotency_key=f"report-{run_id}")
    else:
        post(run["text"] or f"{run_id} ended as {run['status']}, without a report.")
