"""What every MCP client checks. Each function executes crm__drop once, after an approval."""

import json
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

Call = Callable[[str, dict[str, Any]], Awaitable[Any]]


def script(call: str) -> str:
    """Return the input with which the model makes a call and then repeats its result."""
    return json.dumps([[call]])


def reply_to(request: dict[str, Any]) -> dict[str, Any]:
    """Fill in every field of a form. An approval has none."""
    return dict.fromkeys(request["requestedSchema"]["properties"], "red")


async def expect(call: Call, tool: str, arguments: dict[str, Any], want: str, failed: bool = False) -> dict[str, Any]:
    result: dict[str, Any] = (await call(tool, arguments)).model_dump(by_alias=True)
    assert result["isError"] == failed and want in str(result["content"]), (tool, result)
    return result


async def use_gateway(tools: Sequence[Any], call: Call) -> None:
    assert {"crm__read", "crm__drop", "forms__ask", "forms__sum"} <= {tool.name for tool in tools}, tools
    await expect(call, "crm__read", {"q": "größe"}, "read done")
    await expect(call, "crm__read", {"q": 7}, "schema", failed=True)
    await expect(call, "crm__drop", {}, "drop done")
    await expect(call, "forms__ask", {}, '"colour":"red"')
    assert (await expect(call, "forms__sum", {}, ""))["structuredContent"] == {"sum": 5}


async def use_agent(tools: Sequence[Any], call: Call) -> None:
    assert [tool.name for tool in tools] == ["agent"], tools
    first = await expect(call, "agent", {"input": script("crm__read {}")}, "read done")
    conversation = first["_meta"]["psych/conversation"]
    second = await expect(call, "agent", {"input": script("crm__drop {}"), "conversation": conversation}, "drop done")
    assert second["_meta"]["psych/conversation"] == conversation
    await expect(call, "agent", {"input": script('ask_user {"question":"Which colour?"}')}, "red")
    await expect(call, "agent", {"input": script("forms__ask {}")}, "red")
