// Runs an agent in a test, with the real runtime and a scripted model. It needs Node.js.
import { Client } from "./client.js";
import { PsychError } from "./errors.js";

export interface ServeOptions {
  /** The model endpoints that the Spec names, which follow the script too. */
  endpoints?: readonly string[];
  /**
   * Replaces top-level fields of the configuration. But its model, and each of its models, is merged into the scripted
   * endpoint unless it sets api, base_url, credential or auth.
   */
  config?: Record<string, unknown>;
  /** The secrets of the tenant "test". */
  secrets?: Record<string, string>;
  /** Adds environment variables. */
  env?: Record<string, string>;
}

/** The client that serve returns. url and token let you connect your own. */
export interface ServedClient extends Client {
  readonly url: string;
  readonly token: string;
  /** The issuer of identity tokens, for an MCP server to verify. */
  readonly issuer: string;
  /** The URL of the keys that sign identity tokens. */
  readonly jwksUrl: string;
  /** Stops the runtime and deletes its files. Otherwise that happens when the process exits. */
  close(): Promise<void>;
}

/** The part of Node.js's ChildProcess that this file uses. */
interface Child {
  stderr: { on(event: "data", listener: (text: string) => void): void; setEncoding(name: string): void; unref(): void };
  on(event: "error" | "exit" | "close", listener: (errorOrStatus: unknown) => void): void;
  kill(signal?: string): void;
  unref(): void;
}

/** The runtime gets only these variables from the test's environment, so that it has no provider's key and no proxy. */
const inherited = ["PATH", "SYSTEMROOT"];

/** The price lets a Spec have max_cost. */
const scripted = { api: "scripted", script: "script.json", prices: { "*": { input: 0, output: 0 } } };

/** An endpoint that sets one of these fields is the test's own, and is not scripted. */
const ownEndpoint = ["api", "base_url", "credential", "auth"];

/** The runtime needs its issuer before it has chosen a port, so that cannot be its URL. This name never resolves. */
const defaultIssuer = "https://runtime.invalid";

const tokenKeyName = "test-token-key";

const startMs = 60_000;
const stopMs = 5000;

/** Loads a module of Node.js. The package is compiled without Node.js's types, because the rest of it also runs in browsers. */
const load = (module: string) => import(/* webpackIgnore: true */ /* @vite-ignore */ `node:${module}`);

/**
 * Starts "runtime serve" with a Spec's path or fields and the turns of a scripted model: one list, or a list for each agent by name.
 * The client is a delegate and an approver of the tenant "test".
 */
export async function serve(
  spec: string | object,
  turns: readonly object[] | Record<string, readonly object[]>,
  options: ServeOptions = {},
): Promise<ServedClient> {
  const [{ spawn }, crypto, fs, os, path, { default: process }] = await Promise.all(["child_process", "crypto", "fs", "os", "path", "process"].map(load));
  const token = `psych_${crypto.randomUUID()}`;
  const digest = crypto.createHash("sha256").update(token).digest("hex");
  const tokenKey = crypto.randomBytes(32).toString("base64");
  const config = complete(options);
  const files = filesOf(typeof spec === "string" ? path.resolve(spec) : spec, turns, { digest, tokenKey }, { ...options, config });
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), "psych-"));
  for (const [name, content] of Object.entries(files)) fs.writeFileSync(path.join(directory, name), JSON.stringify(content), { mode: 0o600 });

  const named: string = process.env.PSYCH_RUNTIME || "runtime";
  const binary = path.basename(named) === named ? named : path.resolve(named);
  const env = { ...Object.fromEntries(inherited.map((name) => [name, process.env[name]])), HOME: directory, ...options.env };
  const child: Child = spawn(binary, ["serve", "--config", "runtime.json"], { cwd: directory, env, stdio: ["ignore", "ignore", "pipe"] });
  const exited = new Promise((resolve) => {
    child.on("exit", resolve);
    child.on("error", resolve);
  });
  const remove = () => {
    child.kill("SIGKILL");
    fs.rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
  };
  process.on("exit", remove);
  const close = async () => {
    const timer = setTimeout(() => child.kill("SIGKILL"), stopMs);
    child.kill();
    await exited;
    clearTimeout(timer);
    process.off("exit", remove);
    remove();
  };
  try {
    const url = await waitForURL(child, named);
    child.unref(); // a test that forgets close() must still exit
    child.stderr.unref();
    const identity = { issuer: config.identity_issuer, jwksUrl: `${url}/.well-known/jwks.json` };
    return Object.assign(new Client(url, token, { retryForMs: 3000 }), { url, token, ...identity, close });
  } catch (error) {
    await close();
    throw error;
  }
}

/** Returns the test's configuration with its model endpoints and its issuer filled in. */
function complete({ endpoints = [], config = {} }: ServeOptions) {
  const models = { ...Object.fromEntries(endpoints.map((name) => [name, {}])), ...(config.models as object | undefined) };
  const http = config.http as { public_url?: string } | undefined;
  const publicURL = http?.public_url?.replace(/\/+$/, ""); // as the runtime does for its default issuer
  return {
    ...config,
    model: endpointOf(config.model),
    models: Object.fromEntries(Object.entries(models).map(([name, fields]) => [name, endpointOf(fields ?? {})])),
    identity_issuer: String(config.identity_issuer || publicURL || defaultIssuer),
  };
}

/**
 * Merges an endpoint's fields into the scripted endpoint, unless they select another. An empty value, as from a missing
 * environment variable, selects none. The runtime would use a provider's public endpoint for it.
 */
function endpointOf(fields: unknown = {}): unknown {
  if (typeof fields !== "object" || fields === null || ownEndpoint.some((name) => Reflect.get(fields, name))) return fields;
  const others = Object.entries(fields).filter(([name, value]) => value !== undefined && !ownEndpoint.includes(name));
  return { ...scripted, ...Object.fromEntries(others) };
}

/** Returns the content of each file of the deployment, by name. */
function filesOf(spec: string | object, turns: object, keys: { digest: string; tokenKey: string }, options: ServeOptions): Record<string, unknown> {
  const { config, secrets = {} } = options;
  return {
    "runtime.json": {
      store: "sqlite:psych.db",
      specs: typeof spec === "string" ? spec : "spec.json",
      secrets: { file: "secrets.json", token_key: tokenKeyName },
      http: { listen: "127.0.0.1:0", tokens: "tokens.json" },
      egress: { allow_cidrs: ["127.0.0.1/32"], allow_http: true },
      ...config,
    },
    "script.json": Array.isArray(turns) ? { turns } : { agents: turns },
    "secrets.json": { test: { "*": secrets }, "*": { "*": { [tokenKeyName]: keys.tokenKey } } },
    "tokens.json": [{ sha256: keys.digest, tenant: "test", principal: "backend", roles: ["delegate", "approver"] }],
    ...(typeof spec === "string" ? {} : { "spec.json": spec }),
  };
}

/** The runtime chooses a free port, and prints its address once it listens. */
function waitForURL(child: Child, binary: string): Promise<string> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  return new Promise<string>((resolve, reject) => {
    let output = "";
    const fail = (problem: string) => reject(new PsychError(`runtime serve ${problem}:\n${output.trim()}`));
    timer = setTimeout(() => fail(`did not start within ${startMs / 1000} seconds`), startMs);
    child.on("close", (status) => fail(`exited with status ${status}`));
    child.on("error", (cause) => {
      const advice = "install the runtime of Psych for Go, and add it to the PATH or set PSYCH_RUNTIME to its path";
      reject(new PsychError(`the command ${JSON.stringify(binary)} was not found or is not a program; ${advice}`, { cause }));
    });
    let address: string | undefined;
    child.stderr.setEncoding("utf8");
    child.stderr.on("data", (text) => {
      if (address) return;
      output += text;
      address = /HTTP interface is at (\S+)\s/.exec(output)?.[1];
      if (address) resolve(`http://${address}`);
    });
  }).finally(() => clearTimeout(timer));
}
