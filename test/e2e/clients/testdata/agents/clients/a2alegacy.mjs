// @ts-check
// Calls the agent with the JavaScript SDK of A2A 0.3. The arguments are the URLs of two nodes.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { ClientFactory, JsonRpcTransportFactory } from "a2a-sdk-0.3/client";

/** @import { Message, MessageSendParams, Part, Task, TaskArtifactUpdateEvent, TaskStatusUpdateEvent } from "a2a-sdk-0.3" */

const [firstURL, secondURL] = process.argv.slice(2);

/**
 * @param {string} url
 * @param {string} token
 */
function connect(url, token) {
  /** @type {typeof fetch} */
  const fetchImpl = (input, init) => fetch(input, { ...init, headers: { ...init?.headers, Authorization: `Bearer ${token}` } });
  return new ClientFactory({ transports: [new JsonRpcTransportFactory({ fetchImpl })] }).createFromUrl(`${url}/a2a/support/`);
}

/**
 * @param {string} text
 * @param {{ taskId?: string, contextId?: string }} [to]
 * @returns {MessageSendParams}
 */
function say(text, to) {
  return { message: { kind: "message", messageId: randomUUID(), role: "user", parts: [{ kind: "text", text }], ...to } };
}

/** @param {Part[]} [parts] */
function textOf(parts = []) {
  return parts.map((part) => (part.kind === "text" ? part.text : "")).join("");
}

/**
 * Reads a stream, and checks that only its last event is final.
 * @param {AsyncIterable<Message | Task | TaskStatusUpdateEvent | TaskArtifactUpdateEvent>} events
 * @param {(kind: string) => Promise<void>} [observe]
 */
async function read(events, observe) {
  const seen = { id: "", contextId: "", text: "", status: "", state: "", final: false };
  for await (const event of events) {
    assert.equal(seen.final, false);
    if (event.kind === "task") {
      Object.assign(seen, { id: event.id, contextId: event.contextId, text: textOf(event.artifacts?.[0].parts) });
    } else if (event.kind === "artifact-update") {
      seen.text = (event.append ? seen.text : "") + textOf(event.artifact.parts);
    } else {
      assert.equal(event.kind, "status-update");
      Object.assign(seen, { state: event.status.state, status: textOf(event.status.message?.parts), final: event.final });
    }
    await observe?.(event.kind);
  }
  assert.equal(seen.final, true);
  return seen;
}

const [first, second, boss, bob] = await Promise.all([
  connect(firstURL, "ann"), connect(secondURL, "ann"), connect(secondURL, "boss"), connect(secondURL, "bob"),
]);
const card = await first.getAgentCard(); // the extended one
assert.deepEqual([card.protocolVersion, card.defaultOutputModes, card.security], ["0.3.0", ["text/plain"], [{ bearer: [] }]]);

// A conversation with a tool call.
const reading = await read(first.sendMessageStream(say("read")));
assert.deepEqual([reading.state, reading.text], ["completed", "Result: read done"]);
const next = /** @type {Task} */ (await second.sendMessage(say("again", { contextId: reading.contextId })));
assert.deepEqual([next.kind, textOf(next.artifacts?.[0].parts), next.history?.[0].role], ["task", "read | again", "user"]);

// An approval, as data.
const writing = await read(first.sendMessageStream(say("write")));
assert.equal(writing.state, "input-required");
assert.match(writing.status, /crm__write/);
await assert.rejects(bob.getTask({ id: writing.id }), { name: "TaskNotFoundError" });
await assert.rejects(read(bob.resubscribeTask({ id: writing.id })), /there is no task/);
const approval = say("", { taskId: writing.id });
approval.message.parts = [{ kind: "data", data: { approved: true } }];
assert.equal((await read(boss.sendMessageStream(approval))).text, "Result: write done");

// Calls that do not block, a subscription and a cancellation.
const hold = async () => /** @type {Task} */ (await first.sendMessage({ ...say("hold"), configuration: { blocking: false } }));
const resumed = await read(second.resubscribeTask({ id: (await hold()).id }), async (kind) => {
  if (kind === "task") await fetch(`${firstURL}/release`, { method: "POST" });
});
assert.deepEqual([resumed.state, resumed.text], ["completed", "first half, second half"]);
assert.equal((await second.cancelTask({ id: (await hold()).id })).status.state, "canceled");
