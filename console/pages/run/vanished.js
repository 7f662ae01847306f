// When a user cancels a Run or a colleague decides a call, its card vanishes, and the next card may move under the pointer.
// This module suspends decisions for a moment, so that a click that was meant for the first card does not decide the second.
import { useLayoutEffect, useRef } from "../lib/preact.js";

const pauseMS = 3000;

/** @type {Map<string, {isExpected: boolean}>} The cards on the page, and whether this tab has caused each to vanish. */
const cards = new Map();

/** @type {{key: string, at: number, page: string}[]} The cards that have vanished unexpectedly. */
let vanished = [];

/**
 * Identifies a call. Unlike keyOfWait, it stays the same when the Run is suspended again after a decision on another call.
 * @param {Run} run @param {Wait} wait
 */
export const keyOfCall = (run, wait) => JSON.stringify([(wait.origin ?? run).run_id, (wait.origin ?? wait).call_id, wait.reason, wait.name]);

/** Cards also vanish when the user opens another page, so only those of the current page count. */
const recentlyVanished = () => vanished.filter(({ at, page }) => performance.now() - at < pauseMS && page === location.hash);

/**
 * Records when the card of a wait vanishes. A card that returns with the same arguments no longer counts.
 * @param {Run} run @param {Wait} wait
 */
export function useVanishing(run, wait) {
  const page = useRef("");
  page.current = location.hash;
  useLayoutEffect(() => {
    const call = keyOfCall(run, wait);
    const key = call + wait.arguments;
    const card = { isExpected: false };
    cards.set(call, card);
    vanished = vanished.filter((other) => other.key !== key);
    return () => {
      cards.delete(call);
      if (!card.isExpected) vanished = [...recentlyVanished(), { key, at: performance.now(), page: page.current }];
    };
  }, []);
}

/**
 * Awaits this tab's request to end some waits. Their cards may vanish before its response arrives.
 * @param {Run} run @param {Wait[]} waits @param {Promise<unknown>} request
 */
export async function expectVanishing(run, waits, request) {
  const own = waits.flatMap((wait) => cards.get(keyOfCall(run, wait)) ?? []);
  for (const card of own) card.isExpected = true;
  try {
    await request;
  } catch (error) {
    for (const card of own) card.isExpected = false;
    throw error;
  }
}

/**
 * Is called once another page or filter is shown. The address changes before the page does, so a card of the old page that
 * was rendered in between has recorded the new address.
 */
export function forgetVanished() {
  vanished = [];
}

/** Fails if a card has just vanished unexpectedly. */
export function checkNoneVanished() {
  if (recentlyVanished().length > 0) throw new Error("Nothing was decided, because the list has just changed. Check the request, and decide again.");
}

/**
 * When a call is decided, the next card moves into its place. The second half of a double click would then decide a call
 * that no one has read.
 * @param {MouseEvent} click
 */
export function ignoreRepeatedClick(click) {
  if (click.detail <= 1) return;
  click.preventDefault();
  click.stopPropagation();
}
