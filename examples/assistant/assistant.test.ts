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
import { createApp, sampleWorkspaces } from "./app.ts";
import { chatRoutes } from "./chat.ts";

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
  const app = createApp(workspaces, client, identity);
  const tools = { ready: Promise.resolve() }; // a test replaces this to keep a Run in progress
  server.on("request", getRequestListener(async (request) => {
    if (request.url.endsWith("/mcp")) await tools.ready;
    return app.fetch(request);
  }));
  const closedIn = () => [...workspaces].filter(([, { tasks }]) => tasks[0].closed).map(([name]) => name);
  return { url, client, closedIn, tools };
}

/** Returns a function that sends a user's request to a route of the chat. With a body, it is a POST. */
function browser(url: string, user: string, headers: Record<string, string> = {}) {
  return (path: string, body?: object) =>
    fetch(`${url}/workspaces/design/chat${path}`, {
      method: body ? "POST" : "GET",
      headers: { "Demo-User": user, ...headers },
      body: JSON.stringify(body),
    });
}

const json = async (response: Promise<Response>) => (await response).json();
const firstMessage = { id: "chat-1", messages: [{ id: "m1", role: "user", parts: [{ type: "text", text: "Close task 1." }] }] };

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

test("tells the model when the workspace changes", async (t) => {
  const { url } = await start(t, { assistant: [{ expect: '"workspace":"design"', text: "One." }, { expect: '"workspace":"payroll"', text: "Two." }] });
  const page = new Page(`${url}/workspaces/design/chat`, { "Demo-User": "ann" });
  await page.sendMessage({ text: "Hello." });
  const next = { id: "m2", role: "user", parts: [{ type: "text", text: "And here?" }] };
  const request = { method: "POST", headers: { "Demo-User": "ann" }, body: JSON.stringify({ id: page.id, messages: [...page.messages, next] }) };
  assert.equal((await fetch(`${url}/workspaces/${"w".repeat(513)}/chat`, request)).status, 400);
  assert.match(await (await fetch(`${url}/workspaces/payroll/chat`, request)).text(), /Two\./);
});

test("continues a response after a reload", async (t) => {
  const { url, client, tools } = await start(t, { assistant: [{ text: "Done." }] });
  const held = Promise.withResolvers<void>();
  tools.ready = held.promise;
  const ann = browser(url, "ann");
  const first = await ann("", firstMessage);
  await first.body?.cancel();

  const { messages, running } = await json(ann("/chat-1/messages"));
  assert.deepEqual([messages[0].parts, running], [firstMessage.messages[0].parts, first.headers.get("Psych-Run")]);
  held.resolve();
  await client.forUser("ann").runs.get(running).result(); // it finishes before the page has reconnected
  assert.match(await (await browser(url, "ann", { "Psych-Run": running })("/chat-1/stream")).text(), /Done\./);
  assert.equal((await ann("/chat-1/stream")).status, 204);
});

test("lets only its own user read or stop a thread", async (t) => {
  const { url } = await start(t, { assistant: [call("tasks__close_task", { id: 1 })] });
  const ann = browser(url, "ann");
  const first = await ann("", firstMessage);
  await first.text();
  const run = String(first.headers.get("Psych-Run"));

  const bob = browser(url, "bob", { "Psych-Principal-Encoded": "ann", "Psych-Run": run });
  for (const thread of ["chat-1", run]) { // a conversation's ID names its thread too
    assert.deepEqual(await json(bob(`/${thread}/messages`)), { messages: [] });
    assert.equal((await bob(`/${thread}/stream`)).status, 204);
    assert.deepEqual(await json(bob(`/${thread}/cancel`, {})), {});
  }
  assert.equal((await bob(`/runs/${run}/briefing`)).status, 404);
  assert.equal((await browser(url, "")("/chat-1/messages")).status, 401);
  assert.deepEqual(await json(ann("/chat-1/cancel", {})), { run_id: run });
});

test("rejects an ID that would select another route", async (t) => {
  const ann = browser((await start(t, { assistant: [{ text: "Hello." }] })).url, "ann");
  for (const id of ["../../../runs?", "../../../runs/run_1", "chat-1\n"].map(encodeURIComponent)) {
    const responses = await Promise.all([ann(`/${id}/messages`), ann(`/${id}/stream`), ann(`/${id}/cancel`, {}), ann(`/runs/${id}/briefing`)]);
    assert.deepEqual(responses.map(({ status }) => status), [400, 400, 400, 400]);
  }
  assert.equal((await ann("/chat-1/records")).status, 404);
});

test("shows after Regenerate that the call was already sent", async (t) => {
  const { url } = await start(t, { assistant: [call("tasks__close_task", { id: 1 }), { text: "Done." }] });
  const page = new Page(`${url}/workspaces/design/chat`, { "Demo-User": "ann" });
  const briefing = () => json(browser(url, "ann")(`/runs/${page.lastMessage?.id}/briefing`));
  await page.sendMessage({ text: "Close task 1." });
  assert.deepEqual(await briefing(), {});
  await page.approve();
  await page.regenerate();
  assert.deepEqual((await briefing()).earlier_writes[0].same_as, ["call_1_1"]);
});

test("omits the arguments of a sub-agent's earlier calls from a briefing", async (t) => {
  const own = { tool: "tasks__close_task", arguments: '{"id":1}' };
  const delegated = { tool: "tasks__close_task", via: "researcher", same_as: ["call_1_1"] };
  const runtime = createServer((_, response) => response.end(JSON.stringify({ earlier_writes: [own, { ...delegated, arguments: '{"id":2}' }] })));
  await once(runtime.listen(0, "127.0.0.1"), "listening");
  t.after(() => runtime.close().closeAllConnections());
  const routes = chatRoutes({ url: `http://127.0.0.1:${(runtime.address() as AddressInfo).port}`, token: "test" }, () => "ann");
  const response = await routes.request("/workspaces/design/chat/runs/run_1/briefing");
  assert.deepEqual(await response.json(), { earlier_writes: [own, delegated] });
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
