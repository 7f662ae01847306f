import * as errors from "./errors.js";
import type { components, paths } from "./schema.js";

export type Schemas = components["schemas"];

export interface ClientOptions {
  /** Limits each attempt of a request, including its upload. The default is one minute. */
  timeoutMs?: number;
  /** Limits the silence of a stream, whose server sends a heartbeat every 15 seconds. The default is 45 seconds. */
  idleTimeoutMs?: number;
  /** A request or stream is retried until this long after its first failure. The default is 150 seconds, or 3 if the server has never been reached. */
  retryForMs?: number;
  /** Is called before each retry. The default writes a line with console.warn. */
  onRetry?: (error: Error, delayMs: number) => void;
  fetch?: typeof fetch;
}

export type Method = "get" | "post" | "put" | "delete";

/** The paths that have an operation with a method. */
export type PathOf<M extends Method> = { [P in keyof paths]: paths[P] extends Record<M, object> ? P : never }[keyof paths];

type JSONOf<T> = T extends { content: { "application/json": infer Value } } ? Value : Uint8Array | string;

/** A query that has the filter metadata also accepts it as it appears in a URL, such as "metadata.ticket". */
export type LabelsOf<Parameters> = Parameters extends { query?: infer Query }
  ? "metadata" extends keyof NonNullable<Query> ? { [label: `metadata.${string}`]: string | undefined } : unknown
  : unknown;

type WithLabels<Parameters> = { [Place in keyof Parameters]: Place extends "query" ? Parameters[Place] & LabelsOf<Parameters> : Parameters[Place] };

/** The parameters and the body of an operation. */
export type Input<Operation> = (Operation extends { parameters: infer Parameters } ? WithLabels<Omit<Parameters, "cookie">> : never) &
  (Operation extends { requestBody: infer Body } ? { body: JSONOf<Body> }
    : Operation extends { requestBody?: infer Body } ? { body?: JSONOf<NonNullable<Body>> } : never) & { signal?: AbortSignal };

type Content<T> = T extends { content: infer Types }
  ? keyof Types extends "application/json" | "text/event-stream" ? (Types extends { "application/json": infer Value } ? Value : Response) : Response
  : Response;

/** The result of an operation: its JSON, or the Response if it can have another media type. */
export type Output<Operation> = Operation extends { responses: infer Responses } ? Content<Responses[keyof Responses & (200 | 201 | 202)]> : never;

export interface RawInput {
  path?: object;
  query?: object;
  header?: object;
  body?: unknown;
  signal?: AbortSignal;
}

/** A stream that stays open for this long counts as working, even without an event. */
const healthyMs = 10_000;

const errorClasses: Record<number, typeof errors.APIError> = {
  400: errors.InvalidRequestError, 408: errors.InvalidRequestError, 413: errors.InvalidRequestError, 415: errors.InvalidRequestError,
  401: errors.AuthenticationError, 403: errors.PermissionDeniedError, 404: errors.NotFoundError,
  409: errors.ConflictError, 412: errors.ConflictError, 428: errors.ConflictError,
  429: errors.UnavailableError, 503: errors.UnavailableError,
};

/** The operations whose response need not be a JSON object, and those that respond with a Run. */
const notJSON = /^(get .*\/(\{path\}|\{digest\}|case|export|events|stream|metrics|openapi\.yaml)|post .*\/(ag-ui|ai-sdk)|\w+ \/(mcp|a2a)\/.*)$/;
const returnsRun = /^(get \/v1\/runs\/\{run\}|post \/v1\/(runs|.*\/(approve|deny|answer|retry|follow-up|messages)|runs\/\{run\}\/cancel))$/;

const checkURL = "check the URL and any proxy's login";

/** Reports whether a successful response can be the API's. A proxy's login page may have the status 200 too. */
function isExpected(operation: string, response: Response, body: ArrayBuffer): boolean {
  const mediaType = response.headers.get("Content-Type") ?? "";
  if (notJSON.test(operation)) return !mediaType.startsWith("text/html"); // the API serves even an HTML file with another type
  if (!mediaType.startsWith("application/json")) return mediaType.startsWith("text/event-stream");
  try {
    const value = JSON.parse(new TextDecoder().decode(body));
    return typeof value === "object" && value !== null && !Array.isArray(value) && ("run_id" in value || !returnsRun.test(operation));
  } catch {
    return false;
  }
}

function unexpected(response: Response): errors.APIError {
  const mediaType = response.headers.get("Content-Type") ?? "none";
  return new errors.APIError(response.status, `HTTP ${response.status}: the body (of type ${mediaType}) is not the API's; ${checkURL}`);
}

/** A browser hides a redirect's status, and an application's own fetch may have followed it. */
function isRedirect({ status, type, redirected }: Response): boolean {
  return (status >= 300 && status < 400) || type === "opaqueredirect" || redirected;
}

async function errorOf(response: Response): Promise<errors.APIError> {
  if (isRedirect(response)) {
    await response.body?.cancel();
    const [target] = (response.headers.get("Location") ?? "another URL").split("?"); // a login page's query may hold a secret
    return new errors.APIError(response.status, `HTTP ${response.status}: the request was redirected to ${target.slice(0, 200)}; ${checkURL}`);
  }
  const [ErrorClass, text] = [errorClasses[response.status] ?? errors.APIError, await response.text()];
  try {
    const { error }: Schemas["Error"] = JSON.parse(text);
    return new ErrorClass(response.status, error.message, error.code, error.kind);
  } catch {
    return new ErrorClass(response.status, `HTTP ${response.status}: ${text.slice(0, 200)}`);
  }
}

/** A 502 or 504 with a code reports that a tool's server failed, and one without that a proxy did. */
function isTemporary(error: Error): boolean {
  return !(error instanceof errors.APIError) || [408, 429, 503].includes(error.status) || ([502, 504].includes(error.status) && !error.code);
}

function warn(error: Error, delayMs: number): void {
  console.warn(`psych-client: retrying in ${(delayMs / 1000).toFixed(1)} s: ${error.message}`);
}

/**
 * Decides for how long requests are retried. The clients of all users share one.
 * A server that has responded before is probably restarting. One that has never been reached probably has another URL.
 */
class RetryPolicy {
  reached = false;

  constructor(readonly retryForMs?: number, readonly onRetry = warn) {}

  get limitMs(): number {
    return this.retryForMs ?? (this.reached ? 150_000 : 3000);
  }

  /** Notes an error of fetch. Only Node.js reports whether a connection had been made. */
  note(error: unknown): void {
    if (["UND_ERR_SOCKET", "ECONNRESET", "EPIPE"].includes(codeOf(error))) this.reached = true;
  }
}

function codeOf(error: unknown): string {
  return (error as { cause?: { code?: string } } | undefined)?.cause?.code ?? "";
}

/** Describes an error of fetch, whose own message is only "fetch failed". */
function describe(error: unknown): string {
  const code = codeOf(error);
  return code ? `${error} (${code})` : `${error}`;
}

/** Resolves after a time, or rejects when the signal is aborted. */
export async function pause(ms: number, signal?: AbortSignal): Promise<void> {
  signal?.throwIfAborted();
  await new Promise<void>((resolve) => {
    const done = () => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", done);
      resolve();
    };
    const timer = setTimeout(done, ms);
    signal?.addEventListener("abort", done);
  });
  signal?.throwIfAborted();
}

/** The delays between the attempts of one request. */
class Backoff {
  #attempts = 0;
  #firstFailure = 0;

  constructor(readonly policy: RetryPolicy, readonly signal?: AbortSignal) {}

  reset(): void {
    this.#attempts = 0;
  }

  /** Waits until the next attempt, or throws error if there is none. */
  async after(error: Error, response?: Response): Promise<void> {
    this.signal?.throwIfAborted();
    if (this.#attempts++ === 0) this.#firstFailure = performance.now();
    const header = response?.headers.get("Retry-After") ?? "0";
    const requested = /^\d+$/.test(header) ? Number(header) * 1000 : Date.parse(header) - Date.now() || 0;
    const delay = Math.max(requested, Math.min(100 * 2 ** this.#attempts, 5000) * (0.5 + Math.random() / 2));
    if (!isTemporary(error) || performance.now() + delay > this.#firstFailure + this.policy.limitMs) throw error;
    this.policy.onRetry(error, delay);
    await pause(delay, this.signal);
  }
}

/** Fills in a path. It rejects a value such as "..", which would select another route. */
function expand(template: string, values: object = {}): string {
  return template.replace(/\{(\w+)\}/g, (_, name: string) => {
    const value = (values as Record<string, unknown>)[name];
    const segments = name === "path" ? relative(template, String(value)).split("/") : [String(value)];
    if ((value ?? "") === "" || segments[0] === "" || segments.includes(".") || segments.includes("..")) throw new TypeError(`${name} must not be ${JSON.stringify(value)}`);
    return segments.map(encodeURIComponent).join("/");
  });
}

/** The directory in which the model sees the files of a route. */
const roots: Record<string, string> = { "/v1/memory/{memory}/{path}": "/memory/", "/v1/runs/{run}/files/{path}": "/files/" };

/** Accepts a file's path as the model writes it, such as /memory/MEMORY.md. The server would redirect any other double slash. */
function relative(template: string, path: string): string {
  const root = roots[template] ?? "";
  const rest = path.startsWith(root) ? path.slice(root.length) : path;
  if (!`/${rest}`.includes("//")) return rest;
  const allowed = root ? `be relative or start with ${root}` : "be relative";
  throw new TypeError(`path must ${allowed}, and have no double slash, unlike ${JSON.stringify(path)}`);
}

/** Omits undefined, and turns { metadata: { ticket: "7" } } into metadata.ticket=7. */
function queryOf({ metadata = {}, ...others }: { metadata?: Record<string, string> } = {}): string {
  const labels = Object.entries(metadata).map(([key, value]) => [`metadata.${key.replace(/^metadata\./, "")}`, value]);
  const query = String(new URLSearchParams([...defined(others), ...labels]));
  return query && `?${query}`;
}

function defined(values: object = {}): [string, string][] {
  return Object.entries(values).filter(([, value]) => value !== undefined).map(([name, value]) => [name, String(value)]);
}

/** Sends the requests of one caller. */
export class Transport {
  // Private, so that logging a client or a Run does not reveal the token.
  readonly #headers: Record<string, string>;
  readonly #options: Required<Omit<ClientOptions, "retryForMs" | "onRetry">>;
  readonly #retries: RetryPolicy;
  readonly #hasOwnFetch: boolean;

  /** A transport for another user has the original as its parent, so that both know whether the server has been reached. */
  constructor(readonly url: string, headers: Record<string, string>, options: ClientOptions, parent?: Transport) {
    const { timeoutMs = 60_000, idleTimeoutMs = 45_000, fetch: send = fetch } = options;
    this.#options = { timeoutMs, idleTimeoutMs, fetch: (...request) => send(...request) }; // a browser's fetch rejects another "this"
    this.#retries = parent ? parent.#retries : new RetryPolicy(options.retryForMs, options.onRetry);
    this.#headers = headers;
    this.#hasOwnFetch = options.fetch !== undefined;
  }

  /** Returns what another thread needs to post JSON to a route, or undefined if requests must use the application's fetch. */
  direct(template: string, path: object): { url: string; headers: Record<string, string> } | undefined {
    if (this.#hasOwnFetch) return undefined;
    return { url: this.url + expand(template, path), headers: { ...this.#headers, "Content-Type": "application/json" } };
  }

  /** Returns the JSON of a response, or the Response for a download. */
  async request<M extends Method, P extends PathOf<M>>(method: M, path: P, input: Input<paths[P][M]>): Promise<Output<paths[P][M]>> {
    const response = await this.send(method, path, input as RawInput);
    const isJSON = response.headers.get("Content-Type")?.startsWith("application/json") && !(method === "get" && path.endsWith("/{path}"));
    return (isJSON ? response.json() : response) as Output<paths[P][M]>;
  }

  /** Returns a successful response whose body has arrived. */
  async send(method: Method, template: string, { path, query, header, body, signal }: RawInput): Promise<Response> {
    const url = new URL(this.url + expand(template, path) + queryOf(query), globalThis.location?.href);
    const headers = new Headers([...defined(this.#headers), ...defined(header)]);
    const repeatable = method === "get" || template.startsWith("/v1/"); // A2A and MCP ignore the key
    if (method !== "get" && repeatable && !headers.get("Idempotency-Key")) {
      headers.set("Idempotency-Key", crypto.getRandomValues(new Uint32Array(4)).join("-")); // randomUUID needs HTTPS in a browser
    }
    if (body !== undefined && typeof body !== "string" && !(body instanceof Uint8Array)) {
      headers.set("Content-Type", "application/json");
      body = JSON.stringify(body);
    }
    for (const backoff = new Backoff(this.#retries, signal); ; ) {
      let response: Response | undefined, error: Error;
      const attempt = new AbortController();
      const timer = setTimeout(() => attempt.abort(new Error("the request timed out")), this.#options.timeoutMs);
      try {
        response = await this.#fetch(url, { method: method.toUpperCase(), headers, body: body as BodyInit, signal: either(attempt, signal) });
        if (response.ok && !isRedirect(response)) {
          const content = await response.arrayBuffer();
          if (isExpected(`${method} ${template}`, response, content)) return new Response(response.status === 204 ? null : content, response);
          error = unexpected(response);
        } else {
          error = await errorOf(response);
        }
      } catch (cause) {
        error = new errors.ConnectionFailed(`${method.toUpperCase()} ${url} failed: ${describe(cause)}`, cause, headers.get("Idempotency-Key") ?? undefined);
      } finally {
        clearTimeout(timer);
      }
      if (!repeatable) throw signal?.reason ?? error;
      await backoff.after(error, response);
    }
  }

  /** Yields the events of a Run after a record, across connections. It yields undefined when a connection has ended early. */
  async *events(run: string, after: number, signal?: AbortSignal): AsyncGenerator<Schemas["Event"] | undefined> {
    const url = this.url + expand("/v1/runs/{run}/events", { run });
    for (const backoff = new Backoff(this.#retries, signal); ; ) {
      let response: Response | undefined, error: Error;
      const [attempt, started] = [new AbortController(), performance.now()];
      // The timer runs only while the server is awaited, so a user may take any time over an event.
      const unlessIdle = <T>(pending: Promise<T>) => {
        const timer = setTimeout(() => attempt.abort(new Error("the stream is idle")), this.#options.idleTimeoutMs);
        return pending.finally(() => clearTimeout(timer));
      };
      try {
        response = await unlessIdle(this.#fetch(`${url}?after=${after}`, { headers: this.#headers, signal: either(attempt, signal) }));
        if (!response.ok || isRedirect(response) || !response.body) throw await unlessIdle(errorOf(response));
        if (!(response.headers.get("Content-Type") ?? "text/event-stream").startsWith("text/event-stream")) throw unexpected(response);
        const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
        for (let rest = "", chunk; !(chunk = await unlessIdle(reader.read())).done; ) {
          if (performance.now() - started > healthyMs) backoff.reset();
          const lines = chunk.value.split("\n");
          lines[0] = rest + lines[0];
          rest = lines.pop() ?? "";
          for (const line of lines.filter((one) => one.startsWith("data:"))) { // an event has one such line
            const event: Schemas["Event"] = JSON.parse(line.slice(5));
            if ("seq" in event) {
              after = event.seq;
              backoff.reset();
            }
            yield event;
            if (event.type === "run_finished") return;
          }
        }
        const current = await this.request("get", "/v1/runs/{run}", { path: { run }, signal });
        if (isFinished(current) && current.seq <= after) return;
        error = new errors.ConnectionFailed(`the events of ${run} ended early`);
      } catch (cause) {
        error = cause instanceof errors.PsychError ? cause : new errors.ConnectionFailed(`the events of ${run} were interrupted: ${describe(cause)}`, cause);
      } finally {
        attempt.abort();
      }
      await backoff.after(error, response);
      yield undefined;
    }
  }

  /** Follows no redirect, because fetch would repeat a POST as a GET, and a login page's 200 would look like success. */
  async #fetch(url: URL | string, request: RequestInit): Promise<Response> {
    try {
      const response = await this.#options.fetch(url, { ...request, redirect: "manual" });
      this.#retries.reached = true;
      return response;
    } catch (error) {
      this.#retries.note(error);
      throw error;
    }
  }
}

export function isFinished({ status }: Schemas["Run"]): boolean {
  return ["completed", "failed", "aborted", "abandoned"].includes(status);
}

export function either(attempt: AbortController, signal?: AbortSignal): AbortSignal {
  return signal ? AbortSignal.any([attempt.signal, signal]) : attempt.signal;
}
