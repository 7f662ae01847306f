"""Calls the agent with the A2A SDK, with and without streaming. The argument is the runtime's URL."""

import asyncio
import sys
import uuid

import httpx
from a2a.client import Client, ClientConfig, create_client
from a2a.helpers import get_artifact_text, get_message_text
from a2a.types import (
    CancelTaskRequest,
    GetTaskRequest,
    ListTasksRequest,
    Message,
    Part,
    Role,
    SendMessageRequest,
    SubscribeToTaskRequest,
    Task,
    TaskState,
)
from a2a.utils.errors import TaskNotCancelableError, TaskNotFoundError

from scenario import script


async def connect(token: str, streaming: bool) -> Client:
    http = httpx.AsyncClient(headers={"Authorization": f"Bearer {token}"}, timeout=120)
    return await create_client(f"{sys.argv[1]}/a2a/agent", ClientConfig(httpx_client=http, streaming=streaming))


async def send(client: Client, text: str, task_id: str = "", context_id: str = "") -> Task:
    """Send a message, and return the task after checking that the events agree with it."""
    message = Message(message_id=str(uuid.uuid4()), role=Role.ROLE_USER, parts=[Part(text=text)], task_id=task_id, context_id=context_id)
    events = [event async for event in client.send_message(SendMessageRequest(message=message))]
    task = await client.get_task(GetTaskRequest(id=events[0].task.id))
    last = events[-1].status_update if events[-1].HasField("status_update") else events[-1].task
    assert last.status.state == task.status.state, (events, task)
    return task


def answer(task: Task) -> str:
    assert task.status.state == TaskState.TASK_STATE_COMPLETED, task
    return str(get_artifact_text(task.artifacts[0]))


def question(task: Task) -> str:
    assert task.status.state == TaskState.TASK_STATE_INPUT_REQUIRED, task
    return str(get_message_text(task.status.message))


async def main() -> None:
    stranger = await connect("bob", streaming=False)
    for streaming in (True, False):
        client = await connect("ann", streaming)
        first = await send(client, script("crm__read {}"))
        assert answer(first) == "read done"

        dropping = await send(client, script("crm__drop {}"), context_id=first.context_id)
        assert "crm__drop" in question(dropping)
        assert answer(await send(client, "approve", dropping.id)) == "drop done"
        listed = await client.list_tasks(ListTasksRequest(context_id=first.context_id))
        assert [task.id for task in listed.tasks] == [dropping.id, first.id], listed

        ask = script('ask_user {"question":"Which colour?"}')
        asking = await send(client, ask)
        assert "Which colour?" in question(asking)
        assert answer(await send(client, "red", asking.id)) == "red"

        waiting = await send(client, ask)
        if streaming:
            events = client.subscribe(SubscribeToTaskRequest(id=waiting.id))
            assert "Which colour?" in question((await anext(events)).task)
        assert (await client.cancel_task(CancelTaskRequest(id=waiting.id))).status.state == TaskState.TASK_STATE_CANCELED
        if streaming:
            assert [event async for event in events][-1].status_update.status.state == TaskState.TASK_STATE_CANCELED

        for caller, error in [(client, TaskNotCancelableError), (stranger, TaskNotFoundError)]:
            try:
                await caller.cancel_task(CancelTaskRequest(id=first.id))
            except error:
                continue
            raise AssertionError(f"no {error}")


asyncio.run(main())
