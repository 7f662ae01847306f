// Cancels Runs. An agent keeps making calls until the request arrives, so it is repeated until it does, even if the user
// opens another page.
import { messageOf, path, post, sleep, statusOf } from "../api.js";
import { refresh, useEvent } from "../hooks.js";
import { useState } from "../lib/preact.js";
import { errorBox } from "../ui/layout.js";

const retryMS = 1000;
const timeoutMS = 10_000;

// A request without a response is reported after this time, although it may still succeed.
const overdueMS = 3000;

/** @typedef {{conversation: string, isOverdue: boolean, done?: Promise<void>}} Stop */

/** @type {Set<Stop>} The stops that the runtime has not confirmed. */
const unconfirmed = new Set();

const announce = () => dispatchEvent(new Event("stopping"));

/** @param {string | undefined} conversation */
const stopsOf = (conversation) => [...unconfirmed].filter((stop) => stop.conversation === conversation);

addEventListener("beforeunload", (event) => unconfirmed.size > 0 && event.preventDefault());

/** @param {string} id @param {() => void} onFailure */
async function cancel(id, onFailure) {
  for (;;) {
    try {
      await post(path`/runs/${id}/cancel`, {}, {}, { signal: AbortSignal.timeout(timeoutMS) });
      return;
    } catch (error) {
      const status = statusOf(error);
      if (status === 404 || status === 409) return; // it has just finished
      const isTransient = status === 0 || status === 408 || status === 429 || status >= 500;
      if (!isTransient) throw new Error(`The agent has not stopped: ${messageOf(error)}`, { cause: error });
    }
    onFailure();
    await sleep(retryMS, new AbortController().signal);
  }
}

/**
 * Cancels some Runs of one conversation.
 * @param {Run[]} runs The oldest is first.
 * @param {() => Promise<Run[]>} [findOthers] Returns further Runs to cancel, which the page did not have yet. It is not
 *   called after a delay, because it might then find a message that the user has sent since.
 */
export async function stopRuns(runs, findOthers) {
  /** @type {Stop} */
  const stop = { conversation: runs[0].conversation, isOverdue: false };
  function markOverdue() {
    stop.isOverdue = true;
    announce();
  }
  /** @param {Run[]} some The newest is cancelled first, because a queued Run would start as soon as its predecessor has ended. */
  async function cancelEach(some) {
    for (const run of some.toReversed()) await cancel(run.run_id, markOverdue);
  }
  async function cancelAll() {
    await cancelEach(runs);
    // If that request fails, the page shows the other Runs as working once it has loaded them.
    if (findOthers && !stop.isOverdue) await cancelEach(await findOthers().catch(() => []));
  }
  const timer = setTimeout(markOverdue, overdueMS);
  unconfirmed.add(stop);
  stop.done = cancelAll().finally(() => {
    clearTimeout(timer);
    unconfirmed.delete(stop);
    announce();
    refresh();
  });
  await stop.done;
}

/**
 * Waits for a conversation's stops, so that they cannot cancel the next message.
 * @param {string | undefined} conversation
 */
export async function awaitStops(conversation) {
  await Promise.allSettled(stopsOf(conversation).flatMap((stop) => stop.done ?? []));
}

/** @param {{conversation?: string}} props */
export function OverdueStop({ conversation }) {
  const [, setVersion] = useState(0);
  useEvent("stopping", () => setVersion((n) => n + 1));
  const isOverdue = stopsOf(conversation).some((stop) => stop.isOverdue);
  return errorBox(isOverdue ? "The agent has not stopped yet, and may still make changes. Keep this page open while it tries again." : "");
}
