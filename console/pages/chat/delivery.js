// The request that delivers one message of the outbox, and what its failure means.
import { get, isUnreachable, messageOf, path, post, statusOf } from "../api.js";
import { isFinished } from "../ui/status.js";

/** @import { Transfer } from "../api.js" */
/** @import { Upload } from "./files.js" */

/**
 * @typedef {object} Message
 * @property {string} input @property {Upload[]} [attachments] @property {string} [mode] @property {string} [replaces]
 * @property {string} [title] The conversation's title once the message has arrived.
 */

/**
 * @typedef {object} Target Where a message goes.
 * @property {string} [conversation] It is absent for a first message. @property {string} [spec] The agent of a first message.
 * @property {string} [after] The last Run of the shown version, if that is not the conversation's newest.
 * @property {{route: string, definition: string, grants?: string[]}} [draft]
 */

/** @typedef {{key: string, message: Message, target: Target, timeZone?: string}} Delivery Every attempt sends exactly this. */

// A user may ask for the same thing in two chats. With this label, a login from one does not resume the other.
const chatLabel = { "psych.chat": "console" };

/**
 * A message that is typed on an older version continues that version. But while the agent works on the newest one, the
 * message may be "stop", so it must reach that Run. The page may not show that Run yet.
 * @param {Target} target @param {AbortSignal} signal @returns {Promise<Target>}
 */
export async function preferWorkingRun(target, signal) {
  if (!target.after || !target.conversation) return target;
  /** @type {{runs: Run[]}} */
  const { runs: [newest] } = await get(path`/conversations/${target.conversation}` + "?limit=1", signal);
  return isFinished(newest) ? target : { conversation: target.conversation };
}

/** @param {Delivery} delivery @returns {[route: string, fields: object]} */
function routeOf({ message: { mode, replaces }, target: { conversation, spec, after, draft } }) {
  if (draft) return [draft.route, { definition: draft.definition, grants: draft.grants, conversation, mode: conversation && mode }];
  if (!conversation) return ["/runs", { spec }];
  if (after) return [path`/runs/${after}/follow-up`, {}];
  return [path`/conversations/${conversation}/messages`, { mode, replaces }];
}

/**
 * Posts a message, and returns the Run that has received it.
 * @param {Delivery} delivery @param {Transfer} transfer @returns {Promise<Run>}
 */
export function deliver(delivery, transfer) {
  const { key, message: { input, attachments = [] }, timeZone } = delivery;
  const [route, fields] = routeOf(delivery);
  const body = { ...fields, input, attachments, metadata: chatLabel, time_zone: timeZone };
  return post(route, body, { "Idempotency-Key": key }, transfer);
}

/**
 * Reports whether the same request may succeed later. Otherwise the runtime has rejected the message.
 * @param {unknown} error @param {boolean} mayHaveArrived Whether an earlier attempt may have delivered the message.
 */
export function isRetryable(error, mayHaveArrived) {
  const status = statusOf(error);
  if (status === 408) return mayHaveArrived; // the same upload would be too slow again
  return status === 0 || status === 401 || status === 429 || (status >= 500 && status !== 501);
}

/**
 * Returns why an attempt has failed, in the user's terms.
 * @param {unknown} error @param {boolean} hasFiles
 */
export function explain(error, hasFiles) {
  const status = statusOf(error);
  // A proxy may have a lower limit, and an edit may combine several messages.
  if (status === 413) return "The message is too large. Send less text, or fewer or smaller files.";
  if (status === 408) return "Your connection is too slow for this message. Send it again on a better one, or with fewer or smaller files.";
  if (status === 503 && hasFiles) return "The runtime cannot receive your files right now. Wait a moment, and try again.";
  // If the runtime gives up on a slow upload, the browser may see only a closed connection.
  if (isUnreachable(error) && hasFiles) return "The upload was interrupted. Your connection may be down or too slow. Check it, and try again.";
  return status === 0 || status === 401 ? "The runtime has not confirmed this message." : messageOf(error);
}
