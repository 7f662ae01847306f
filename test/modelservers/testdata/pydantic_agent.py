"""Runs a Spec's agent on pydantic-ai, with the capabilities of pydantic-ai-harness in place of the runtime's built-in tools.

Usage: python pydantic_agent.py BASE_URL. Each line of standard input is a Task as JSON, and gets one line of output.
"""

import asyncio
import json
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml
from pydantic_ai import Agent, AgentRunError, UsageLimits, capture_run_messages
from pydantic_ai.capabilities import LocalWorkspace
from pydantic_ai.mcp import MCPToolset
from pydantic_ai.messages import ModelMessage, ToolCallPart
from pydantic_ai.models.openai import OpenAIChatModel
from pydantic_ai.providers.openai import OpenAIProvider
from pydantic_ai.toolsets import AbstractToolset
from pydantic_ai.workspaces import LocalWorkspaceBackend
from pydantic_ai_harness import AnnounceCurrentTime, CodeMode, FileSystem, Memory, Skills
from pydantic_ai_harness.memory import FileMemoryStore


@dataclass
class Task:
    directory: str
    token: str
    allowed: list[str] | None
    messages: list[str]


def toolset(server: dict[str, Any], task: Task) -> AbstractToolset[None]:
    """Returns a server's tools under the names that the runtime gives them, such as shop__get_order."""
    tools: AbstractToolset[None] = MCPToolset(server["url"], auth=task.token or None)
    tools = tools.filtered(lambda _, tool: task.allowed is None or tool.name in task.allowed).prefixed(server["name"] + "_")
    return tools if server.get("preload", True) else tools.defer_loading()


def capabilities(spec: dict[str, Any], directory: Path) -> list[Any]:
    found: list[Any] = []
    if spec.get("files"):
        tools = ["list_directory", "read_file", "write_file", "edit_file"]  # those that the runtime has too
        found += [LocalWorkspace(directory / "workspace"), FileSystem(tools=tools)]
    if spec.get("memory"):
        found.append(Memory(FileMemoryStore("memory", workspace=LocalWorkspaceBackend(directory))))
    if "skills" in spec:
        found.append(Skills(spec["skills"], workspace=LocalWorkspaceBackend(directory)))
    if "code_execution" in spec:
        found.append(CodeMode())
    if "time" in spec.get("context", []):
        found.append(AnnounceCurrentTime(timezone=spec["time_zone"]))
    return found


def describe(messages: list[ModelMessage]) -> str:
    return "".join(
        f"{part.part_kind:14} {f'{part.tool_name} {part.args}' if isinstance(part, ToolCallPart) else getattr(part, 'content', part)}\n"
        for message in messages
        for part in message.parts
        if part.part_kind != "instruction-baseline"
    )


async def perform(task: Task, base_url: str) -> dict[str, str]:
    directory = Path(task.directory)
    spec = yaml.safe_load((directory / "agent.yaml").read_text())
    instructions = spec.get("instructions") or (directory / spec["instructions_file"]).read_text()
    if "user" in spec.get("context", []):
        instructions += "The user is ann."
    turns = spec["limits"]["max_turns"]
    agent = Agent(
        OpenAIChatModel(spec["model"]["model"], provider=OpenAIProvider(base_url=base_url, api_key="none")),
        instructions=instructions,
        toolsets=[toolset(server, task) for server in spec.get("mcp_servers", [])],
        capabilities=capabilities(spec, directory),
        model_settings={"temperature": spec["model"]["temperature"], "max_tokens": spec["model"]["max_output_tokens"]},
        retries=turns,  # as in the runtime, only the turn limit ends a series of failed calls
    )
    history: list[ModelMessage] = []
    answer = errors = ""
    for message in task.messages:
        with capture_run_messages() as messages:
            try:
                answer = (await agent.run(message, message_history=history, usage_limits=UsageLimits(request_limit=turns))).output
            except AgentRunError as error:
                answer, errors = "", f"{errors}{error!r}\n"
        history = messages
    return {"answer": answer, "transcript": describe(history) + errors}


if __name__ == "__main__":
    for line in sys.stdin:
        print(json.dumps(asyncio.run(perform(Task(**json.loads(line)), sys.argv[1]))))
