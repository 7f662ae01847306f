import { ConflictError, PsychError } from "./errors.js";
import { isTaken, renew, startRenewer, type Claim } from "./lease.js";
import { findRounded } from "./numbers.js";
import { checkTools, ToolError, type Tool, type ToolCall } from "./tools.js";
import { either, isFinished, type Schemas, type Transport } from "./transport.js";

interface Outcome {
  outcome: "ok" | "error" | "unknown";
  text: string;
}

/** A call that this process has claimed. */
interface Held {
  tool: Tool;
  call: Required<ToolCall>;
  claimant: string;
  /** The JSON text of the Lease. */
  lease: string;
  /** Resolves if the Run is cancelled or no longer waits for the call. */
  cancelled: Promise<undefined>;
  /** Notes that the function has returned. A claim that is rejected after that is no cancellation. */
  finish(): void;
  stopRenewing(): void;
}

/** The time between two attempts to claim a call that another process holds. */
const pollMs = 1000;

/** How long a caller that has aborted still tries to return a result. If that fails, the lease expires. */
const lastReportMs = 5000;

/** The server accepts a request of 1 MiB, which also holds the IDs. */
const maxResultBytes = 1_000_000;

/** HTTP clients and database drivers have their own errors, without a common base. Their names and codes reveal a lost response. */
const uncertainName = /timed?_?out|deadline|abort|cancel|connect|network|socket|unavailable|^ECONN|^EPIPE$|^E(NET|HOST|NOTFOUND|AI_AGAIN)|^UND_ERR|PREMATURE_CLOSE/i;

/** fetch and some drivers throw a plain TypeError or Error for a connection error. */
const uncertainMessage =
  /fetch failed|failed to fetch|load failed|network ?error|terminated|timed? ?out|socket hang up|connection (lost|closed|reset)|(closed the|terminating) connection/i;

/** With these statuses, a proxy reports its own timeout or connection error. */
const uncertainStatuses: unknown[] = [502, 504];

/** Executes the calls that a Run waits for: it claims each, renews the lease while the function runs, and returns the result. */
export class Executor {
  readonly #transport: Transport;

  constructor(transport: Transport, readonly tools: readonly Tool[]) {
    checkTools(tools);
    this.#transport = transport;
  }

  /** Returns the tool whose result a Run waits for, if it is one of these. */
  find(wait: Schemas["Wait"]): Tool | undefined {
    const found = wait.kind === "client_tool" ? this.tools.find((one) => `client__${one.definition.name}` === wait.name) : undefined;
    if (found && !found.definition.read_only && wait.class === "read-only") {
      throw new PsychError(`the Run was started with ${found.definition.name} as read-only and may repeat its calls, but here it is a write`);
    }
    return found;
  }

  /** Executes the calls concurrently. It returns false if the Run waits for none. Otherwise the caller must read the Run again. */
  async execute(run: Schemas["Run"], signal?: AbortSignal): Promise<boolean> {
    const calls = (isFinished(run) || run.status === "cancelling" ? [] : run.waits).flatMap((wait) => {
      const tool = this.find(wait);
      return tool ? [{ tool, callId: wait.call_id }] : [];
    });
    if (calls.length === 0) return false;
    await startRenewer(); // before any lease starts
    // A function may block the event loop, so none starts before every lease is being renewed.
    const claims = await Promise.allSettled(calls.map(({ tool, callId }) => this.#claim(tool, run, callId, signal)));
    const held = claims.flatMap((claim) => (claim.status === "fulfilled" && claim.value ? [claim.value] : []));
    const executions = await Promise.allSettled(held.map((one) => this.#execute(one, signal)));
    for (const settled of [...claims, ...executions]) {
      if (settled.status === "rejected") throw settled.reason;
    }
    if (held.length === 0) await new Promise((resolve) => setTimeout(resolve, pollMs));
    return true;
  }

  /** Returns undefined if another process has the call. */
  async #claim(tool: Tool, run: Schemas["Run"], callId: string, signal?: AbortSignal): Promise<Held | undefined> {
    const claimant = crypto.getRandomValues(new Uint32Array(4)).join("-");
    const claim: Claim = { call_id: callId, claimant, lease_seconds: tool.leaseSeconds };
    let response: Response;
    try {
      response = await this.#transport.send("post", "/v1/runs/{run}/claim", { path: { run: run.run_id }, body: claim, signal });
    } catch (error) {
      if (isTaken(error)) return undefined;
      throw error;
    }
    const lease = await response.text();
    const cancellation = new AbortController();
    const cancelled = new Promise<undefined>((resolve) => cancellation.signal.addEventListener("abort", () => resolve(undefined)));
    const call = {
      runId: run.run_id,
      callId,
      idempotencyKey: `${run.run_id}/${callId}`,
      tenant: run.scope.tenant,
      principal: run.scope.principal,
      signal: either(cancellation, signal),
    };
    let finished = false;
    const finish = () => {
      finished = true;
    };
    const stopRenewing = await renew(this.#transport, run.run_id, claim, () => {
      if (!finished) cancellation.abort(new DOMException("The Run no longer waits for this call", "AbortError"));
    });
    return { tool, call, claimant, lease, cancelled, finish, stopRenewing };
  }

  /** After a cancellation, this still waits for a write, so that the Run can record what it has done. */
  async #execute({ tool, call, claimant, lease, cancelled, finish, stopRenewing }: Held, callerSignal?: AbortSignal): Promise<void> {
    const path = { run: call.runId };
    const readOnly = tool.definition.read_only;
    try {
      const pending = invoke(tool, lease, call).then((value) => returned(tool, value), (error) => thrown(tool, call, error));
      const outcome = await (readOnly ? Promise.race([cancelled, pending]) : pending);
      if (!outcome) return;
      const aborted = callerSignal?.aborted;
      if (aborted && readOnly && outcome.outcome !== "ok") return; // another process can claim it later
      const signal = aborted ? AbortSignal.timeout(lastReportMs) : callerSignal;
      finish();
      await this.#transport.request("post", "/v1/runs/{run}/result", { path, body: { call_id: call.callId, claimant, ...outcome }, signal });
    } catch (error) {
      if (!(error instanceof ConflictError)) throw error;
      console.warn(`psych-client: the Run no longer accepts the result of call ${call.idempotencyKey}: ${error.message}`);
    } finally {
      stopRenewing();
    }
  }
}

/** Calls a tool with the arguments in the JSON text of a Lease, unless parsing would change one. */
async function invoke(tool: Tool, lease: string, call: ToolCall): Promise<unknown> {
  const rounded = findRounded(lease);
  if (rounded) throw new ToolError(`invalid arguments: the function cannot receive the number ${rounded.slice(0, 80)} exactly, so it was not run`);
  return tool.call((JSON.parse(lease) as Schemas["Lease"]).arguments, call);
}

/** Returns the name of a value's built-in type, such as Object, Promise or AsyncGenerator. */
function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

/** Returns the outcome of a call that has returned. A write has then taken effect, even if its result cannot be sent. */
function returned({ definition }: Tool, value: unknown): Outcome {
  if (tagOf(value).endsWith("Generator")) {
    console.error(`psych-client: the tool ${definition.name} returned a generator, whose body has not run; return its result instead`);
    return { outcome: definition.read_only ? "error" : "unknown", text: "The function returned a generator, which was not run." };
  }
  let problem = `exceeds ${maxResultBytes} bytes`;
  let cause: unknown = "";
  try {
    const text = typeof value === "string" ? value : (JSON.stringify(value, toJSON) ?? "null");
    if (new TextEncoder().encode(JSON.stringify(text)).length <= maxResultBytes) return { outcome: "ok", text };
  } catch (error) {
    problem = "cannot be converted to JSON";
    cause = error;
  }
  console.error(`psych-client: the result of the tool ${definition.name} ${problem}`, cause);
  return { outcome: definition.read_only ? "error" : "ok", text: `The function has completed, but its result is omitted because it ${problem}.` };
}

/** Matches the built-in types whose content JSON.stringify would drop. */
const opaque = /^(Response|Blob|File|ArrayBuffer|Headers|FormData|URLSearchParams)$|Stream$/;

/** Converts the values that JSON.stringify rejects, or turns into null or {}. It throws for one that has no JSON, such as a Promise. */
function toJSON(key: string, value: unknown): unknown {
  if (typeof value === "bigint" || (typeof value === "number" && !Number.isFinite(value))) return String(value);
  if (value instanceof Map || value instanceof Set) return [...value];
  if (value instanceof RegExp) return String(value);
  if (value instanceof Error) return { ...value, name: value.name }; // its message may hold secrets
  const tag = tagOf(value);
  // An HTTP client may return { data, response }. The model needs the data, so only the other part is omitted.
  if (opaque.test(tag) && key !== "") return `[${tag} omitted]`;
  if (opaque.test(tag) || /^Promise$|Generator$|Iterator/.test(tag)) throw new TypeError(`a ${tag} has no JSON; await it or read its content`);
  return value;
}

/** Logs an error and returns the outcome. Only a ToolError's text is sent, because any other may hold secrets. */
function thrown({ definition }: Tool, call: ToolCall, error: unknown): Outcome {
  const obeysSignal = definition.read_only && call.signal?.aborted;
  if (!obeysSignal) console.error(`psych-client: the tool ${definition.name} failed in call ${call.idempotencyKey}:`, error);
  if (error instanceof ToolError) {
    const wrapsLostResponse = !definition.read_only && isUncertain(error.cause, new Set());
    return { outcome: wrapsLostResponse ? "unknown" : "error", text: error.message.slice(0, 100_000) };
  }
  const mayHaveActed = !definition.read_only && (call.signal?.aborted || isUncertain(error, new Set()));
  const type = error instanceof DOMException ? error.name : (error?.constructor?.name ?? typeof error);
  return { outcome: mayHaveActed ? "unknown" : "error", text: type };
}

/** Reports whether an error or one of its causes is a timeout, a connection error or a cancellation. */
function isUncertain(error: unknown, seen: Set<unknown>): boolean {
  if (typeof error !== "object" || error === null || seen.has(error)) return false;
  seen.add(error);
  const { name, code, message, cause, errors, status, statusCode, response } = error as Record<string, unknown>;
  if ([status, statusCode, (response as { status?: unknown } | undefined)?.status].some((one) => uncertainStatuses.includes(one))) return true;
  if ([name, code, error.constructor?.name].some((one) => typeof one === "string" && uncertainName.test(one))) return true;
  if (typeof message === "string" && uncertainMessage.test(message)) return true;
  return [cause, ...(Array.isArray(errors) ? errors : [])].some((one) => isUncertain(one, seen));
}
