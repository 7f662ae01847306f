import { ConflictError, PsychError } from "./errors.js";
import { isTaken, renew, startRenewer, type Claim } from "./lease.js";
import { findRounded } from "./numbers.js";
import { returned, type Outcome } from "./results.js";
import { checkTools, ToolError, type Tool, type ToolCall } from "./tools.js";
import { either, isFinished, type Schemas, type Transport } from "./transport.js";

/** A call that a Run waits for. */
interface Offered {
  tool: Tool;
  callId: string;
}

/** The calls of one response that this process has yet to claim. */
interface Queue {
  pending: Offered[];
  /** The server has made a call wait, so a claim beside a write would be in vain. */
  isOrdered: boolean;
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

/** How long a caller that has aborted still tries to complete the claim of a write, or to return the result of a read. */
const lastReportMs = 5000;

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

  /**
   * Executes the calls in order, and concurrently those that the server lets overlap. It returns false if the Run waits for
   * none. Otherwise the caller must read the Run again.
   */
  async execute(run: Schemas["Run"], signal?: AbortSignal): Promise<boolean> {
    const pending = (isFinished(run) || run.status === "cancelling" ? [] : run.waits).flatMap((wait) => {
      const tool = this.find(wait);
      return tool ? [{ tool, callId: wait.call_id }] : [];
    });
    if (pending.length === 0) return false;
    await startRenewer(); // before any lease starts
    const queue = { pending, isOrdered: false };
    let hasExecuted = false;
    while (pending.length > 0 && (await this.#executeNext(run, queue, signal))) hasExecuted = true;
    if (!hasExecuted) await new Promise((resolve) => setTimeout(resolve, pollMs));
    return true;
  }

  /** Takes calls from the queue until one must wait, and executes them concurrently. It returns false if it could claim none. */
  async #executeNext(run: Schemas["Run"], queue: Queue, signal?: AbortSignal): Promise<boolean> {
    const held: Held[] = [];
    // A function may block the event loop, so none starts before every lease is being renewed.
    const claiming = await Promise.allSettled([this.#claimNext(run, queue, held, signal)]);
    const executions = await Promise.allSettled(held.map((one) => this.#execute(one, signal)));
    for (const settled of [...claiming, ...executions]) {
      if (settled.status === "rejected") throw settled.reason;
    }
    return held.length > 0;
  }

  /** Moves calls from the queue to held until one must wait. The calls in held must be executed even if it throws. */
  async #claimNext(run: Schemas["Run"], queue: Queue, held: Held[], signal?: AbortSignal): Promise<void> {
    while (queue.pending.length > 0) {
      const [next] = queue.pending;
      const hasWrite = [...held, next].some(({ tool }) => !tool.definition.read_only);
      if (queue.isOrdered && held.length > 0 && hasWrite) return;
      try {
        held.push(await this.#claim(next, run, signal));
      } catch (error) {
        if (!isTaken(error)) throw error;
        if ((error as ConflictError).code === "not_claimant") { // that call or an earlier one is running
          queue.isOrdered = true;
          if (hasWrite) return;
          // Another process may hold this read. The reads that directly follow may overlap with it, but a later write must wait.
          const firstWrite = queue.pending.findIndex(({ tool }) => !tool.definition.read_only);
          if (firstWrite >= 0) queue.pending.splice(firstWrite);
        }
      }
      queue.pending.shift();
    }
  }

  async #claim({ tool, callId }: Offered, run: Schemas["Run"], signal?: AbortSignal): Promise<Held> {
    const claimant = crypto.getRandomValues(new Uint32Array(4)).join("-");
    const claim: Claim = { call_id: callId, claimant, lease_seconds: tool.leaseSeconds };
    const request = { path: { run: run.run_id }, body: claim };
    const send = (until?: AbortSignal) => this.#transport.send("post", "/v1/runs/{run}/claim", { ...request, signal: until });
    signal?.throwIfAborted();
    // The server may have recorded a claim whose response is in flight. Abandoning that of a write would make its outcome unknown.
    const response = await (tool.definition.read_only ? send(signal) : withGrace(signal, send));
    const lease = await response.text();
    const cancellation = new AbortController();
    const cancelled = new Promise<undefined>((resolve) => cancellation.signal.addEventListener("abort", () => resolve(undefined)));
    const call = {
      runId: run.run_id,
      callId,
      idempotencyKey: `${run.run_id}/${callId}`,
      tenant: run.scope.tenant,
      principal: run.scope.principal,
      // The caller may abort just because a browser tab has closed. That must not stop a write halfway.
      signal: tool.definition.read_only ? either(cancellation, signal) : cancellation.signal,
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
    const readOnly = tool.definition.read_only;
    try {
      const pending = invoke(tool, lease, call).then((value) => returned(tool, value), (error) => thrown(tool, call, error));
      const outcome = await (readOnly ? Promise.race([cancelled, pending]) : pending);
      if (!outcome) return;
      const aborted = callerSignal?.aborted;
      if (aborted && readOnly && outcome.outcome !== "ok") return; // another process can claim it later
      finish();
      const result = { call_id: call.callId, claimant, ...outcome };
      await (readOnly ? withGrace(callerSignal, (signal) => this.#return(call.runId, result, signal)) : this.#return(call.runId, result));
    } catch (error) {
      if (!(error instanceof ConflictError)) throw error;
      console.warn(`psych-client: the Run no longer accepts the result of call ${call.idempotencyKey}: ${error.message}`);
    } finally {
      stopRenewing();
    }
  }

  async #return(run: string, body: Outcome & { call_id: string; claimant: string }, signal?: AbortSignal): Promise<void> {
    await this.#transport.request("post", "/v1/runs/{run}/result", { path: { run }, body, signal });
  }
}

/** Sends a request with a signal that is aborted lastReportMs after the caller's. */
async function withGrace<T>(signal: AbortSignal | undefined, send: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const delayed = new AbortController();
  let timer: ReturnType<typeof setTimeout> | undefined;
  const start = () => {
    timer = setTimeout(() => delayed.abort(signal?.reason), lastReportMs);
  };
  if (signal?.aborted) start();
  signal?.addEventListener("abort", start);
  try {
    return await send(delayed.signal);
  } finally {
    signal?.removeEventListener("abort", start);
    clearTimeout(timer);
  }
}

/** Calls a tool with the arguments in the JSON text of a Lease, unless parsing would change one. A returned ToolError counts as thrown. */
async function invoke(tool: Tool, lease: string, call: ToolCall): Promise<unknown> {
  const rounded = findRounded(lease);
  if (rounded) throw new ToolError(`invalid arguments: the function cannot receive the number ${rounded.slice(0, 80)} exactly, so it was not run`);
  const value = await tool.call((JSON.parse(lease) as Schemas["Lease"]).arguments, call);
  if (value instanceof ToolError) throw value;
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
