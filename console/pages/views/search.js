// The search box of the tables of Runs and conversations.
import { getRun } from "../api.js";

const wholeRunID = /^run_([a-z0-9]{26}|[a-z0-9]{32})(-\d+)*$/;

/**
 * Calls list with params. A text search reads every Run until its page is full, which it never is for a pasted ID. So if
 * params.q is the ID of a Run, this looks that Run up, and searches only its conversation. An encrypted store
 * cannot search by text, so the result is then that whole conversation, and empty for anything but an ID.
 * @template T
 * @param {Caller} caller
 * @param {(params: Params, signal: AbortSignal) => Promise<T[]>} list
 * @param {Params} params
 * @param {AbortSignal} signal
 * @returns {Promise<T[]>}
 */
export async function search(caller, list, params, signal) {
  const id = String(params.q).toLowerCase();
  if (caller.encrypted && params.q) {
    const run = wholeRunID.test(id) ? await getRun(id, signal).catch(() => null) : null;
    return run ? list({ ...params, q: undefined, conversation: run.conversation ?? id }, signal) : [];
  }
  if (params.conversation || !wholeRunID.test(id)) return list(params, signal);
  // If the lookup fails, the text may still match: a Run with unreadable records, the start of a longer ID, or a message
  // that mentions a deleted Run.
  const run = await getRun(id, signal).catch(() => null);
  return list({ ...params, conversation: run?.conversation }, signal);
}

/** The label of the search box in an encrypted store, and the advice if it finds nothing. */
export const byIDOnly = { label: "Find by Run ID", advice: "Conversations are encrypted, so only a whole Run ID can be searched for." };
