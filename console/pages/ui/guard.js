// Keeps a click from deciding something that the user has not seen. A card can appear, vanish or grow at any time, and the
// button under the pointer then belongs to another request. So a guarded button is inert for a moment whenever it has appeared
// or moved on the screen. Only its position counts, and not what has changed it.
import { useLayoutEffect, useRef, useState } from "../lib/preact.js";
import { reportIgnoredClick } from "../result.js";

const pauseMS = 1000;

// Not every move has an event: an image may load, or a font. So the positions are also polled.
const pollMS = 100;

// A browser that keeps text in place while the page grows above it rounds to whole pixels.
const tolerancePX = 2;

/**
 * @typedef {object} Place
 * @property {number[]} onScreen The button's position in the window.
 * @property {number[]} inLayout Its position without any scrolling, and how far its ancestors can be scrolled.
 */

/**
 * @typedef {object} Watched
 * @property {{current: HTMLElement | null}} ref @property {Place} [place] It is absent while the button is hidden.
 * @property {number} movedAt @property {boolean} isInert @property {(isInert: boolean) => void} render
 */

/** @type {Set<Watched>} */
const watched = new Set();
const measureAll = () => watched.forEach(measure);
const mutations = new MutationObserver(measureAll);
/** @type {ReturnType<typeof setInterval> | undefined} */
let timer;
let decidedAt = -Infinity;

// A phone may stop the timers of a hidden page.
document.addEventListener("visibilitychange", measureAll);

/** @param {HTMLElement | null} button @returns {Place | undefined} */
function placeOf(button) {
  const isBehindDialog = document.querySelector("dialog:modal") && !button?.closest("dialog");
  if (!button || document.hidden || isBehindDialog || button.getClientRects().length === 0) return undefined;
  const { x, y } = button.getBoundingClientRect();
  const unscrolled = { x, y };
  let range = 0;
  for (let parent = button.parentElement; parent; parent = parent.parentElement) {
    unscrolled.x += parent.scrollLeft;
    unscrolled.y += parent.scrollTop;
    range += parent.scrollHeight - parent.clientHeight;
  }
  return { onScreen: [x, y], inLayout: [unscrolled.x, unscrolled.y, range] };
}

/** @param {number[]} a @param {number[]} b */
const differ = (a, b) => a.some((value, i) => Math.abs(value - b[i]) > tolerancePX);

/**
 * A user who scrolls knows what moves, and changes only the position on the screen. Text that streams elsewhere changes only the
 * layout. Neither is a move. But if the last card of a page vanishes, the browser scrolls back, and brings the previous card
 * under the pointer. That is a move, because the range of scrolling has changed too.
 * @param {Place | undefined} from @param {Place | undefined} to
 */
const hasMoved = (from, to) => !from || !to || (differ(from.onScreen, to.onScreen) && differ(from.inLayout, to.inLayout));

/** @param {Watched} button @param {boolean} isInert */
function setInert(button, isInert) {
  button.isInert = isInert;
  button.render(isInert);
}

/** @param {Watched} button */
function measure(button) {
  const place = placeOf(button.ref.current);
  if (hasMoved(button.place, place)) {
    button.movedAt = performance.now();
    setInert(button, true);
  }
  button.place = place;
}

/** Only this ends a pause. So a click that a busy page handles late cannot use a button that still looked inert. */
function poll() {
  for (const button of watched) {
    measure(button);
    if (performance.now() - button.movedAt >= pauseMS) setInert(button, false);
  }
}

/**
 * Watches a button until the returned function is called.
 * @param {Watched} button
 */
function watch(button) {
  if (watched.size === 0) {
    timer = setInterval(poll, pollMS);
    mutations.observe(document.body, { subtree: true, childList: true, characterData: true, attributeFilter: ["open"] });
  }
  watched.add(button);
  measure(button);
  return () => {
    watched.delete(button);
    if (watched.size > 0) return;
    clearInterval(timer);
    mutations.disconnect();
  };
}

/**
 * Guards a button, which must get ref, and look disabled while isInert is set. Its handler must do nothing unless permits
 * returns true. If the button's subject changes while it stays in place, give its component a new key.
 * @param {boolean | undefined} isGuarded Without it, every event is permitted.
 */
export function useGuard(isGuarded) {
  const ref = useRef(/** @type {HTMLButtonElement | null} */ (null));
  const [isInert, render] = useState(true);
  const button = useRef(/** @type {Watched} */ ({ ref, movedAt: 0, isInert, render })).current;
  useLayoutEffect(() => (isGuarded ? watch(button) : undefined), [isGuarded]);
  /** @param {Event} event A click, which a tap or a key also causes, or the submission of a form. */
  function permits(event) {
    if (!isGuarded) return true;
    // The first half of a double click has had its result, or has closed something that covered the button.
    if (event instanceof MouseEvent && event.detail > 1) return false;
    measure(button);
    ref.current?.toggleAttribute("data-ignored", button.isInert);
    if (button.isInert) reportIgnoredClick(decidedAt);
    else decidedAt = performance.now();
    return !button.isInert;
  }
  return { ref, isInert: Boolean(isGuarded) && isInert, permits };
}

/**
 * Ignores the second half of a double click, for controls that decide nothing and therefore have no guard.
 * @param {MouseEvent} click
 */
export function ignoreRepeatedClick(click) {
  if (click.detail <= 1) return;
  click.preventDefault();
  click.stopPropagation();
}
