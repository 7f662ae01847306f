"""Receives Alertmanager's notifications and the runtime's webhooks."""

import hmac
import os
from typing import Annotated, Any

import psych_client
from fastapi import FastAPI, Header, HTTPException, Request
from fastapi.concurrency import run_in_threadpool

import oncall

ALERTS_TOKEN = os.environ["ALERTS_TOKEN"]
WEBHOOK_SECRET = os.environ["WEBHOOK_SECRET"]

app = FastAPI()
handled: set[str] = set()  # keep this in your database


@app.post("/alerts", status_code=204)
def alerts(payload: dict[str, Any], authorization: Annotated[str, Header()] = "") -> None:
    if not ALERTS_TOKEN or not hmac.compare_digest(authorization.encode(), f"Bearer {ALERTS_TOKEN}".encode()):
        raise HTTPException(401)
    for alert in payload["alerts"]:
        oncall.on_alert(alert)


@app.post("/webhook", status_code=204)
async def webhook(request: Request) -> None:
    try:
        event = psych_client.verify_webhook(WEBHOOK_SECRET, request.headers, await request.body())
    except psych_client.WebhookError:
        raise HTTPException(401) from None
    event_id = request.headers["webhook-id"]
    if event_id not in handled:
        await run_in_threadpool(oncall.on_event, event)  # if this fails, the runtime sends the event again
        handled.add(event_id)
