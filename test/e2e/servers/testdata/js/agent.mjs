// An A2A agent with both HTTP bindings. The text of a task selects its behavior: echo, ask, login or slow.
import { randomUUID } from "node:crypto";
import { AgentCard, Message, Task, TaskArtifactUpdateEvent, TaskStatusUpdateEvent } from "@a2a-js/sdk";
import { AgentEvent, DefaultRequestHandler, InMemoryTaskStore } from "@a2a-js/sdk/server";
import { agentCardHandler, jsonRpcHandler, restHandler, UserBuilder } from "@a2a-js/sdk/server/express";
import express from "express";

/** @param {string} text */
const say = (text) => ({ messageId: randomUUID(), role: "ROLE_AGENT", parts: [{ text }] });

/** @type {Map<string, () => void>} The function that cancels each slow task. */
const slowTasks = new Map();

/** @type {import("@a2a-js/sdk/server").AgentExecutor} */
const executor = {
  async execute({ userMessage, taskId, contextId, task }, bus) {
    const text = String(userMessage.parts[0].content?.value);
    /** @param {object} status */
    const update = (status) => bus.publish(AgentEvent.statusUpdate(TaskStatusUpdateEvent.fromJSON({ taskId, contextId, status })));
    if (text === "echo") return bus.publish(AgentEvent.message(Message.fromJSON(say(text))));
    bus.publish(AgentEvent.task(task ?? Task.fromJSON({ id: taskId, contextId, status: { state: "TASK_STATE_SUBMITTED" } })));
    if (text === "ask") return update({ state: "TASK_STATE_INPUT_REQUIRED", message: say("Which year?") });
    if (text === "login") return update({ state: "TASK_STATE_AUTH_REQUIRED", message: say("Log in.") });
    if (text === "slow") {
      await new Promise((resolve) => slowTasks.set(taskId, () => resolve(null)));
      return update({ state: "TASK_STATE_CANCELED" });
    }
    const artifact = { artifactId: "result", parts: [{ text: `Thanks for: ${text}` }] };
    bus.publish(AgentEvent.artifactUpdate(TaskArtifactUpdateEvent.fromJSON({ taskId, contextId, artifact })));
    update({ state: "TASK_STATE_COMPLETED" });
  },
  async cancelTask(taskId) {
    console.log("cancelled");
    slowTasks.get(taskId)?.();
  },
};

const origin = `http://127.0.0.1:${process.env.MCPTEST_PORT}`;
const card = AgentCard.fromJSON({
  name: "Historian",
  capabilities: {},
  supportedInterfaces: [
    { url: `${origin}/rpc`, protocolBinding: "JSONRPC", protocolVersion: "1.0" },
    { url: `${origin}/rest`, protocolBinding: "HTTP+JSON", protocolVersion: "1.0", tenant: "eu" },
  ],
});
const requestHandler = new DefaultRequestHandler(card, new InMemoryTaskStore(), executor);
const options = { requestHandler, userBuilder: UserBuilder.noAuthentication };
express()
  .use("/.well-known/agent-card.json", agentCardHandler({ agentCardProvider: requestHandler }))
  .use("/rpc", jsonRpcHandler(options))
  .use("/rest", restHandler(options))
  .listen();
