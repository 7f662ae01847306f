"""A chat server on LangGraph. Arguments: the URLs of the database, the model and the MCP server, and "default" or "delta"."""

import sys
from collections.abc import AsyncIterator, Sequence
from typing import Annotated, Any

import uvloop
from langchain.agents import AgentState, create_agent
from langchain.mcp import MCPAdapter
from langchain_core.messages import AIMessageChunk, AnyMessage, HumanMessage
from langchain_openai import ChatOpenAI
from langgraph.channels.delta import DeltaChannel
from langgraph.checkpoint.postgres.aio import AsyncPostgresSaver
from psycopg.rows import dict_row
from psycopg_pool import AsyncConnectionPool

from serving import INSTRUCTIONS, Message, run_finished, serve, text_delta


def append(messages: list[AnyMessage], writes: Sequence[list[AnyMessage]]) -> list[AnyMessage]:
    return [*messages, *(message for write in writes for message in write)]


class DeltaState(AgentState):
    """Stores what each step adds. The default state stores all messages in every checkpoint."""

    messages: Annotated[list[AnyMessage], DeltaChannel(append)]


async def main(database: str, model: str, tools: str, state: str) -> None:
    settings = {"autocommit": True, "prepare_threshold": 0, "row_factory": dict_row}
    # The adapter stays open, so that calls share one connection.
    async with AsyncConnectionPool(database, min_size=10, kwargs=settings, open=False) as pool, MCPAdapter(tools) as adapter:
        checkpointer = AsyncPostgresSaver(pool)
        await checkpointer.setup()
        agent = create_agent(
            ChatOpenAI(model="unused", base_url=model, api_key="unused", stream_usage=True),
            await adapter.list_tools(),
            system_prompt=INSTRUCTIONS,
            state_schema=DeltaState if state == "delta" else None,
            checkpointer=checkpointer,
        )

        async def events(message: Message) -> AsyncIterator[str]:
            thread = message.follows or message.key
            config = {"configurable": {"thread_id": thread}}
            update: dict[str, Any] | None = {"messages": [HumanMessage(message.text, id=message.key)]}
            if message.retry and any(stored.id == message.key for stored in (await agent.aget_state(config)).values.get("messages", [])):
                update = None  # continue from the last checkpoint
            answer = ""
            async for mode, event in agent.astream(update, config, stream_mode=["messages", "values"], durability="sync"):
                if mode == "values":
                    answer = event["messages"][-1].text
                elif isinstance(event[0], AIMessageChunk) and event[0].content:
                    yield text_delta(event[0].content)
            yield run_finished(thread, answer)

        await serve(events)


if __name__ == "__main__":
    uvloop.run(main(*sys.argv[1:]))
