// Rates a Run, and shows the ratings that the caller may read.
import { get, path, post, request } from "../api.js";
import { number, scopeName } from "../format.js";
import { refresh, useQuery } from "../hooks.js";
import { h } from "../lib/preact.js";
import { Button, DialogButton, Form, field, notify } from "../ui/controls.js";
import { Panel, errorBox, icon } from "../ui/layout.js";
import { person } from "../ui/person.js";
import { download } from "../ui/preview.js";
import { badge } from "../ui/status.js";
import { facts, text, time } from "../ui/text.js";
import { callerOn } from "./held.js";

const scores = /** @type {const} */ ([
  { score: 1, count: "positive", label: "Good", symbol: "thumbs-up", tone: "good" },
  { score: -1, count: "negative", label: "Bad", symbol: "thumbs-down", tone: "bad" },
]);

/** @param {string} id */
const routeOf = (id) => path`/runs/${id}/feedback`;

/** @type {(id: string, signal?: AbortSignal) => Promise<Feedback[]>} */
const listFeedback = (id, signal) => get(routeOf(id), signal).then((body) => body.feedback);

/**
 * Loads a Run's feedback. Most Runs have none, and need no request.
 * @param {Run} run
 */
const useFeedback = ({ run_id: id, feedback }) => useQuery(async (signal) => (feedback ? listFeedback(id, signal) : []), [id, Boolean(feedback)]);

/** @param {Feedback[] | undefined} given @param {Caller} caller */
const ownOf = (given, { scope }) => given?.find(({ by }) => by.tenant === scope.tenant && by.principal === scope.principal);

/** @param {string} id */
export const downloadCase = (id) => download(path`/runs/${id}/case`, `${id}.yaml`);

/**
 * Returns a badge for each score that was given.
 * @param {FeedbackCounts} [counts]
 */
export function scoreBadges(counts) {
  return scores.map(({ count, label, symbol, tone }) => Boolean(counts?.[count]) &&
    badge([icon(symbol), h("span", { class: "unseen" }, `${label}: `), number(counts?.[count] ?? 0)], tone));
}

/**
 * The caller's thumbs for one Run. Pressing the chosen thumb again removes the feedback.
 * @param {{run: Run, caller: Caller}} props
 */
export function Rating({ run, caller }) {
  const route = routeOf(run.run_id);
  const rater = callerOn(run, caller);
  const own = ownOf(useFeedback(run).data, rater);
  /** @param {number} score */
  async function choose(score) {
    const stored = ownOf(await listFeedback(run.run_id), rater); // another tab may have added a comment
    if (stored?.score !== score) await post(route, { score, comment: stored?.comment });
    else if (stored.comment) notify("This feedback has a comment. Open the comment to remove both.");
    else await request("DELETE", route);
    refresh();
  }
  return h("div", { class: "row rating" },
    scores.map(({ score, label, symbol, tone }) => h(Button, {
      class: `quiet small ${tone}`, "aria-label": `${label} response`, "aria-pressed": own?.score === score, action: () => choose(score),
    }, icon(symbol))),
    own && h(DialogButton, { title: "Comment on this response", class: "quiet small", content: (close) => commentForm(route, own, close) }, "Comment"));
}

/** @param {string} route @param {Feedback} own @param {() => void} close */
function commentForm(route, own, close) {
  /** @param {Promise<unknown>} change */
  async function finish(change) {
    await change;
    close();
    refresh();
  }
  return h(Form, {
    label: "Save", submit: ({ comment }) => finish(post(route, { score: own.score, comment: comment.trim() })),
    extra: h(Button, { action: () => finish(request("DELETE", route)) }, "Remove the feedback"),
  }, field(own.score > 0 ? "What was good?" : "What went wrong?", h("textarea", { name: "comment", rows: 4, defaultValue: own.comment ?? "" }),
    "Approvers and operators can read your comment."));
}

/** @param {{run: Run}} props */
export function FeedbackPanel({ run }) {
  const { data: given = [], error } = useFeedback(run);
  if (given.length === 0) return errorBox(error);
  return h(Panel, { title: "Feedback", aside: h("span", { class: "row scores" }, scoreBadges(run.feedback)) },
    h("ul", { class: "list" }, given.map(({ by, score, comment, at }) => {
      const { label, tone } = scores[score > 0 ? 0 : 1];
      return h("li", { key: scopeName(by), class: "stack" },
        facts(badge(label, tone), person(by), time(at)), comment && h("p", { class: "verbatim" }, text(comment)));
    })));
}
