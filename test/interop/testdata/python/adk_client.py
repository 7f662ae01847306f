"""Runs the manual's example for ADK and Strands, and prints the agents' responses as JSON.

The arguments are the example's code, a token and a message.
"""

import asyncio
import json
import sys
from typing import Any

from google.adk.runners import InMemoryRunner
from google.genai.types import Content, Part


async def ask_adk(agent: Any, text: str) -> str:
    """Return the text of the final response, which is what an application shows."""
    runner = InMemoryRunner(agent)
    session = await runner.session_service.create_session(app_name=runner.app_name, user_id="ann")
    response = ""
    async for event in runner.run_async(user_id="ann", session_id=session.id, new_message=Content(role="user", parts=[Part(text=text)])):
        assert not event.error_message, event
        if event.is_final_response() and event.content:
            response = "".join(part.text or "" for part in event.content.parts or [])
    return response


async def main(code: str, token: str, text: str) -> None:
    example: dict[str, Any] = {"token": token}
    exec(code, example)
    adk = await ask_adk(example["adk_agent"], text)
    strands = await example["strands_agent"].invoke_async(text)
    print(json.dumps({"adk": adk, "strands": str(strands)}))


asyncio.run(main(*sys.argv[1:]))
