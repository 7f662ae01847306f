// An approval can also cover the next calls of its tool. This module has that choice on a card, and the notice of a series in force.
import { path, request } from "../api.js";
import { duration, plural, timestamp } from "../format.js";
import { refresh, useNow } from "../hooks.js";
import { Fragment, h } from "../lib/preact.js";
import { Button, notify, select } from "../ui/controls.js";
import { icon, notice } from "../ui/layout.js";
import { code } from "../ui/text.js";
import { decider } from "./decision.js";

/** @import { Recent } from "./recent.js" */

const usualCounts = [1, 5, 10, 20, 50, 100];
const expiryCheckMS = 1000;

/** @param {number} seconds */
const lifetime = (seconds) => (seconds % 60 === 0 ? plural(seconds / 60, "minute") : duration(seconds * 1000));

/**
 * Counts the other waiting calls that a series would refuse. A write that follows a denied call of the same response is sent only
 * with an approval of its own, and a series ends its wait for one.
 * @param {Run} run @param {Wait} wait @param {Recent} [recent]
 */
export function stoppedBySeries(run, wait, recent) {
  const records = recent?.records ?? [];
  const position = records.findLastIndex((record) => record.type === "model_call_finished");
  const response = records[position];
  if (!wait.series || wait.class === "read-only" || response?.type !== "model_call_finished") return 0;
  const denials = records.slice(position).flatMap((record) => (record.type === "resumed" && record.reason === "approval" && !record.approved ? record.call_id : []));
  const ids = (response.tool_calls ?? []).map((call) => call.call_id);
  const firstDenied = ids.findIndex((id) => denials.includes(id));
  const isSibling = (/** @type {Wait} */ other) => other.call_id !== wait.call_id && other.name === wait.name && other.origin?.run_id === wait.origin?.run_id;
  return firstDenied < 0 ? 0 : run.waits.filter((other) => other.series && isSibling(other) && ids.indexOf((other.origin ?? other).call_id) > firstDenied).length;
}

/**
 * Returns the controls with which an approver extends an approval, if the wait offers that.
 * @param {Wait} wait @param {number} calls It is 0 for an approval of only this call. @param {(calls: number) => void} setCalls
 * @param {number} stopped The result of stoppedBySeries.
 */
export function seriesChoice({ series: offer }, calls, setCalls, stopped) {
  if (!offer) return null;
  const counts = [...usualCounts.filter((count) => count < offer.calls), offer.calls];
  const toggle = () => setCalls(calls > 0 ? 0 : counts[0]);
  return h("div", { class: "stack" },
    h("label", { class: "check" }, h("input", { type: "checkbox", checked: calls > 0, onChange: toggle }), "Also approve this tool's next calls"),
    // If this row appeared only with the tick, it would move Approve, which would then ignore the approver's next click.
    h("fieldset", { class: "row", disabled: calls === 0 },
      select("Number of calls", String(calls || counts[0]), counts.map((count) => [String(count), `Up to ${plural(count, "call")}`]), (count) => setCalls(Number(count))),
      h("span", { class: "muted" }, `with any arguments, in this conversation, for ${lifetime(offer.seconds)}`)),
    stopped > 0 && notice(`An earlier call of this response was denied. With a series, up to ${plural(stopped, "other waiting call")} of this tool will be refused, and not sent. `,
      "To send them, approve each one without a series."));
}

/**
 * Shows which calls of a Run, or of its follow-up, need no approval.
 * @param {{run: RunRow, onEnd: () => void, children?: Children}} props The children say whose conversation it is.
 */
export function SeriesInForce({ run, onEnd, children }) {
  const now = useNow(expiryCheckMS);
  const inForce = (run.series ?? []).filter((series) => Date.parse(series.expires_at) > now);
  async function end() {
    await request("DELETE", path`/runs/${run.run_id}/series`);
    notify("The next calls will wait for approval.");
    onEnd();
    refresh();
  }
  /** @param {Series} series */
  const describe = (series) => h("p", { key: series.id },
    decider(series, run.scope.tenant), ` has approved up to ${plural(series.calls - series.used, "more call")} of `, code(series.name),
    `, until ${timestamp(series.expires_at)}.`);
  return h(Fragment, null, inForce.length > 0 && h("div", { class: "row notice", role: "status" },
    icon("info"), h("div", null, inForce.map(describe), children), h("span", { class: "spacer" }), h(Button, { isGuarded: true, action: end }, "End")));
}
