// Hooks for loading data and running actions.
import { isUnreachable, messageOf, sleep } from "./api.js";
import { useEffect, useLayoutEffect, useRef, useState } from "./lib/preact.js";
import { clearResult, failureOf, lastResult, showResult } from "./result.js";

/** Makes every query on the page load again. */
export const refresh = () => dispatchEvent(new Event("refresh"));

/**
 * Listens for a window event.
 * @template {Event} E
 * @param {string} name @param {(event: E) => void} listener
 */
export function useEvent(name, listener) {
  useLayoutEffect(() => {
    addEventListener(name, /** @type {EventListener} */ (listener));
    return () => removeEventListener(name, /** @type {EventListener} */ (listener));
  });
}

/**
 * Returns the message to show for a failed query. It is empty if the connection's banner already reports the failure.
 * @param {unknown} error
 */
export const complaintOf = (error) => (isUnreachable(error) ? "" : messageOf(error));

// How soon a failed first load is repeated, if its data would have set the interval.
const retryMS = 5000;

/**
 * Loads data when the key changes, on refresh, and at an interval while the tab is visible.
 * A failed reload keeps the data. Data that belongs to another key is never returned.
 * @template T
 * @param {(signal: AbortSignal) => Promise<T>} load @param {unknown[]} keyParts
 * @param {number | ((data: T) => number)} [interval] In milliseconds; 0 stops the polling.
 * @returns {Query<T>}
 */
export function useQuery(load, keyParts, interval = 0) {
  const key = JSON.stringify(keyParts);
  const [state, setState] = useState(/** @type {Query<T> & {key: string}} */ ({ key }));
  const [generation, setGeneration] = useState(0);
  useEvent("refresh", () => setGeneration((n) => n + 1));
  useEffect(() => {
    const controller = new AbortController();
    const { signal } = controller;
    async function poll() {
      let intervalMS = typeof interval === "number" ? interval : retryMS;
      while (!signal.aborted) {
        const result = await load(signal).then((data) => ({ data, error: "" }), (error) => ({ error: complaintOf(error) }));
        if (signal.aborted) return;
        setState((old) => ({ ...(old.key === key && old), key, ...result }));
        if ("data" in result && typeof interval !== "number") intervalMS = interval(result.data);
        if (!intervalMS) return;
        do await sleep(intervalMS, signal); while (document.hidden && !signal.aborted);
      }
    }
    void poll();
    return () => controller.abort();
  }, [key, generation]);
  return state.key === key ? state : {};
}

const isWindowNarrow = () => matchMedia("(width < 50rem)").matches;

/** Reports whether the window is so narrow that the style sheets use a single column. */
export function useIsNarrow() {
  const [isNarrow, setNarrow] = useState(isWindowNarrow);
  useEvent("resize", () => setNarrow(isWindowNarrow()));
  return isNarrow;
}

export const newIdempotencyKey = () => "console-" + crypto.getRandomValues(new Uint32Array(4)).join("-");

/**
 * If the response to a form is lost, its user submits it again. The returned function gives the header for a request's body,
 * with which the runtime executes such a repeat only once.
 */
export function useIdempotency() {
  const last = useRef({ body: "", key: "" });
  return (/** @type {object} */ value) => {
    const body = JSON.stringify(value);
    if (body !== last.current.body) last.current = { body, key: newIdempotencyKey() };
    return { "Idempotency-Key": last.current.key };
  };
}

/**
 * Returns the last action's result if a place is to show it, and renders again when that changes.
 * @param {object} [place] It is absent for the bar at the bottom of the window.
 */
export function useResult(place) {
  const current = () => (lastResult().place === place && lastResult().message ? lastResult() : undefined);
  const [result, setResult] = useState(current);
  useEvent("result", () => setResult(current()));
  return result;
}

/**
 * Runs one action at a time. Every button and form uses this, so each action clears the last result and shows its own.
 *
 * The component shows error and success, which an action sets by throwing and by calling its argument. If the component has
 * disappeared by then, as a dialog does that the user closes, the result appears in the bar instead.
 * @param {"here" | "bar"} [where] With "bar", the result always appears there.
 */
export function useAction(where = "here") {
  const own = useRef({ isRunning: false, isMounted: true }).current;
  const [busy, setBusy] = useState(false);
  const result = useResult(own);
  useLayoutEffect(() => () => {
    own.isMounted = false;
    if (lastResult().place === own) clearResult();
  }, []);
  /** @param {"success" | "failure"} kind @param {string} message */
  function show(kind, message) {
    const hasWarnedInBar = where === "here" && !own.isMounted && lastResult().kind === "warning";
    if (message && !hasWarnedInBar) showResult({ kind, message, place: where === "here" && own.isMounted ? own : undefined });
  }
  /** @param {(succeed: (message: string) => void) => Promise<unknown>} action */
  async function run(action) {
    if (own.isRunning) return;
    own.isRunning = true;
    setBusy(true);
    clearResult();
    try {
      await action((message) => show("success", message));
    } catch (error) {
      show("failure", failureOf(error));
    }
    own.isRunning = false;
    setBusy(false);
  }
  /** @param {"success" | "failure"} kind */
  const messageIf = (kind) => (result?.kind === kind ? result.message : "");
  return { busy, error: messageIf("failure"), success: messageIf("success"), run };
}

/**
 * Returns the current time, and renders again at an interval unless that is 0.
 * @param {number} intervalMS
 */
export function useNow(intervalMS) {
  const [, setTick] = useState(0);
  useEffect(() => {
    const timer = intervalMS && setInterval(() => setTick((n) => n + 1), intervalMS);
    return () => clearInterval(timer);
  }, [intervalMS]);
  return Date.now();
}
