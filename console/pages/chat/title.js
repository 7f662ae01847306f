// A conversation without a title is listed under its oldest message, even if the user has replaced that message.
import { isUnreachable, path, request, sleep } from "../api.js";
import { refresh } from "../hooks.js";

const maxTitle = 200;
const maxAttempts = 5;
const retryMS = 2000;

/**
 * Returns the start of a message in a form that the API accepts as a title.
 * @param {string} input
 */
function titleFrom(input) {
  const line = input.slice(0, 1000).replace(/[\p{Cc}\s]+/gu, " ").trim();
  return Array.from(line).slice(0, maxTitle).join("").trim();
}

/**
 * Returns the title that a conversation gets when its first message is replaced. It is undefined if the title stays,
 * as one that the user has chosen does.
 * @param {import("../run/branches.js").Conversation} conversation @param {string} input The new first message.
 */
export function titleAfterEdit({ title, runs }, input) {
  const isChosen = title && !runs.some((run) => !run.follows && titleFrom(run.input) === title);
  const current = title || titleFrom(runs[0].input);
  return isChosen || titleFrom(input) === current ? undefined : titleFrom(input);
}

/**
 * Stores a title. A failure, as of a store without titles, only leaves the old one.
 * @param {string} conversation @param {string} title
 */
export async function storeTitle(conversation, title) {
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    const isLost = await request("PUT", path`/conversations/${conversation}/title`, { body: { title } }).then(() => false, isUnreachable);
    if (!isLost) break;
    await sleep(retryMS, new AbortController().signal);
  }
  refresh();
}
