import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import * as ai from "ai";
import { bearer, drain, first, reaches, read, release, runsWith, second } from "./common.mjs";

const sendAutomaticallyWhen = (all) => ai.lastAssistantMessageIsCompleteWithApprovalResponses(all) || ai.lastAssistantMessageIsCompleteWithToolCalls(all);

class Chat extends ai.AbstractChat {
  constructor({ token = "cho", headers, body, ...options } = {}) {
    const target = { node: first };
    const transport = new ai.DefaultChatTransport({
      api: "/v1/specs/support/ai-sdk", headers: { ...bearer(token), ...headers }, body, fetch: (path, init) => fetch(target.node + path, init),
    });
    const state = {
      status: "ready",
      messages: [],
      pushMessage: (message) => state.messages.push(structuredClone(message)),
      replaceMessage: (i, message) => (state.messages[i] = structuredClone(message)),
      snapshot: structuredClone,
    };
    super({ transport, state, sendAutomaticallyWhen, ...options });
    this.target = target;
  }

  get lines() {
    return this.messages.flatMap(({ parts }) => parts.map((part) => (ai.isToolUIPart(part) ? `${ai.getToolName(part)} ${part.state}` : part.text))).filter(Boolean);
  }

  get lastCall() {
    return this.lastMessage.parts.findLast(ai.isToolUIPart);
  }

  decide(approved) {
    return this.addToolApprovalResponse({ id: this.lastCall.approval.id, approved });
  }

  /** Waits until the last line matches. @param {RegExp} pattern */
  async shows(pattern, status = "ready") {
    while (this.status !== status || !pattern.test(this.lines.at(-1))) {
      assert.ok(status === "error" || !this.error, this.error);
      await setTimeout(10);
    }
  }
}

test("keeps tool results in the thread, and branches for edits and regeneration", async () => {
  const chat = new Chat();
  await chat.sendMessage({ text: "find" });
  assert.deepEqual(chat.lines, ["find", "Looking.", "shop__find output-available", "I read: a teapot"]);
  await chat.sendMessage({ text: "mistake" });
  await chat.sendMessage({ text: "history", messageId: chat.messages[2].id });
  const { lines } = chat;
  assert.deepEqual(lines.slice(4), ["history", "find|Looking.|a teapot|I read: a teapot|history"]);
  await chat.sendMessage();
  assert.deepEqual([chat.lines, await runsWith(chat.lastMessage.id)], [lines, 3]);
  await chat.regenerate();
  assert.deepEqual([chat.lines, await runsWith(chat.lastMessage.id)], [lines, 4]);
  await ai.validateUIMessages({ messages: chat.messages });
});

test("approves on another node, and denies", async () => {
  const chat = new Chat();
  await chat.sendMessage({ text: "both" });
  chat.target.node = second;
  await chat.decide(true);
  await chat.shows(/I read/);
  assert.deepEqual(chat.lines, ["both", "shop__find output-available", "shop__drop output-available", "I read: dropped"]);
  await chat.sendMessage({ text: "drop" });
  await chat.decide(false);
  await chat.shows(/I read/);
  assert.equal(chat.lastCall.state, "output-denied");
  await ai.validateUIMessages({ messages: chat.messages });
});

test("shows a queued call only once it starts or needs approval", async () => {
  const chat = new Chat();
  const calls = () => chat.lines.filter((line) => line.startsWith("shop__"));
  const sent = chat.sendMessage({ text: "steps shop__slow,shop__drop,shop__find,shop__drop" });
  await chat.shows(/shop__slow/, "streaming");
  await Promise.all([release(), sent]);
  assert.deepEqual(calls(), ["shop__slow output-available", "shop__drop approval-requested", "shop__drop approval-requested"]);
  const { messages } = await read(`/v1/specs/support/ai-sdk/${chat.id}/messages`);
  assert.equal(messages[1].parts.filter(ai.isToolUIPart).length, 3);
  for (const { approval } of chat.lastMessage.parts.slice(-2)) await chat.addToolApprovalResponse({ id: approval.id, approved: true });
  await chat.shows(/Reported/);
  assert.deepEqual(calls(), ["slow", "drop", "drop", "find"].map((tool) => `shop__${tool} output-available`));
  await ai.validateUIMessages({ messages: chat.messages });
});

test("shows a sub-agent's progress, also after a reconnection, and never stores it", async () => {
  let calls = [];
  const chat = new Chat({ headers: { "Psych-Disconnect": "continue" }, onData: ({ data }) => (calls = data.calls) });
  const showsSlow = async () => {
    while (calls.length < 2) await setTimeout(10);
    assert.deepEqual(calls, [{ name: "shop__find", outcome: "ok" }, { name: "shop__slow" }]);
  };
  const sent = chat.sendMessage({ text: "delegate steps shop__find shop__slow" });
  await showsSlow();
  await Promise.all([chat.stop(), sent]);
  calls = [];
  chat.target.node = second;
  const resumed = chat.sendMessage();
  await showsSlow();
  await Promise.all([release(), resumed]);
  assert.deepEqual(calls.map(({ outcome }) => outcome), ["ok", "ok"]);
  await chat.sendMessage({ text: "history" });
  assert.doesNotMatch(JSON.stringify(chat.messages), /subagent|"calls"/);
  assert.equal(chat.lines.at(-1), "delegate steps shop__find shop__slow|null|Reported|I read: Reported|history");
  assert.equal(await runsWith(chat.lastMessage.id), 2);
});

test("requires the approver role", async () => {
  const chat = new Chat({ token: "ann" });
  await chat.sendMessage({ text: "drop" });
  await chat.decide(true);
  await chat.shows(/shop__drop/, "error");
  assert.match(chat.error.message, /^only an approver/);
  await reaches(chat.lastMessage.id, "suspended");
});

test("stops sending a decision for a Run that was cancelled", async () => {
  const chat = new Chat();
  await chat.sendMessage({ text: "drop" });
  await fetch(`${second}/v1/runs/${chat.lastMessage.id}/cancel`, { method: "POST", headers: bearer("cho") });
  await chat.decide(true);
  await chat.shows(/output-error/);
});

test("approves the call of a sub-agent", async () => {
  const chat = new Chat();
  await chat.sendMessage({ text: "delegate" });
  assert.equal(chat.lines.at(-1), "shop__drop approval-requested");
  await chat.decide(true);
  await chat.shows(/I read: .*I read: dropped/s);
  assert.deepEqual(chat.lines.slice(1, 3), ["helper output-available", "shop__drop output-available"]);
});

test("answers a question", async () => {
  const chat = new Chat({ token: "ann" });
  await chat.sendMessage({ text: "ask" });
  assert.equal(chat.lastCall.input.message, "Which color?");
  await chat.addToolOutput({ tool: "request_input", toolCallId: chat.lastCall.toolCallId, output: "blue" });
  await chat.shows(/I read: .*blue/);
});

test("runs a client tool once", async () => {
  const called = [];
  const chat = new Chat({
    body: { tools: { locate: { description: "Finds the user.", inputSchema: { type: "object" } } } },
    onToolCall({ toolCall: { toolName: tool, toolCallId } }) {
      called.push(tool);
      void chat.addToolOutput({ tool, toolCallId, output: { city: "Oslo" } });
    },
  });
  await chat.sendMessage({ text: "locate" });
  await chat.shows(/I read/);
  assert.deepEqual([called, chat.lines], [["locate"], ["locate", "locate output-available", 'I read: {"city":"Oslo"}']]);
});

test("takes an approval, a question and a client tool of one turn in two requests", async () => {
  let responses = 0;
  const chat = new Chat({ body: { tools: { locate: { description: "Finds the user." } } }, onFinish: () => responses++ });
  await chat.sendMessage({ text: "mixed" });
  await chat.decide(true);
  await chat.shows(/locate input-available/);
  for (const { type, toolCallId } of chat.lastMessage.parts.slice(-2)) await chat.addToolOutput({ tool: type.slice(5), toolCallId, output: "Oslo" });
  await chat.shows(/I read: Oslo/);
  assert.deepEqual([responses, chat.lastMessage.parts.filter((part) => ai.isToolUIPart(part) && part.state !== "output-available")], [3, []]);
});

test("reports a decision that a newer message has made obsolete in its own message", async () => {
  const chat = new Chat();
  await chat.sendMessage({ text: "drop" });
  const { id } = chat.lastCall.approval;
  await chat.sendMessage({ text: "hello" });
  await chat.addToolApprovalResponse({ id, approved: true });
  await chat.sendMessage();
  assert.deepEqual(chat.lines, ["drop", "shop__drop output-error", "hello", "I read: hello"]);
});

test("removes the text of a response that was retried", async () => {
  const chat = new Chat();
  void chat.sendMessage({ text: "flaky" });
  await chat.shows(/Broken/, "streaming");
  await release();
  await chat.shows(/I read/);
  assert.deepEqual(chat.lines, ["flaky", "I read: flaky"]);
});

test("shows reasoning, which starts no branch when it is sent back", async () => {
  const chat = new Chat();
  await chat.sendMessage({ text: "deliberate" });
  assert.deepEqual(chat.lastMessage.parts.slice(0, 2).map(({ type, state }) => [type, state]), [["step-start", undefined], ["reasoning", "done"]]);
  await chat.decide(true);
  await chat.shows(/I read/);
  assert.deepEqual(chat.lines, ["deliberate", "It must go.", "shop__find output-available", "shop__drop output-available", "I read: dropped"]);
  const { messages } = await read(`/v1/specs/support/ai-sdk/${chat.id}/messages`);
  await ai.validateUIMessages({ messages });
  assert.deepEqual(messages[1].parts[1], JSON.parse(JSON.stringify(chat.lastMessage.parts[1])));
  await chat.sendMessage({ text: "history" });
  assert.match(chat.lines.at(-1), /^deliberate.*I read: dropped\|history$/);
  assert.equal(await runsWith(chat.lastMessage.id), 2);
});

test("replaces reasoning that is retried, or that the client has in part", async () => {
  const chat = new Chat();
  void chat.sendMessage({ text: "hesitate" });
  await chat.shows(/Broken/, "streaming");
  await release();
  await chat.shows(/Yes/);
  assert.deepEqual(chat.lines, ["hesitate", "Now I know.", "Yes."]);
  chat.lastMessage.parts.pop();
  await chat.sendMessage();
  assert.deepEqual(chat.lines, ["hesitate", "Now I know.", "Yes."]);
});

test("cancels the Run on stop", async () => {
  const chat = new Chat();
  void chat.sendMessage({ text: "slow" });
  await chat.shows(/shop__slow/, "streaming");
  await chat.stop();
  await reaches(chat.lastMessage.id, "aborted");
});

test("resumes the stream on another node", async () => {
  const chat = new Chat({ headers: { "Psych-Disconnect": "continue" } });
  void chat.sendMessage({ text: "slow" });
  await chat.shows(/shop__slow/, "streaming");
  await chat.stop();
  void chat.resumeStream();
  await chat.shows(/shop__slow/, "streaming");
  await drain();
  await chat.shows(/shop__slow/, "error");
  chat.target.node = second;
  chat.clearError();
  void chat.resumeStream();
  await chat.shows(/shop__slow/, "streaming");
  await release();
  await chat.shows(/I read/);
  await chat.resumeStream(); // nothing is left to resume
  assert.deepEqual(chat.lines, ["slow", "Working.", "shop__slow output-available", "I read: finished"]);
});
