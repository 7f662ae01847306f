import { Executor } from "./calls.js";
import { Delivery } from "./delivery.js";
import { NotFoundError, RunFailed } from "./errors.js";
import type { Tool } from "./tools.js";
import { isFinished, pause, type Schemas, type Transport } from "./transport.js";
import { unreadOf } from "./unread.js";

/** The longest time between two reads of a queued Run. */
const queuePollMs = 1000;

const withdrawnNotice = "\n\n[The last response was withdrawn.]";

/** A decision that the Run needs. Each method names this call and the record that showed it, so it reaches no other. */
export interface WaitEvent {
  type: "wait";
  data: Schemas["Wait"];
  text: string;
  runText: string;
  reasoning: string;
  /** The Run that waits. */
  runId: string;
  /**
   * The option arguments replaces all of the call's arguments. decidedBy names the person who decided. If the wait offers a
   * series, one such as { calls: 15, seconds: 600 } also covers the tool's next calls.
   *
   * It returns false if a later message has put the call off. To cover the user's later messages too, show them to the approver,
   * and pass that Run's seq as seen.
   */
  approve(options?: { arguments?: object; decidedBy?: string; series?: { calls?: number; seconds?: number }; seen?: number }): Promise<boolean>;
  deny(why?: string, options?: { decidedBy?: string }): Promise<void>;
  /** Fills in the wait's form, as in { answer: "Blue" } for a question. For several forms, pass each under its key. */
  answer(content: Record<string, unknown>): Promise<void>;
  decline(): Promise<void>;
}

type Wrapped<Data> = Data extends { type: infer Type } ? { type: Type; data: Data; text: string; runText: string; reasoning: string } : never;

/**
 * An event of a Run. text is the text of the model's current response, so it is empty again at each tool call.
 * runText is that of all responses so far, for a view to show. reasoning is that of the current response, if the Spec
 * has show_reasoning.
 */
export type Event = Wrapped<Schemas["Event"]> | WaitEvent;

/** A file that a Run has produced. */
export interface RunFile {
  path: string;
  mediaType: string;
  size: number;
  read(): Promise<Uint8Array>;
  /** Writes the file to disk. It needs Node.js. */
  save(destination: string): Promise<void>;
}

/**
 * A Run that has completed, or cannot continue until its waits are decided. data holds all of its fields.
 * If the Run is queued behind a suspended one, its status is "running", and waits are those of the earlier Run.
 */
export interface Result {
  status: Schemas["Status"];
  text: string;
  output: unknown;
  files: RunFile[];
  waits: WaitEvent[];
  data: Schemas["Run"];
  /** The Run's messages that its model has not read. */
  unread: string[];
  /** What the model wrote beside its calls, such as a report before a final "Saved." */
  interimTexts: string[];
}

/**
 * The chunks of a Run's text. Once it has stopped, either completed is true, or waits has the decisions that it stopped for.
 * Another process may have made those decisions since. Call streamText again in any case, to get the rest of the text.
 */
export interface TextStream extends AsyncGenerator<string> {
  readonly completed: boolean;
  readonly waits: WaitEvent[];
}

/** Reports whether a Run has waits and nothing else to do. After one call's result, it runs briefly and is suspended again. */
function needsDecision(run: Schemas["Run"]): boolean {
  const isIdle = run.status === "suspended" || (run.status === "running" && run.waits_for !== undefined);
  const isMember = run.only_waits === true; // a group's member cannot follow the Run's events
  return (isIdle || isMember) && run.waits.length > 0;
}

/** Puts a blank line between two texts. Array.join would copy both for each delta, whereas + only refers to them. */
function joinResponses(earlier: string, later: string): string {
  return earlier && later ? earlier + "\n\n" + later : earlier || later;
}

/** An MCP elicitation request. */
interface InputRequest {
  params?: { mode?: string };
}

/** Returns the answer that accepts a request for input. A form needs content even if it has no fields, and a URL takes none. */
function acceptance(request: InputRequest | undefined, content: object): object {
  const takesNone = request?.params?.mode === "url" && Object.keys(content).length === 0;
  return takesNone ? { action: "accept" } : { action: "accept", content };
}

/** A handle of a Run. */
export class Run {
  readonly #transport: Transport;
  readonly #executor: Executor;
  #delivery = new Delivery(0);

  constructor(readonly id: string, transport: Transport, tools: readonly Tool[] = []) {
    this.#transport = transport;
    this.#executor = new Executor(transport, tools);
  }

  read({ signal }: { signal?: AbortSignal } = {}): Promise<Schemas["Run"]> {
    return this.#transport.request("get", "/v1/runs/{run}", { path: { run: this.id }, signal });
  }

  /**
   * Yields the events after a record, until the Run finishes. Each open wait appears once, with the type "wait".
   * It executes the calls of the handle's tools, which do not appear as waits.
   */
  async *events({ after = 0, signal }: { after?: number; signal?: AbortSignal } = {}): AsyncGenerator<Event> {
    const shown = new Map<string, string>(); // a Run may record a wait again when it suspends
    let [text, turn] = ["", 0];
    let reasoning = "";
    let recorded = ""; // the text of the finished responses
    if (after > 0 && this.#executor.tools.length > 0) await this.#executeCalls(signal);
    for await (let data of this.#transport.events(this.id, after, signal)) {
      if (!data && !text && !reasoning) continue;
      data ??= { type: "text_reset", run_id: this.id, turn }; // a new connection sends the response from its start
      if (data.type === "resumed") shown.delete(data.call_id);
      if (data.type === "suspended" && this.#executor.find(data)) {
        yield { type: data.type, data, text, runText: recorded, reasoning };
        await this.#executeCalls(signal);
        continue;
      }
      if (data.type === "suspended" && shown.get(data.call_id) !== data.expires_at) {
        const { call_id, expires_at } = data;
        const open = (await this.read({ signal })).waits.find((wait) => wait.call_id === call_id && wait.expires_at === expires_at);
        if (open) {
          shown.set(call_id, expires_at);
          yield { ...this.#wait(this.id, data, open.first_seq ?? data.seq), runText: recorded };
          continue;
        }
      }
      if (data.type === "text_delta") [text, turn] = [text + (data.text ?? ""), data.turn];
      if (data.type === "reasoning_delta") {
        reasoning += data.text;
        turn = data.turn;
      }
      if (data.type === "text_reset") text = reasoning = "";
      const whole = data.type === "model_call_finished" || data.type === "run_finished" ? data.text : undefined;
      // run_finished repeats the last response.
      const runText = data.type === "run_finished" ? recorded || data.text : joinResponses(recorded, whole ?? text);
      if (data.type === "model_call_finished") recorded = runText;
      yield { type: data.type, data, text: whole ?? text, runText, reasoning } as Event;
      if (whole !== undefined) text = reasoning = "";
    }
  }

  /**
   * Yields the Run's text in chunks, until it finishes or needs a decision, and executes the calls of the handle's tools.
   * The returned TextStream then shows why it has stopped.
   * It repeats nothing: another call on this handle continues where the last one stopped, or else after the given record.
   * If a retry replaces text that it has yielded, it yields withdrawn, and then the new response.
   * It throws RunFailed if the Run finishes without completing.
   */
  streamText({ after, withdrawn = withdrawnNotice, signal }: { after?: number; withdrawn?: string; signal?: AbortSignal } = {}): TextStream {
    const chunks = this.#streamText(after, withdrawn, signal, ({ status, waits }) => {
      stream.completed = status === "completed";
      stream.waits = waits;
    });
    const stream = Object.assign(chunks, { completed: false as boolean, waits: [] as WaitEvent[] });
    return stream;
  }

  async *#streamText(after: number | undefined, withdrawn: string, signal: AbortSignal | undefined, onStop: (result: Result) => void): AsyncGenerator<string> {
    if (after !== undefined) this.#delivery = new Delivery(after);
    const delivery = this.#delivery;
    const [first, blocker] = await this.#leaveQueue(signal);
    let run = first;
    const hasReachedWait = () => needsDecision(run) && delivery.after >= run.seq;
    if (blocker || hasReachedWait()) return onStop(this.#resultOf(run, blocker));
    delivery.rewind();
    for await (const event of this.#transport.events(this.id, delivery.after, signal)) {
      if (!event) {
        delivery.rewind();
        continue;
      }
      const chunk = delivery.advance(event, withdrawn);
      if (chunk) yield chunk;
      const mayWait = event.type === "suspended" || event.type === "retry_scheduled";
      if (mayWait && event.seq > run.seq) run = await this.#executeCalls(signal);
      if (hasReachedWait()) return onStop(this.#resultOf(run));
    }
    onStop(await this.result({ signal }));
  }

  /** Waits until the Run finishes or needs a decision, and executes the calls of the handle's tools. It throws RunFailed if the Run finishes without completing. */
  async result({ signal }: { signal?: AbortSignal } = {}): Promise<Result> {
    let [run, blocker] = await this.#leaveQueue(signal);
    while (!blocker && !isFinished(run) && !needsDecision(run)) {
      for await (const event of this.#transport.events(this.id, run.seq, signal)) {
        if (event?.type === "suspended" || (event?.type === "retry_scheduled" && run.waits.length > 0)) break;
      }
      [run, blocker] = await this.#leaveQueue(signal);
    }
    if (isFinished(run) && run.status !== "completed") throw new RunFailed(run);
    return this.#resultOf(run, blocker);
  }

  #resultOf(run: Schemas["Run"], blocker?: Schemas["Run"]): Result {
    const files = (run.files ?? []).map((file) => this.#file(file));
    const waiting = blocker ?? run;
    const waits = waiting.waits.map((wait) => this.#wait(waiting.run_id, wait, wait.first_seq ?? waiting.seq));
    const interimTexts = run.interim_texts ?? [];
    return { status: run.status, text: run.text, output: run.output, files, waits, unread: unreadOf(run), interimTexts, data: run };
  }

  async cancel(): Promise<void> {
    await this.#transport.request("post", "/v1/runs/{run}/cancel", { path: { run: this.id } });
  }

  /** Ends the approvals that cover further calls in the Run's conversation. */
  async endSeries(): Promise<void> {
    await this.#transport.request("delete", "/v1/runs/{run}/series", { path: { run: this.id } });
  }

  async retry(): Promise<Run> {
    return new Run((await this.#transport.request("post", "/v1/runs/{run}/retry", { path: { run: this.id } })).run_id, this.#transport, this.#executor.tools);
  }

  feedback(score: 1 | -1, comment?: string): Promise<Schemas["Feedback"]> {
    return this.#transport.request("post", "/v1/runs/{run}/feedback", { path: { run: this.id }, body: { score, comment } });
  }

  /** Returns the Run once it is not queued, or together with an earlier Run that needs a decision. */
  async #leaveQueue(signal?: AbortSignal): Promise<[run: Schemas["Run"], blocker?: Schemas["Run"]]> {
    for (let delayMs = 50; ; delayMs = Math.min(2 * delayMs, queuePollMs)) {
      const run = await this.#executeCalls(signal);
      if (run.waits_for !== "conversation") return [run];
      // This Run's events do not report that an earlier one has been suspended, so poll.
      const blocker = await this.#findBlocker(run, signal);
      if (blocker) return [run, blocker];
      await pause(delayMs, signal);
    }
  }

  /** Returns the Run once it waits for none of the handle's tools. */
  async #executeCalls(signal?: AbortSignal): Promise<Schemas["Run"]> {
    let run = await this.read({ signal });
    while (await this.#executor.execute(run, signal)) run = await this.read({ signal });
    return run;
  }

  /** Returns the Run that a queued one waits for, if that needs a decision. It skips queued and withdrawn messages. */
  async #findBlocker(run: Schemas["Run"], signal?: AbortSignal): Promise<Schemas["Run"] | undefined> {
    while (run.follows && (run.waits_for === "conversation" || run.status === "aborted")) {
      try {
        run = await new Run(run.follows, this.#transport, this.#executor.tools).#executeCalls(signal);
      } catch (error) {
        if (error instanceof NotFoundError) return undefined; // it has been deleted
        throw error;
      }
    }
    return run.status === "suspended" && run.waits.length > 0 ? run : undefined;
  }

  /** firstSeq is the record with which the wait started. The caller may not have read the messages since then. */
  #wait(runId: string, data: Schemas["Wait"], firstSeq: number): WaitEvent {
    const send = (action: string, fields: object, seen = firstSeq) =>
      this.#transport.send("post", `/v1/runs/{run}/${action}`, { path: { run: runId }, body: { ...fields, call_id: data.call_id, seen } });
    const decide = async (action: string, fields: object) => {
      await send(action, fields);
    };
    const approve: WaitEvent["approve"] = async ({ decidedBy, seen, ...rest } = {}) => {
      const response = await send("approve", { decided_by: decidedBy, ...rest }, seen); // the server rejects a misspelled edit
      const run = (await response.json()) as Schemas["Run"];
      return !run.put_off;
    };
    const answer = (content: Record<string, unknown>) => {
      const requests = (data.input?.requests ?? {}) as Record<string, InputRequest | undefined>;
      const keys = Object.keys(requests);
      const forms = Object.entries(keys.length === 1 ? { [keys[0]]: content } : content);
      const accepted = forms.map(([key, form]) => [key, acceptance(requests[key], form ?? {})]);
      return decide("answer", { answer: Object.fromEntries(accepted) });
    };
    return {
      type: "wait", data, text: "", runText: "", reasoning: "", runId, answer, approve,
      deny: (why, { decidedBy, ...rest } = {}) => decide("deny", { why, decided_by: decidedBy, ...rest }),
      decline: () => decide("answer", { decline: true }),
    };
  }

  #file({ path, media_type, size }: NonNullable<Schemas["Run"]["files"]>[number]): RunFile {
    const read = async () => {
      const response = await this.#transport.send("get", "/v1/runs/{run}/files/{path}", { path: { run: this.id, path: path.replace(/^\/files\//, "") } });
      return new Uint8Array(await response.arrayBuffer());
    };
    const save = async (destination: string) => {
      const module = "node:fs/promises"; // a variable, so that bundlers for browsers leave it alone
      await (await import(/* webpackIgnore: true */ /* @vite-ignore */ module)).writeFile(destination, await read());
    };
    return { path, mediaType: media_type, size, read, save };
  }
}
