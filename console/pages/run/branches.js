// A conversation's Runs form a tree, because a Run can have several follow-ups. The newest branch is the line,
// which the next message continues.
import { get, path, query, statusOf } from "../api.js";

/** @typedef {{id: string, runs: Run[], line?: string[], title?: string, isMissing?: boolean}} Conversation The Runs are in the order of their start. */

/**
 * Loads all pages of a conversation. It has no Runs and no line if the store does not support conversations.
 * @param {string} id @param {AbortSignal} signal @returns {Promise<Conversation>}
 */
export async function loadConversation(id, signal) {
  /** @type {Run[]} */
  const runs = [];
  try {
    for (;;) {
      /** @type {Conversation & {run_count: number}} */
      const page = await get(path`/conversations/${id}` + query({ before: runs[0]?.run_id }), signal);
      runs.unshift(...page.runs);
      if (page.runs.length === 0 || runs.length >= page.run_count) return { ...page, runs };
    }
  } catch (error) {
    if (statusOf(error) !== 400) throw error;
    return { id, runs };
  }
}

/** @param {Run} run */
const predecessor = (run) => run.follows ?? run.retries;

/**
 * Returns every path from a first Run to a Run without a successor, the newest first.
 * @param {Run[]} runs
 */
export function branchesOf(runs) {
  const byID = new Map(runs.map((run) => [run.run_id, run]));
  const continued = new Set(runs.map(predecessor));
  return runs.filter((run) => !continued.has(run.run_id)).toReversed().map((last) => {
    // A set, because reusing the ID of a deleted Run can create a cycle.
    const branch = new Set([last]);
    for (const run of branch) branch.add(byID.get(predecessor(run) ?? "") ?? run);
    return [...branch].toReversed();
  });
}
