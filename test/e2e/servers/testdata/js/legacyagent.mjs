// The agent of agent.mjs, on the SDK of A2A 0.3.
import { randomUUID } from "node:crypto";
import { DefaultRequestHandler, InMemoryTaskStore } from "a2a-sdk-0.3/server";
import { agentCardHandler, jsonRpcHandler, restHandler, UserBuilder } from "a2a-sdk-0.3/server/express";
import express from "express";

/** @import { AgentCard, Message, TaskStatus } from "a2a-sdk-0.3" */

/** @type {(text: string) => Message} */
const say = (text) => ({ kind: "message", messageId: randomUUID(), role: "agent", parts: [{ kind: "text", text }] });

/** @type {Map<string, () => void>} The function that cancels each slow task. */
const slowTasks = new Map();

/** @type {import("a2a-sdk-0.3/server").AgentExecutor} */
const executor = {
  async execute({ userMessage, taskId, contextId, task }, bus) {
    const [part] = userMessage.parts;
    const text = part.kind === "text" ? part.text : "";
    /** @param {TaskStatus} status */
    const finish = (status) => bus.publish({ kind: "status-update", taskId, contextId, status, final: true });
    if (text === "echo") return bus.publish(say(text));
    bus.publish(task ?? { kind: "task", id: taskId, contextId, status: { state: "submitted" } });
    if (text === "ask") return finish({ state: "input-required", message: say("Which year?") });
    if (text === "login") return finish({ state: "auth-required", message: say("Log in.") });
    if (text === "slow") {
      await new Promise((resolve) => slowTasks.set(taskId, () => resolve(null)));
      return finish({ state: "canceled" });
    }
    bus.publish({ kind: "artifact-update", taskId, contextId, artifact: { artifactId: "result", parts: say(`Thanks for: ${text}`).parts } });
    finish({ state: "completed" });
  },
  async cancelTask(taskId) {
    console.log("cancelled");
    slowTasks.get(taskId)?.();
  },
};

const origin = `http://127.0.0.1:${process.env.MCPTEST_PORT}`;
/** @type {AgentCard} */
const card = {
  name: "Historian", description: "", version: "1", protocolVersion: "0.3.0", url: `${origin}/rpc`,
  additionalInterfaces: [{ url: `${origin}/rest`, transport: "HTTP+JSON" }],
  capabilities: {}, defaultInputModes: ["text"], defaultOutputModes: ["text"], skills: [],
};
const requestHandler = new DefaultRequestHandler(card, new InMemoryTaskStore(), executor);
const options = { requestHandler, userBuilder: UserBuilder.noAuthentication };
express()
  .use("/.well-known/agent-card.json", agentCardHandler({ agentCardProvider: requestHandler }))
  .use("/rpc", jsonRpcHandler(options))
  .use("/rest", restHandler(options))
  .listen();
