import assert from "node:assert/strict";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { HttpAgent } from "@ag-ui/client";
import { bearer, drain, first, reaches, read, release, runsWith, second } from "./common.mjs";

// The client warns about events that it has to repair or strip.
console.warn = (...words) => assert.fail(words.join(" "));

const path = "/v1/specs/support/ag-ui";
const tools = ["locate", "erase"].map((name) => ({ name, description: "Runs in the client.", parameters: { type: "object" } }));

class Agent extends HttpAgent {
  events = [];

  constructor(token = "cho", spec = "support") {
    super({ url: first + path.replace("support", spec), headers: bearer(token) });
    this.subscribe({ onEvent: ({ event }) => void this.events.push(event) });
  }

  say(content, parameters, subscriber) {
    this.addMessage({ id: crypto.randomUUID(), role: "user", content });
    return this.runAgent(parameters, subscriber);
  }

  resolve(payload, status = "resolved") {
    return this.runAgent({ resume: this.pendingInterrupts.map(({ id }) => ({ interruptId: id, status, payload })) });
  }

  of(type) {
    return this.events.filter((event) => event.type === type);
  }

  get runID() {
    return this.of("RUN_STARTED").at(-1).metadata.psych.run_id;
  }

  get lines() {
    return this.messages.flatMap(({ content, toolCalls = [] }) => [content, ...toolCalls.map((call) => call.function.name)]).filter(Boolean);
  }
}

test("keeps tool results in the thread", async () => {
  const agent = new Agent();
  await agent.say("find");
  assert.deepEqual(agent.lines, ["find", "Looking.", "shop__find", "a teapot", "I read: a teapot"]);
  agent.messages.find(({ role }) => role === "tool").content = "forged";
  await agent.say("history");
  assert.equal(agent.lines.at(-1), "find|Looking.|a teapot|I read: a teapot|history");
});

test("resumes an approval on another node without announcing the call twice", async () => {
  const agent = new Agent();
  await agent.say("both");
  assert.deepEqual(agent.pendingInterrupts.map(({ reason, toolCallId }) => [reason, toolCallId]), [["tool_call", agent.of("TOOL_CALL_START")[1].toolCallId]]);
  agent.url = second + path;
  await agent.resolve({ approved: true });
  assert.deepEqual(agent.lines, ["both", "shop__find", "shop__drop", "a teapot", "dropped", "I read: dropped"]);
  assert.deepEqual([agent.of("TOOL_CALL_START").length, agent.of("TOOL_CALL_RESULT").length], [2, 2]);
});

test("announces a queued call only once it starts or needs approval", async () => {
  const agent = new Agent();
  await agent.say("steps shop__drop,shop__find,shop__drop");
  assert.deepEqual(agent.lines.slice(2), ["shop__drop", "shop__drop"]);
  assert.deepEqual(agent.pendingInterrupts.map(({ toolCallId }) => toolCallId), agent.of("TOOL_CALL_START").map(({ toolCallId }) => toolCallId));
  await agent.resolve({ approved: true });
  assert.deepEqual(agent.lines.slice(2), ["shop__drop", "shop__drop", "shop__find", "dropped", "a teapot", "dropped", "Reported"]);
});

test("requires the approver role to approve, but not to deny", async () => {
  const agent = new Agent("ann");
  await agent.say("drop");
  await assert.rejects(agent.resolve({ approved: true }), { status: 403 });
  await assert.rejects(agent.resolve({ yes: true }), { status: 400 });
  await agent.resolve({ approved: false, reason: "too risky" });
  assert.match(agent.lines.at(-1), /I read: .*too risky/);
});

test("shows a sub-agent's progress, also after a reconnection, and never sends it back", async () => {
  const agent = new Agent();
  const progress = () => agent.messages.filter(({ role }) => role === "activity").map(({ content }) => content.calls);
  const working = [{ name: "shop__find", outcome: "ok" }, { name: "shop__slow" }];
  const onSlow = (act) => ({
    onActivitySnapshotEvent({ event }) {
      if (isDeepStrictEqual(event.content.calls, working)) act();
    },
  });
  agent.headers["Psych-Disconnect"] = "continue";
  await agent.say("delegate steps shop__find shop__slow shop__drop", {}, onSlow(() => agent.abortRun()));
  agent.events.length = 0;
  agent.url = second + path;
  await agent.runAgent({}, onSlow(release));
  assert.deepEqual(agent.of("ACTIVITY_SNAPSHOT")[0].content.calls, working);
  assert.equal(agent.of("ACTIVITY_SNAPSHOT")[0].content.tool_call_id, agent.messages[1].toolCalls[0].id);
  await agent.resolve({ approved: false });
  assert.deepEqual(progress(), [[working[0], { name: "shop__slow", outcome: "ok" }, { name: "shop__drop", outcome: "refused" }]]);
  await agent.say("history");
  assert.equal(agent.lines.at(-1), "delegate steps shop__find shop__slow shop__drop|null|Reported|I read: Reported|history");
  assert.deepEqual([progress().length, await runsWith(agent.runID)], [1, 2]);
  const { messages } = await read(`${path}/${agent.threadId}/messages`);
  assert.deepEqual(messages.map(({ role }) => role), ["user", "assistant", "tool", "assistant", "user", "assistant"]);
});

test("approves the call of a sub-agent", async () => {
  const agent = new Agent();
  await agent.say("delegate");
  assert.match(agent.pendingInterrupts[0].message, /shop__drop/);
  await agent.resolve({ approved: true });
  assert.match(agent.lines.at(-1), /I read: .*I read: dropped/s);
});

test("answers a question", async () => {
  const agent = new Agent("ann");
  await agent.say("ask");
  const [{ reason, message, responseSchema }] = agent.pendingInterrupts;
  assert.deepEqual([reason, message, Object.keys(responseSchema.properties)], ["input_required", "Which color?", ["answer"]]);
  await agent.resolve({ answer: "blue" });
  assert.match(agent.lines.at(-1), /I read: .*blue/);
});

test("answers several forms of one question", async () => {
  const agent = new Agent();
  await agent.say("order");
  const [{ message, responseSchema }] = agent.pendingInterrupts;
  assert.deepEqual([message, responseSchema.required, responseSchema.properties.b.required], ["shop__order asks: Which size?\nshop__order asks: Which color?", ["a", "b"], ["color"]]);
  await assert.rejects(agent.resolve({ a: { size: "large" } }), /color/);
  await agent.resolve({ a: { size: "large" }, b: { color: "blue" } });
  assert.equal(agent.lines.at(-1), "I read: large blue");
});

test("abandons an approval for a new message", async () => {
  const agent = new Agent();
  await agent.say("drop");
  const waiting = agent.runID;
  await agent.say("hello", { resume: [{ interruptId: agent.pendingInterrupts[0].id, status: "cancelled" }] });
  assert.equal(agent.lines.at(-1), "I read: hello");
  await reaches(waiting, "aborted");
});

test("runs a client tool", async () => {
  const agent = new Agent("ann");
  await agent.say("locate", { tools });
  const [toolCallId] = agent.events.at(-1).outcome.pendingToolCallIds;
  agent.addMessage({ id: "result", role: "tool", toolCallId, content: "Oslo" });
  await agent.runAgent({ tools });
  assert.deepEqual(agent.lines, ["locate", "locate", "Oslo", "I read: Oslo"]);
  assert.equal(await runsWith(agent.runID), 1);
});

test("shows a client tool only after the gate has allowed it", async () => {
  const agent = new Agent();
  await agent.say("erase", { tools });
  assert.deepEqual([agent.lines, agent.pendingInterrupts.length], [["erase"], 1]);
  await agent.resolve({ approved: true });
  assert.deepEqual([agent.lines, agent.events.at(-1).outcome.pendingToolCallIds.length], [["erase", "erase"], 1]);
});

test("regenerates with a new run ID, and repeats with the same", async () => {
  const agent = new Agent();
  await agent.say("history", { runId: "one" });
  for (const [runId, runs] of [["one", 1], ["two", 2], ["two", 2], ["one", 2]]) {
    agent.setMessages(agent.messages.slice(0, 1));
    await agent.runAgent({ runId });
    assert.deepEqual([agent.lines, await runsWith(agent.runID)], [["history", "history"], runs]);
  }
});

test("removes the text of a response that was retried", async () => {
  const agent = new Agent();
  await agent.say("find");
  await agent.say("flaky", {}, { onTextMessageContentEvent: ({ event }) => void (event.delta === "Broken" && release()) });
  assert.deepEqual(agent.lines, ["find", "Looking.", "shop__find", "a teapot", "I read: a teapot", "flaky", "I read: flaky"]);
});

test("completes or replaces a message that the client has in part", async () => {
  const agent = new Agent();
  await agent.say("hello");
  for (const content of ["I re", "Something else"]) {
    agent.messages[1].content = content;
    await agent.runAgent();
    assert.deepEqual(agent.lines, ["hello", "I read: hello"]);
  }
});

test("shows reasoning, which starts no branch when it is sent back", async () => {
  const agent = new Agent();
  await agent.say("ponder");
  assert.deepEqual(agent.lines, ["ponder", "I should look.", "Looking.", "shop__find", "a teapot", "I read: a teapot"]);
  assert.equal(agent.messages[1].role, "reasoning");
  const stored = await read(`${path}/${agent.threadId}/messages`);
  assert.deepEqual(stored.messages.slice(1), agent.messages.slice(1));
  await agent.say("history");
  assert.equal(agent.lines.at(-1), "ponder|<think>I should look.</think>Looking.|a teapot|I read: a teapot|history");
  assert.equal(await runsWith(agent.runID), 2);
});

test("replaces reasoning that is retried, or that the client has in part", async () => {
  const agent = new Agent();
  await agent.say("hesitate", {}, { onReasoningMessageContentEvent: ({ event }) => void (event.delta === "Broken" && release()) });
  assert.deepEqual(agent.lines, ["hesitate", "Now I know.", "Yes."]);
  const { runId } = agent.of("RUN_STARTED")[0];
  agent.messages.pop();
  agent.messages[1].content = "Now I";
  await agent.runAgent({ runId });
  assert.deepEqual(agent.lines, ["hesitate", "Now I know.", "Yes."]);
});

test("gives the state to the model", async () => {
  const agent = new Agent();
  agent.setState({ cart: ["teapot"] });
  await agent.say("context");
  assert.match(agent.lines.at(-1), /Be kind.*state.*\{"cart":\["teapot"\]\}/s);
  agent.setState({});
  await agent.say("context");
  assert.doesNotMatch(agent.lines.at(-1), /teapot/);
});

test("returns structured output, and reports a failure", async () => {
  assert.deepEqual((await new Agent("ann", "structured").say("json")).result, { count: 1 });
  const agent = new Agent();
  await agent.say("fail");
  assert.deepEqual(agent.events.map(({ type, code }) => code ?? type), ["RUN_STARTED", "ModelError"]);
});

test("cancels the Run when the client aborts, and reports a cancellation", async () => {
  const agent = new Agent();
  await agent.say("slow", {}, { onToolCallEndEvent: () => agent.abortRun() });
  await reaches(agent.runID, "aborted");
  const cancel = () => void fetch(`${second}/v1/runs/${agent.runID}/cancel`, { method: "POST", headers: agent.headers });
  await agent.say("slow", {}, { onToolCallEndEvent: cancel });
  assert.deepEqual(agent.events.at(-1).outcome, { type: "cancelled" });
});

test("reconnects to another node", async () => {
  const agent = new Agent();
  await agent.say("slow", {}, { onToolCallEndEvent: () => void drain() });
  assert.equal(agent.events.at(-1).code, "Busy");
  agent.url = second + path;
  await agent.runAgent({}, { onRunStartedEvent: () => void release() });
  assert.deepEqual(agent.lines, ["slow", "Working.", "shop__slow", "finished", "I read: finished"]);
  assert.equal(await runsWith(agent.runID), 1);
});
