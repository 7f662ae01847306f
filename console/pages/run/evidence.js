// What an approver needs to judge a held call, besides its arguments.
import { prettyJSON } from "../exact.js";
import { plural } from "../format.js";
import { h } from "../lib/preact.js";
import { runLink } from "../router.js";
import { textOrJSON } from "../ui/json.js";
import { Picture } from "../ui/preview.js";
import { statusBadge } from "../ui/status.js";
import { RelativeTime, block, code, text } from "../ui/text.js";
import { lastImage, previewButton } from "./parts.js";

/** @import { Recent } from "./recent.js" */

const maxResults = 5;
const maxResultLength = 4000;

/**
 * Returns what the model said with a call, and the results that it had just read.
 * @param {RunRecord[]} records @param {string} callID
 */
function turnOf(records, callID) {
  const responses = records.filter((record) => record.type === "model_call_finished");
  const own = responses.findLast((record) => record.tool_calls?.some((call) => call.call_id === callID)) ?? responses.at(-1);
  const previous = responses.findLast((record) => record.seq < (own?.seq ?? 0));
  const results = records.filter((record) => record.type === "tool_call_finished")
    .filter((record) => record.seq > (previous?.seq ?? 0) && record.seq < (own?.seq ?? 0) && !record.parent_call_id);
  return { said: own?.text ?? "", results };
}

/** @param {string} result */
const showResult = (result) => (result.length > maxResultLength ? textOrJSON(result, maxResultLength) : textOrJSON(prettyJSON(result)));

/** @param {Wait} wait @param {Recent} recent */
export function evidence(wait, { runID, callID, records }) {
  const { said, results } = turnOf(records, wait.parent_call_id ?? callID);
  return [
    results.length > 0 && h("h3", { class: "label" }, "What the agent has just read"),
    results.slice(-maxResults).map(({ name, outcome, result }) => [
      h("p", { class: "row" }, code(name), outcome !== "ok" && statusBadge(outcome)),
      block(result, `Earlier result of ${name}`, showResult),
      result.length > maxResultLength && h("a", { href: runLink(runID) }, "This is only the start. The trace has the whole result."),
    ]),
    results.length > maxResults && h("a", { href: runLink(runID) }, `The trace has ${plural(results.length - maxResults, "further result")}.`),
    said && [
      h("h3", { class: "label" }, "The agent's own words, which may be wrong"),
      h("blockquote", { class: "request verbatim", tabIndex: 0 }, text(said)),
    ],
  ];
}

/**
 * The arguments of a click in a browser do not say what it does, but a screenshot may. This shows the latest image that a call
 * has returned or saved. The page may have changed since, so it also counts the calls that have finished after that one.
 * @param {Recent} recent
 */
export function latestImage({ runID, records }) {
  const calls = records.filter((record) => record.type === "tool_call_finished");
  const found = lastImage(runID, calls);
  if (!found) return null;
  const { call, image } = found;
  const later = calls.filter((other) => other.seq > call.seq && other.outcome !== "refused" && other.call_id !== call.parent_call_id).length;
  return h("figure", { key: `${call.seq} ${image.route}`, class: "latest-image" },
    h(Picture, image),
    h("figcaption", null,
      "Latest image, from ", code(call.name), ", ", h(RelativeTime, { at: call.at, isPast: true }), ". ",
      later > 0 && `${plural(later, "call")} ${later === 1 ? "has" : "have"} finished since. `,
      previewButton(image.route, image.name, image.type)));
}
