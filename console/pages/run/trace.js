// Derives a Run's spans and totals from its records.
import { totalTokens } from "../format.js";

/**
 * @typedef {object} Span
 * @property {"model" | "tool" | "wait" | "event" | "gap"} kind
 * @property {string} name
 * @property {string} [tenant] That of the Run.
 * @property {string} [about] What the Run did during a gap.
 * @property {Children} [note] It describes an event that has no record.
 * @property {number} start Unix milliseconds.
 * @property {number} [end] Absent while the span is open.
 * @property {string} [outcome]
 * @property {string} [cause] Why it did not succeed.
 * @property {string} [child] The Run that a call of a sub-agent started.
 * @property {boolean} [hasOnlyRead] Whether that Run has completed without a write.
 * @property {boolean} [hasInnerDecisions] Whether a call of that Run was approved or denied.
 * @property {boolean} [isUnsent] Whether the Run was cancelled before it had sent the call.
 * @property {string} [callID]
 * @property {string} [title] @property {string} [class] Those of the call's tool.
 * @property {RecordOf<"resumed">[]} decisions The approvals and denials of the call.
 * @property {string} [arguments]
 * @property {string} [rule] The check that let the call start, or stopped it.
 * @property {string[]} [labels] The labels that the call's result brings.
 * @property {RunRecord[]} records
 * @property {Span[]} children The calls that a program made.
 */

/**
 * Reports whether a wait has ended without a decision, so that the Run can read a message.
 * @param {Entries["resumed"]} record
 */
export const endedByMessage = (record) => record.rule === "@message";

/** @param {RecordOf<"resumed">} record */
function waitStatus(record) {
  if (endedByMessage(record)) return "refused";
  return record.approved ? "ok" : "denied";
}

/** @typedef {{name: string, arguments?: string, decisions: RecordOf<"resumed">[], isHeldAgain?: boolean}} DecidedCall */

/**
 * Returns the tool calls among spans, each followed by those of its program.
 * @param {Span[]} spans
 */
export const callsIn = (spans) => spans.filter((span) => span.kind === "tool").flatMap((span) => [span, ...span.children]);

/**
 * Reports whether a call was sent to a tool that is not read-only.
 * @param {Span} call
 */
export const isWrite = (call) => Boolean(call.class) && call.class !== "read-only" && !call.child && call.outcome !== "refused";

/**
 * Returns what a record says about the failure of the spans that it ends. A tool reports its own error in its result.
 * @param {RunRecord} record
 */
function causeIn(record) {
  if (record.type === "tool_call_finished") return record.outcome === "ok" ? undefined : record.error?.message || record.result;
  if (record.type === "model_call_finished") return record.cut || record.refusal;
  if (record.type === "retry_scheduled") return record.because;
  return record.type === "run_finished" ? record.error?.message : undefined;
}

/** @type {Record<string, string>} */
const waitNames = { task: "Waiting for a task", agent: "Waiting for sub-agents", conversation: "Queued" };

/**
 * Reports whether a wait is for the result of a tool that the Run's client executes.
 * @param {Wait} wait
 */
export const isForClient = (wait) => wait.kind === "client_tool";

/**
 * A record that a Go program has stored without one of its lists has null in its place. This makes those lists empty.
 * @param {RunRecord} record
 */
function fillLists(record) {
  if (record.type === "model_call_finished") record.tool_calls ??= [];
  if (record.type === "turn_started") {
    record.tools ??= [];
    record.servers ??= [];
  }
}

export class Trace {
  /** @type {Span[]} */ spans = [];
  /** @type {RunRecord[]} */ records = [];
  /** @type {RecordOf<"run_started"> | undefined} */ started;
  /** @type {RecordOf<"run_finished"> | undefined} */ finished;
  isCancelled = false;
  /** The Run's own calls and usage. */
  totals = { modelCalls: 0, toolCalls: 0, tokens: 0, cost: 0 };
  /** The number of sub-agents that the Run has started, and the usage of the finished ones' subtrees. */
  children = 0;
  childUsage = { tokens: 0, cost: 0 };
  /** @type {{from: number, to?: number}[]} The periods in which neither the Run nor its sub-agents worked. */
  idle = [];
  /** @type {Map<string, Wait>} The questions that have no result yet, by call ID. */
  #asked = new Map();
  /** @type {Map<number, string>} The questions of ask_user, by the sequence number of their result. */
  questions = new Map();
  /** @type {Map<string, DecidedCall>} The calls that have been approved or denied and have no span yet, by ID. */
  decided = new Map();
  /** @type {Map<string, Span>} The calls of sub-agents, by the ID of the sub-agent's Run. */
  #callsByChild = new Map();
  /** @type {Map<string, Span>} */ #open = new Map();
  /** @type {Map<string, string>} The requested arguments by call ID. A refused call has no others. */
  #requested = new Map();

  /** @type {Set<string>} The names of the Spec's servers. */
  #servers = new Set();

  /**
   * Returns the name of a tool's server if the Spec has several, and otherwise undefined.
   * @param {string} tool Its public name, such as "shop__find".
   */
  serverOf(tool) {
    if (this.#servers.size < 2) return undefined;
    const matching = [...this.#servers].filter((server) => tool.startsWith(server.replace(/[^\w-]/g, "_") + "__"));
    return matching.toSorted((a, b) => b.length - a.length)[0];
  }

  /**
   * Returns what a started call is waiting for, if anything.
   * @param {Span} call
   */
  waitOf(call) {
    const wait = this.#open.get("wait " + call.callID)?.records[0];
    return wait?.type === "suspended" ? wait.reason : undefined;
  }

  /** The outcome of a gateway Run's call. */
  get outcome() {
    return this.started?.client && this.spans.findLast((span) => span.kind === "tool")?.outcome;
  }

  /** @param {RunRecord} record */
  add(record) {
    fillLists(record);
    this.records.push(record);
    this.#trackIdle(record);
    if ("usage" in record) {
      const totals = record.type === "child_finished" ? this.childUsage : this.totals;
      totals.tokens += totalTokens(record.usage);
      totals.cost += record.cost ?? 0;
    }
    switch (record.type) {
      case "run_started":
        this.started = record;
        break;
      case "turn_started":
        for (const server of record.servers) this.#servers.add(server.name);
        if (record.warning_details) this.#event("Warning", record).outcome = "error";
        this.#startModel(record);
        break;
      case "model_call_finished":
        this.#finishModel(record);
        break;
      case "tool_call_started":
        this.#startCall(record);
        break;
      case "child_finished":
        Object.assign(this.#callsByChild.get(record.child) ?? {}, { hasOnlyRead: record.state === "completed" && !record.writes?.length });
        break;
      case "tool_call_finished":
        this.#noteUnsent(this.#call(record), record);
        this.#noteQuestion(record);
        this.#close("call " + record.call_id, record, record.outcome);
        this.#close("wait " + record.call_id, record);
        this.totals.toolCalls++;
        break;
      case "suspended":
        if (record.kind === "question" && !record.origin) this.#asked.set(record.call_id, record);
        if (record.reason === "approval") Object.assign(this.decided.get(record.call_id) ?? {}, { isHeldAgain: true });
        // A wait may be recorded again when the Run suspends.
        this.#span("wait " + record.call_id, "wait", `Waiting for ${isForClient(record) ? "the client" : record.reason}`, record).records = [record];
        this.#close("retry", record);
        break;
      case "resumed":
        if (record.arguments) this.#requested.set(record.call_id, record.arguments);
        // A series that ends a wait may not cover the call after all, so only the call's start counts as its approval.
        if (record.reason === "approval" && !record.covered) this.#noteDecision(record);
        this.#open.get("wait " + record.call_id)?.records.push(record);
        this.#close("wait " + record.call_id, record, waitStatus(record));
        break;
      case "retry_scheduled":
        this.#retry(record);
        break;
      case "message_received":
        this.#event("Steering message", record);
        break;
      case "history_joined":
      case "run_continued":
        this.#close("retry", record);
        // An authorization has no record of its own.
        for (const [key, { records: [first] }] of this.#open) if (first.type === "suspended" && first.reason === "authorization") this.#close(key, record);
        break;
      case "context_compacted":
        this.#event("Context compacted", record);
        break;
      case "model_call_discarded":
        this.#event("Interrupted model request", record);
        break;
      case "output_rejected":
        this.#event("Output rejected", record).outcome = "error";
        break;
      case "cancel_requested":
        this.isCancelled = true;
        this.#event("Cancellation", record);
        break;
      case "run_finished":
        this.finished = record;
        // A Run can also fail between its steps, as when a server is down or a limit is reached.
        if (record.error && record.state !== "aborted" && this.#open.size === 0) {
          Object.assign(this.#event("End of the Run", record), { outcome: record.state, cause: causeIn(record) });
        }
        for (const key of this.#open.keys()) this.#close(key, record, record.state);
    }
  }

  /** @param {RunRecord} record */
  #trackIdle(record) {
    if (record.type === "message_received" || record.type === "call_claimed") return; // these do not end a wait
    const last = this.idle.at(-1);
    const waits = record.type === "suspended" || (record.type === "retry_scheduled" && record.dependency !== "agent");
    if (!waits && last) last.to ??= Date.parse(record.at);
    if (waits && (!last || last.to)) this.idle.push({ from: Date.parse(record.at) });
  }

  /**
   * Returns the open span with a key, and starts it if there is none.
   * @param {string} key @param {Span["kind"]} kind @param {string} name @param {RunRecord} record
   */
  #span(key, kind, name, record, siblings = this.spans) {
    let span = this.#open.get(key);
    if (!span) {
      span = { kind, name, tenant: this.started?.scope.tenant, start: Date.parse(record.at), records: [], children: [], decisions: [] };
      this.#open.set(key, span);
      siblings.push(span);
    }
    return span;
  }

  /** @param {string} key @param {RunRecord} record @param {string} [outcome] */
  #close(key, record, outcome) {
    Object.assign(this.#open.get(key) ?? {}, { end: Date.parse(record.at), outcome, cause: outcome && causeIn(record) });
    this.#open.delete(key);
  }

  /** @param {string} name @param {RunRecord} record */
  #event(name, record) {
    const span = this.#span("event", "event", name, record);
    span.records.push(record);
    this.#close("event", record);
    return span;
  }

  /** @param {RecordOf<"turn_started">} record */
  #startModel(record) {
    if (!this.started?.client) this.#span("model", "model", "Model", record).records = [record];
  }

  /** @param {RecordOf<"model_call_finished">} record */
  #finishModel(record) {
    for (const call of record.tool_calls) this.#requested.set(call.call_id, call.arguments);
    if (this.started?.client) return; // a gateway client, not a model, requested the call
    const span = this.#span("model", "model", "Model", record);
    span.name = record.model || span.name;
    span.start = Date.parse(record.at) - record.duration_ms;
    span.records.push(record);
    const ending = record.refusal ? "refused" : "ok";
    this.#close("model", record, record.cut ? "truncated" : ending);
    this.totals.modelCalls++;
  }

  /** @param {RecordOf<"tool_call_started" | "tool_call_finished">} record */
  #call(record) {
    const span = this.#span("call " + record.call_id, "tool", record.name, record, this.#open.get("call " + record.parent_call_id)?.children);
    span.callID = record.call_id;
    span.arguments ??= record.arguments ?? this.#requested.get(record.call_id);
    span.rule = record.rule ?? span.rule;
    span.title = record.title ?? span.title;
    span.records = [record];
    span.decisions.push(...this.decided.get(record.call_id)?.decisions ?? []);
    this.decided.delete(record.call_id);
    return span;
  }

  /** @param {RecordOf<"tool_call_started">} record */
  #startCall(record) {
    const span = Object.assign(this.#call(record), { arguments: record.arguments, labels: record.labels, child: record.child, class: record.class });
    if (record.covered_by) {
      const { run_id, seq, at, call_id, covered_by: { by, by_tenant, decided_by } } = record;
      span.decisions.push({ type: "resumed", run_id, seq, at, call_id, reason: "approval", approved: true, covered: true, by, by_tenant, decided_by });
    }
    if (!record.child) return;
    this.children++;
    this.#callsByChild.set(record.child, span);
  }

  /**
   * Stores a decision with its call. One on a sub-agent's call is also in that sub-agent's records, which have the call.
   * @param {RecordOf<"resumed">} record
   */
  #noteDecision(record) {
    const id = record.call_id;
    const wait = this.#open.get("wait " + id)?.records[0];
    if (wait?.type !== "suspended") return;
    const started = this.#open.get("call " + (wait.agent_call_id ?? id));
    if (wait.origin) {
      if (started) started.hasInnerDecisions = true;
    } else if (started) {
      started.decisions.push(record);
    } else {
      const decisions = [...this.decided.get(id)?.decisions ?? [], record];
      this.decided.set(id, { name: wait.name ?? id, arguments: record.arguments ?? wait.arguments, decisions });
    }
  }

  /** @param {Span} call @param {RecordOf<"tool_call_finished">} record */
  #noteUnsent(call, { outcome, unsent }) {
    const isDenied = call.decisions.at(-1)?.approved === false;
    call.isUnsent = this.isCancelled && !isDenied && (outcome === "refused" || unsent);
  }

  /** @param {RecordOf<"tool_call_finished">} record */
  #noteQuestion({ call_id, seq }) {
    const wait = this.#asked.get(call_id);
    this.#asked.delete(call_id);
    const question = wait?.input?.requests.question?.params.message;
    if (question) this.questions.set(seq, question);
  }

  /**
   * Consecutive waits for one dependency share a span, unless the attempts have failed in different ways.
   * @param {RecordOf<"retry_scheduled">} record
   */
  #retry(record) {
    this.#close("model", record, "error");
    const last = this.spans.at(-1);
    const previous = last?.records[0];
    const isAlike = previous?.type === record.type && previous.dependency === record.dependency;
    const isFailure = !Object.hasOwn(waitNames, record.dependency);
    if (last && isAlike && (!isFailure || previous.because === record.because)) this.#open.set("retry", last);
    else this.#close("retry", record);
    Object.assign(this.#span("retry", "wait", waitNames[record.dependency] ?? "Waiting to retry", record), { records: [record], end: undefined });
  }
}
