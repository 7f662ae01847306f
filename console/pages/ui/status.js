// Status badges for Runs, tools and connections.
import { duration } from "../format.js";
import { h } from "../lib/preact.js";
import { RelativeTime, plain, text } from "./text.js";

/** @param {Children} label @param {Tone} [tone] */
export const badge = (label, tone = "neutral") => h("span", { class: `badge ${tone}` }, label);

/** @type {Record<string, Tone>} */
const tones = {
  running: "busy", cancelling: "busy", completed: "good", failed: "bad",
  ok: "good", error: "bad", refused: "bad", unknown: "bad",
  write: "warn", destructive: "bad",
};

/** @param {string} status A Run's status, a call's outcome or a tool's class. */
export const statusBadge = (status) => badge(status, tones[status]);

/** @type {Record<string, string>} */
const dependencies = {
  model: "the model", mcp_server: "an MCP server", token_store: "the token store", lease: "a lease", task: "an MCP task", memory: "memory",
  agent: "a sub-agent", conversation: "an earlier Run",
};

/** @param {string} name */
export const dependency = (name) => dependencies[name] ?? name;

/**
 * Returns a Run's status. A gateway Run completes even if its call fails, so it shows the call's outcome.
 * @param {Summary} run @param {string} [outcome]
 */
export function runBadge(run, outcome) {
  if (outcome && outcome !== "ok") return badge(outcome === "unknown" ? "outcome unknown" : outcome, "bad");
  if (run.waits_for === "conversation") return badge("queued", "warn");
  if (run.waits_for) return badge(`waiting for ${dependency(run.waits_for)}`, "warn");
  return run.status === "suspended" ? badge(`waiting for ${run.reason}`, "warn") : statusBadge(run.status);
}

/** @param {Summary} run */
export const isFinished = (run) => !["running", "suspended", "cancelling"].includes(run.status);

/** @param {RunRow} run */
export const elapsed = (run) => duration(isFinished(run) ? run.duration_ms ?? 0 : Date.now() - Date.parse(run.started_at));

/**
 * Returns why a listed Run or gateway call did not succeed.
 * @param {RunRow} run
 */
export function failureReason({ error_kind: kind, error_message: message }) {
  const reason = [kind, message].filter(Boolean).join(": ");
  return reason && h("p", { class: "reason", title: plain(reason) }, text(reason));
}

/**
 * A Run that waits for other Runs continues when they finish, so its retry time is not shown. One in the queue for a
 * rate limit may wait beyond that time, so a past time is not shown either.
 * @param {{retry_at?: string, waits_for?: string, dependency?: string}} wait
 */
export const nextAttempt = ({ retry_at: at, waits_for, dependency: name = waits_for }) => at && name && name !== "agent" && name !== "conversation" &&
  Date.parse(at) > Date.now() && ["next attempt ", h(RelativeTime, { at })];

/** @param {Connection} connection */
export function isFailing({ state, breaker, last_error, restarts, grant }) {
  if (grant?.state === "needs-authorization") return false;
  // A connection whose calls make it crash is ready again after each restart, but its error still mentions the crash.
  if (restarts > 0 && last_error !== "") return true;
  return breaker !== "closed" || state === "backing-off" || grant?.state === "backing-off" || (state !== "ready" && last_error !== "");
}

/**
 * Groups the failing connections by their server's ID. Masked URLs of different servers may be equal.
 * @param {Connection[]} connections
 */
export const failingServers = (connections) => Map.groupBy(connections.filter(isFailing).toSorted((a, b) => a.url.localeCompare(b.url)), ({ server_id: id }) => id);

/** @param {Connection} [connection] */
export const problemOf = (connection) => connection?.grant?.why || connection?.last_error;

/** @param {Connection} connection */
export function connectionBadge(connection) {
  if (connection.grant?.state === "needs-authorization") return badge("needs authorization", "warn");
  if (isFailing(connection)) return badge("failing", "bad");
  if (connection.state === "ready") return badge("connected", "good");
  return badge(connection.state, connection.state === "connecting" ? "busy" : "neutral");
}
