// Status badges for Runs, tools and connections.
import { duration, plural } from "../format.js";
import { h } from "../lib/preact.js";
import { person } from "./person.js";
import { RelativeTime, plain, text } from "./text.js";

/** @param {Children} label @param {Tone} [tone] */
export const badge = (label, tone = "neutral") => h("span", { class: `badge ${tone}` }, label);

/** @type {Record<string, Tone>} */
const tones = {
  running: "busy", cancelling: "busy", completed: "good", failed: "bad",
  ok: "good", error: "bad", refused: "bad", unknown: "bad",
  write: "warn", destructive: "bad",
};

/**
 * The API calls a cancelled Run "aborted", but its action, its error and its status before that all say "cancel".
 * @param {string} status
 */
export const statusName = (status) => (status === "aborted" ? "cancelled" : status);

/** @param {string} status A Run's status, a call's outcome or a tool's class. */
export const statusBadge = (status) => badge(statusName(status), tones[status]);

/** @type {Record<string, string>} */
const dependencies = {
  model: "the model", mcp_server: "an MCP server", token_store: "the token store", lease: "a lease", task: "an MCP task", memory: "memory",
  agent: "a sub-agent", conversation: "an earlier Run", audit_feed: "the audit feed",
};

/** @param {string} name */
export const dependency = (name) => dependencies[name] ?? name;

/**
 * Returns a Run's status. A gateway Run completes even if its call fails, so it shows the call's outcome.
 * Any other Run may complete although one of its writes got no response.
 * @param {Summary} run @param {string} [outcome]
 */
export function runBadge(run, outcome) {
  if (outcome && outcome !== "ok") return badge(outcome === "unknown" ? "outcome unknown" : outcome, "bad");
  if (run.has_unknown_write && isFinished(run)) return badge(`${statusName(run.status)}, unknown write`, run.status === "failed" ? "bad" : "warn");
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
export const isFailing = (connection) => connection.failing;

/**
 * The runtime still lists a connection that was failing when it closed, until a call or a test succeeds.
 * @param {Connection} connection
 */
export const isClosed = (connection) => connection.state === "closed";

/** @param {Connection[]} failing */
export const failingBadge = (failing) => badge(failing.every(isClosed) ? "failed when last used" : "failing", "bad");

/** @param {Connection} a @param {Connection} b */
export const latestFirst = (a, b) => (Date.parse(b.checked_at ?? "") || 0) - (Date.parse(a.checked_at ?? "") || 0);

/**
 * Groups the failing connections by their server's ID, the latest failure first. Masked URLs of different servers may be equal.
 * @param {Connection[]} connections
 */
export function failingServers(connections) {
  const sorted = connections.filter(isFailing).toSorted((a, b) => a.url.localeCompare(b.url) || latestFirst(a, b));
  return Map.groupBy(sorted, ({ server_id: id }) => id);
}

const maxNamedTenants = 5;

/**
 * Names the tenants for which a server is failing, as in "acme (2 users), globex/bob".
 * @param {Connection[]} failing
 */
export function failingFor(failing) {
  const tenants = [...Map.groupBy(failing, ({ scope }) => scope.tenant)].toSorted(([a], [b]) => a.localeCompare(b));
  const named = tenants.slice(0, maxNamedTenants).map(([tenant, group], i) => {
    const users = new Set(group.map(({ scope }) => scope.principal)).size;
    return [i > 0 && ", ", users === 1 ? person(group[0].scope) : [text(tenant), ` (${plural(users, "user")})`]];
  });
  return [failing.every(isClosed) ? "Failed when last used for " : "Failing for ", named, tenants.length > maxNamedTenants && ` and ${plural(tenants.length - maxNamedTenants, "more tenant")}`];
}

/**
 * An unused connection learns nothing about its server, so a failure is shown with its age.
 * @param {Connection} connection
 */
export const lastTried = ({ checked_at: at }) => at && ["last tried ", h(RelativeTime, { at, isPast: true })];

/** @param {Connection} [connection] */
export const problemOf = (connection) => connection?.grant?.why || connection?.last_error;

/** @param {Connection} connection */
export function connectionBadge(connection) {
  if (connection.grant?.state === "needs-authorization") return badge("needs authorization", "warn");
  if (isFailing(connection)) return failingBadge([connection]);
  if (connection.state === "ready") return badge("connected", "good");
  if (connection.state === "backing-off") return badge("idle"); // later evidence has contradicted its failure
  return badge(connection.state, connection.state === "connecting" ? "busy" : "neutral");
}
