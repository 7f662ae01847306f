// Tests the backend with the real runtime, a scripted model and the AI SDK's own client.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test, type TestContext } from "node:test";
import { getRequestListener } from "@hono/node-server";
import { AbstractChat, DefaultChatTransport, isToolUIPart, type ChatState, type UIMessage } from "ai";
import { serve } from "psych-client/testing";
import { parse } from "yaml";
import { createApp, sampleWorkspaces } from "./app.js";

const call = (name: string, args: object = {}) => ({ tool_calls: [{ name, arguments: args }] });

/** Starts the backend and the runtime. The Spec needs the backend's port, and the backend needs the runtime's URL. */
async function start(t: TestContext, turns: Record<string, object[]>, tenant = "test") {
  const server = createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;

  const spec = parse(readFileSync("agent.yaml", "utf8").replaceAll("http://127.0.0.1:3000", url));
  const { rules } = parse(readFileSync("runtime.yaml", "utf8"));
  const client = await serve(spec, turns, { config: { rules } });
  t.after(client.close);

  const workspaces = sampleWorkspaces();
  const identity = { issuer: client.issuer, jwksUrl: client.jwksUrl, audience: `${url}/mcp`, tenant };
  server.on("request", getRequestListener(createApp(workspaces, client, identity).fetch));
  const closedIn = () => [...workspaces].filter(([, { tasks }]) => tasks[0].closed).map(([name]) => name);
  return { url, client, closedIn };
}

/** The chat page, as useChat would run it. */
class Page extends AbstractChat<UIMessage> {
  readonly progress: unknown[] = [];

  constructor(api: string, headers: Record<string, string>) {
    const state: ChatState<UIMessage> = {
      status: "ready",
      error: undefined,
      messages: [],
      pushMessage: (message) => state.messages.push(structuredClone(message)),
      popMessage: () => state.messages.pop(),
      replaceMessage: (index, message) => state.messages.splice(index, 1, structuredClone(message)),
      snapshot: structuredClone,
    };
    const transport = new DefaultChatTransport({ api, headers });
    super({ state, transport, onData: ({ data }) => this.progress.push((data as { calls: unknown }).calls) });
  }

  async approve(): Promise<void> {
    const part = this.lastMessage?.parts.findLast(isToolUIPart);
    assert.equal(part?.state, "approval-requested", this.error?.message);
    await this.addToolApprovalResponse({ id: part.approval.id, approved: true });
    await this.sendMessage();
  }

  get answer(): string | undefined {
    return this.error?.message ?? this.lastMessage?.parts.findLast((part) => part.type === "text")?.text;
  }
}

test("researches and closes a task in the open workspace", async (t) => {
  const { url, closedIn } = await start(t, {
    assistant: [call("researcher", { task: "Which task is about the logo?" }), call("tasks__close_task", { id: 1 }), { expect: "Closed", text: "Done." }],
    researcher: [call("tasks__list_tasks"), { expect: "Draw the logo", text: "Task 1." }],
  });
  const page = new Page(`${url}/workspaces/design/chat`, { "Demo-User": "ann" });
  await page.sendMessage({ text: "The logo is finished." });
  assert.deepEqual(page.progress.at(-1), [{ name: "tasks__list_tasks", outcome: "ok" }]);
  assert.deepEqual(closedIn(), []);
  await page.approve();
  assert.deepEqual([page.answer, closedIn()], ["Done.", ["design"]]);
});

test("keeps a user out of another's workspace", async (t) => {
  const { url, closedIn } = await start(t, { assistant: [call("tasks__close_task", { id: 1 }), { expect: "not a member", text: "I may not." }] });
  const forged = { "Psych-Principal-Encoded": "bob", "Psych-Metadata": "workspace=design" };
  const page = new Page(`${url}/workspaces/payroll/chat`, { "Demo-User": "ann", ...forged });
  await page.sendMessage({ text: "Close task 1." });
  await page.approve();
  assert.deepEqual([page.answer, closedIn()], ["I may not.", []]);
});

test("denies a write without a workspace, before it asks for approval", async (t) => {
  const { client } = await start(t, { assistant: [call("tasks__close_task", { id: 1 }), { expect: "no workspace open", text: "Open one." }] });
  const run = await client.forUser("ann").runs.start("assistant", "Close task 1.");
  assert.equal((await run.result()).text, "Open one.");
});

test("rejects a request without a token, and another tenant's token", async (t) => {
  const { url, client } = await start(t, { assistant: [{ text: "Hello." }] }, "acme");
  assert.equal((await fetch(`${url}/mcp`, { method: "POST" })).status, 401);
  const run = await client.forUser("ann").runs.start("assistant", "Hello.");
  await assert.rejects(run.result(), /rejected the credential/);
});
