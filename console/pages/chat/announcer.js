// Tells a screen reader when the agent has finished, or has started to wait. Streamed text is not announced.
import { h, useLayoutEffect, useRef, useState } from "../lib/preact.js";
import { isFinished } from "../ui/status.js";

/** @type {Set<string>} The Runs that this tab has sent a message to. One may finish before the page first shows it. */
const expected = new Set();

/** @param {string} id */
export const expectNews = (id) => expected.add(id);

/** @type {Record<Wait["reason"], string>} */
const waitTexts = {
  approval: "A call needs approval.",
  input: "The agent needs an answer from you.",
  authorization: "The agent needs you to log in to a service.",
};

/** @param {Run} run */
function endText({ status, text, reached_length_limit: isTooLong }) {
  if (isTooLong || (status === "failed" && text)) return "The agent has answered, but not completely.";
  if (status === "completed") return "The agent has answered.";
  return status === "aborted" ? "The agent's work has ended early." : "The agent has not been able to answer.";
}

/**
 * Returns what there is to announce about a Run, with a key that identifies each item.
 * @param {Run} run @returns {{key: string, text: string}[]}
 */
function newsOf(run) {
  if (isFinished(run)) return [{ key: run.run_id, text: endText(run) }];
  return run.waits.map((wait) => ({ key: `${run.run_id} ${wait.call_id} ${wait.expires_at}`, text: waitTexts[wait.reason] }));
}

/** @param {{runs: Run[]}} props What the Runs are like when they first appear is not announced, unless this tab expects it. */
export function Announcer({ runs }) {
  const known = useRef({ runs: new Set(), news: new Set() }).current;
  const [latest, setLatest] = useState({ key: "", text: "" });
  useLayoutEffect(() => {
    const fresh = [];
    for (const run of runs) {
      const isWatched = expected.delete(run.run_id) || known.runs.has(run.run_id);
      known.runs.add(run.run_id);
      for (const item of newsOf(run)) {
        if (isWatched && !known.news.has(item.key)) fresh.push(item);
        known.news.add(item.key);
      }
    }
    if (fresh.length > 0) setLatest({ key: fresh[0].key, text: [...new Set(fresh.map((item) => item.text))].join(" ") });
  });
  // The key replaces the paragraph, because a screen reader ignores text that has not changed.
  return h("div", { class: "unseen announcer", "aria-live": "polite" }, latest.text && h("p", { key: latest.key }, latest.text));
}
