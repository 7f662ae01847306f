// Stops an approval if something has happened that the approver may not have seen. A queued message is not a record of the
// waiting Run, so the API's check of "seen" cannot detect it.
import { getRun, statusOf } from "../api.js";
import { useRef, useState } from "../lib/preact.js";
import { messageKeys } from "./briefing.js";
import { countOf, countUncompared, writesRepeatedBy } from "./earlier.js";

/**
 * @typedef {object} News
 * @property {string} reason Why nothing was approved.
 * @property {string} [message] The key of the oldest new message. @property {Wait} [wait] The first call with a new warning.
 */

// A poll can replace a Run's cards, as when another of its calls is decided. So the messages that the approver has seen are
// stored for the tab, by the Run's ID.
/** @type {Map<string, Set<string>>} */
const seenByRun = new Map();
const maxRuns = 1000;

// A stopped approval stays busy for this long, so that the second half of a double click does not approve.
const doubleClickMS = 700;

/** @param {Run} run */
function seenMessagesOf(run) {
  const seen = seenByRun.get(run.run_id) ?? new Set(messageKeys(run));
  seenByRun.set(run.run_id, seen);
  const [oldest] = seenByRun.keys();
  if (seenByRun.size > maxRuns) seenByRun.delete(oldest);
  return seen;
}

/**
 * Returns a function that reads the Run again, and reports whether the approval of some waits must stop. In that case it calls
 * show, which must bring the news into view.
 *
 * A poll may add something outside the screen. So only two things count as seen: what was there when the Run first appeared,
 * and what has stopped an approval.
 * @param {Run} shown @param {(current: Run, news: News) => void} show @returns {(waits: Wait[]) => Promise<boolean>}
 */
export function useNewsCheck(shown, show) {
  const [seenMessages] = useState(() => seenMessagesOf(shown));
  const seenRun = useRef(shown);
  return async (waits) => {
    const seenAtClick = new Set(messageKeys(shown).filter((key) => seenMessages.has(key)));
    const current = await readAgain(shown);
    const news = newMessage(seenAtClick, current)
      ?? newRepeat(seenRun.current, current, waits)
      ?? newUnknownWrite(seenRun.current, current)
      ?? newFailure(seenRun.current, current, waits)
      ?? newFailure(shown, current, waits) // a check has recovered, and failed again
      ?? newlyUncompared(shown, current, waits);
    if (!news) return false;
    show(current, news);
    await new Promise((resolve) => {
      setTimeout(resolve, doubleClickMS);
    });
    seenRun.current = current;
    for (const key of messageKeys(current)) seenMessages.add(key);
    return true;
  };
}

/**
 * Returns the current state of a Run. A group's member no longer finds it once a colleague has decided its last call. That is no
 * news about the call, so this returns the shown state, and the decision then reports that it came too late.
 * @param {Run} shown
 */
async function readAgain(shown) {
  try {
    return await getRun(shown.run_id);
  } catch (error) {
    if (shown.only_waits && statusOf(error) === 404) return shown;
    throw error;
  }
}

/** @param {Set<string>} seen @param {Run} current @returns {News | null} */
function newMessage(seen, current) {
  const message = messageKeys(current).find((key) => !seen.has(key));
  if (!message) return null;
  const advice = current.only_waits ? "Ask them about it" : "Read it";
  return { message, reason: `Nothing was approved, because the user has sent a new message. ${advice}, and decide again.` };
}

/** @param {Run} before @param {Run} current @param {Wait[]} waits @returns {News | null} */
function newRepeat(before, current, waits) {
  const wait = waits.find((one) => countOf(writesRepeatedBy(current, one)) > countOf(writesRepeatedBy(before, one)));
  if (!wait) return null;
  const likeness = writesRepeatedBy(current, wait).some((write) => write.approximate) ? "similar" : "the same";
  return { wait, reason: `Nothing was approved, because a call with ${likeness} arguments has just been sent. Check it, and decide again.` };
}

/** @param {Run} before @param {Run} current @returns {News | null} */
function newUnknownWrite({ unknown_writes: before = [] }, { unknown_writes: current = [] }) {
  const known = new Set(before.map((write) => JSON.stringify(write)));
  if (countOf(current) <= countOf(before) && current.every((write) => known.has(JSON.stringify(write)))) return null;
  return { reason: "Nothing was approved, because another call has just got no response. Check whether it took effect, and decide again." };
}

/** @param {Run} before @param {Run} current @param {Wait[]} waits @returns {News | null} */
function newFailure(before, current, [wait]) {
  if (current.later_messages_unavailable && !before.later_messages_unavailable) {
    return { reason: "Nothing was approved, because the check for new messages has failed. Decide again." };
  }
  if (current.earlier_writes_unavailable && !before.earlier_writes_unavailable) {
    return { wait, reason: "Nothing was approved, because the check for earlier calls has failed. Decide again." };
  }
  return null;
}

/**
 * An approver who works through many cards fills the list of earlier calls, and each remaining card then gets this warning.
 * To avoid stopping at every one of them, it is news only if the page does not have it yet.
 * @param {Run} shown @param {Run} current @param {Wait[]} waits @returns {News | null}
 */
function newlyUncompared(shown, current, waits) {
  const wait = waits.find((one) => countUncompared(current, one) > 0 && countUncompared(shown, one) === 0);
  if (!wait) return null;
  return { wait, reason: "Nothing was approved, because further calls have been sent, and not all could be compared. Decide again." };
}
