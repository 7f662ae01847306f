// The search box of the tables of Runs and conversations.
import { getRun } from "../api.js";

const wholeRunID = /^run_([a-z0-9]{26}|[a-z0-9]{32})(-\d+)*$/;

/**
 * Calls list with params. A text search reads every Run until its page is full, which it never is for a pasted ID. So if
 * params.q is the ID of a Run, this looks that Run up, and searches only its conversation.
 * @template T
 * @param {(params: Params, signal: AbortSignal) => Promise<T[]>} list
 * @param {Params} params
 * @param {AbortSignal} signal
 * @returns {Promise<T[]>}
 */
export async function search(list, params, signal) {
  const id = String(params.q).toLowerCase();
  if (params.conversation || !wholeRunID.test(id)) return list(params, signal);
  // If the lookup fails, the text may still match: a Run with unreadable records, the start of a longer ID, or a message
  // that mentions a deleted Run.
  const run = await getRun(id, signal).catch(() => null);
  return list({ ...params, conversation: run?.conversation }, signal);
}
