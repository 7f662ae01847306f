import type { Transport } from "./transport.js";
import { ConflictError, NotFoundError } from "./errors.js";

/** The body of a claim, which also renews it. */
export interface Claim {
  call_id: string;
  claimant: string;
  lease_seconds: number;
}

/** The longest time between two checks whether the Run still waits for a call. */
const checkMs = 2000;

/** Reports whether the server has rejected a claim because the Run does not expect the call from this claimant. */
export function isTaken(error: unknown): boolean {
  return error instanceof ConflictError && ["not_claimant", "not_waiting", "wait_expired"].includes(error.code);
}

/** Sends a message to the worker thread. */
type Renewer = (message: object) => void;

// A function may block the event loop, as execSync does, so that no timer fires. In Node.js, one worker thread
// therefore renews all leases too. A message with only a claimant ends that lease's renewals.
const workerSource = `
import("node:worker_threads").then(({ parentPort }) => {
  const timers = new Map();
  parentPort.on("message", ({ claimant, url, headers, body, intervalMs }) => {
    clearInterval(timers.get(claimant));
    timers.delete(claimant);
    if (!url) return;
    const renew = () => fetch(url, { method: "POST", headers, body, redirect: "error", signal: AbortSignal.timeout(3 * intervalMs) })
      .then((response) => response.arrayBuffer())
      .catch(() => {}); // the main thread's renewals log their errors
    timers.set(claimant, setInterval(renew, intervalMs));
  });
  parentPort.postMessage("ready");
});`;

let renewer: Promise<Renewer | undefined> | undefined;

/** Starts the worker thread once. The result is undefined where there is none, as in a browser. */
export function startRenewer(): Promise<Renewer | undefined> {
  renewer ??= (async () => {
    const module = "node:worker_threads"; // a variable, so that bundlers for browsers leave it alone
    const { Worker } = await import(/* webpackIgnore: true */ /* @vite-ignore */ module);
    const worker = new Worker(workerSource, { eval: true, execArgv: [] });
    await new Promise((resolve, reject) => worker.once("message", resolve).on("error", reject));
    worker.unref();
    return worker.postMessage.bind(worker) as Renewer;
  })().catch(() => undefined);
  return renewer;
}

/** Renews a claim until the returned function is called. It calls onCancel once if the Run is cancelled or no longer waits for the call. */
export async function renew(transport: Transport, run: string, claim: Claim, onCancel: () => void): Promise<() => void> {
  const intervalMs = (claim.lease_seconds * 1000) / 3;
  const stopped = new AbortController();
  const repeat = (body: Claim, everyMs: number) => {
    let pending = false;
    const timer = setInterval(async () => {
      if (pending) return;
      pending = true;
      try {
        await transport.request("post", "/v1/runs/{run}/claim", { path: { run }, body, signal: stopped.signal });
      } catch (error) {
        if (stopped.signal.aborted) return;
        if (isTaken(error) || (error instanceof NotFoundError && error.code)) {
          stopped.abort();
          onCancel();
        } else {
          console.warn(`psych-client: could not renew the claim on call ${run}/${claim.call_id}:`, error);
        }
      }
      pending = false;
    }, everyMs);
    stopped.signal.addEventListener("abort", () => clearInterval(timer));
  };
  repeat(claim, intervalMs);
  // Each renewal adds a record to the Run. A claim whose lease is too short to extend the current one adds none, and
  // only checks that the Run still waits.
  if (intervalMs > checkMs) repeat({ ...claim, lease_seconds: 1 }, checkMs);

  const direct = transport.direct("/v1/runs/{run}/claim", { run });
  const notifyWorker = direct && (await startRenewer());
  notifyWorker?.({ claimant: claim.claimant, ...direct, body: JSON.stringify(claim), intervalMs });
  return () => {
    stopped.abort();
    notifyWorker?.({ claimant: claim.claimant });
  };
}
