// CopilotKit's core, which its React hooks wrap, talks to its runtime, which talks to the fixture over AG-UI.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { after, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { HttpAgent } from "@ag-ui/client";
import { bearer, first } from "./common.mjs";

// The packages read this when they load. Without it, they would send telemetry.
process.env.COPILOTKIT_TELEMETRY_DISABLED = "true";
const { CopilotKitCore } = await import("@copilotkit/core");
const { CopilotRuntime } = await import("@copilotkit/runtime/v2");
const { createCopilotNodeListener } = await import("@copilotkit/runtime/v2/node");

const agents = Object.fromEntries(["support", "plain"].map((spec) => [spec, new HttpAgent({ url: `${first}/v1/specs/${spec}/ag-ui` })]));
const listener = createCopilotNodeListener({ runtime: new CopilotRuntime({ agents }), basePath: "/api/copilotkit" });
// After a stall of this process, the timer of an idle connection would fire before its new request is read, and reset it.
const server = createServer({ keepAliveTimeout: 0 }, listener);
await once(server.listen(0, "127.0.0.1"), "listening");
// The core connects only in a browser.
globalThis.window = { location: new URL(`http://127.0.0.1:${server.address().port}/`) };
after(() => server.close().closeAllConnections());

/** Connects as a page does. The runtime forwards the page's token. @param {string} spec @param {object[]} tools */
async function open(spec, tools = []) {
  const core = new CopilotKitCore({ runtimeUrl: `${window.location}api/copilotkit`, headers: bearer("cho"), tools, deferInitialConnection: true });
  core.connect();
  while (core.runtimeConnectionStatus === "connecting") await setTimeout(10);
  assert.equal(core.runtimeConnectionStatus, "connected");
  const agent = core.getAgent(spec);
  agent.threadId = crypto.randomUUID();
  const run = async (resume) => {
    await core.runAgent({ agent, resume });
    return agent.messages.at(-1).content;
  };
  const say = (content) => {
    agent.addMessage({ id: crypto.randomUUID(), role: "user", content });
    return run();
  };
  return { core, agent, run, say };
}

/** @param {object} settings */
const locate = (settings) => ({ name: "locate", description: "Finds the user.", handler: async () => "Oslo", ...settings });

test("keeps tool results in the thread", async () => {
  const { say } = await open("support");
  assert.equal(await say("find"), "I read: a teapot");
  assert.equal(await say("history"), "find|Looking.|a teapot|I read: a teapot|history");
});

test("resumes after an approval", async () => {
  const { agent, run, say } = await open("support");
  await say("drop");
  assert.equal(await run(agent.pendingInterrupts.map(({ id }) => ({ interruptId: id, status: "resolved", payload: { approved: true } }))), "I read: dropped");
});

test("records the result of a tool without a follow-up before the next message", async () => {
  const { say } = await open("support", [locate({ followUp: false })]);
  assert.equal(await say("locate"), "Oslo");
  assert.equal(await say("history"), "locate|null|Oslo|history");
});

test("applies the context and tools of the page that a tool has opened", async () => {
  const { core, say } = await open("support");
  const home = core.addContext({ description: "Page", value: "home" });
  const handler = async () => {
    core.removeContext(home);
    core.addContext({ description: "Page", value: "cart" });
    core.removeTool("locate");
    core.addTool({ name: "pay", description: "Pays.", handler: async () => "paid" });
    return "context";
  };
  core.addTool(locate({ handler }));
  const shown = await say("locate");
  assert.match(shown, /^client__pay\|Be kind\.\s+Page:\s+cart/);
  assert.doesNotMatch(shown, /home/);
});

test("works with a Spec that accepts no client tools", async () => {
  const { say } = await open("plain", [locate({})]);
  assert.equal(await say("hello"), "I read: hello");
});
