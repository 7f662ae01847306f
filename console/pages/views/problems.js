// What went wrong in recent Runs: failures by cause, and warnings by code.
import { seesOthers } from "../admin/shared.js";
import { get, listRuns, query } from "../api.js";
import { plural, ranges } from "../format.js";
import { useQuery } from "../hooks.js";
import { h } from "../lib/preact.js";
import { link, runLink } from "../router.js";
import { Panel, allClear, loaded } from "../ui/layout.js";
import { badge } from "../ui/status.js";
import { RelativeTime, code, facts, text } from "../ui/text.js";

// The causes are those of this many of the newest failures.
const maxRuns = 500;
const maxGroups = 6;
const maxExamples = 3;

/**
 * Two errors have one cause if they differ only in IDs, times and amounts. A number of three digits may be an HTTP status.
 * @param {RunRow} run
 */
const causeOf = ({ error_kind: kind, error_message: message = "", outcome }) =>
  `${kind ?? outcome} ${message.replace(/[\w.:-]*\d[\w.:-]*/g, (word) => (/^\d{3}[.:]?$/.test(word) ? word : "#"))}`;

/** @param {{filter: Params, range: string, caller: Caller}} props */
export function Problems({ filter, range: id, caller }) {
  const isOwnOnly = !seesOthers(caller);
  const range = ranges.find((one) => one.id === id) ?? ranges[0];
  const recent = () => ({ ...filter, since: new Date(Date.now() - range.seconds * 1000).toISOString() });
  const failed = useQuery((signal) => listRuns({ ...recent(), failed: "true", limit: maxRuns }, signal), [filter, id], 30_000);
  /** @type {Query<{warnings: {code: string, cause: string, runs: number, more?: boolean}[]}>} */
  const warned = useQuery((signal) => get("/warnings" + query(recent()), signal), [filter, id], 30_000);
  /** @param {Params} which */
  const runsLink = (which) => link("/runs", { ...filter, ...which, range: id });
  const period = h("span", { class: "muted" }, range.label);
  const noRun = isOwnOnly ? "None of your own Runs" : "No Run";
  return h("div", { class: "columns problems" },
    h(Panel, { title: isOwnOnly ? "Your failures by cause" : "Failures by cause", aside: h("a", { href: runsLink({ failed: "true" }) }, range.label) },
      loaded(failed, (runs) => (runs.length > 0 ? causes(runs) : allClear(`${noRun} has failed.`)))),
    h(Panel, { title: isOwnOnly ? "Your warnings by code" : "Warnings by code", aside: period }, loaded(warned, ({ warnings }) => (warnings.length === 0
      ? allClear(`${noRun} has a warning.`)
      : h("ul", { class: "list" }, warnings.map((one) => h("li", { key: one.code },
        h("div", { class: "row spread" }, h("a", { href: runsLink({ warning: one.code }) }, code(one.code)),
          badge(one.more ? `over ${plural(one.runs, "Run")}` : plural(one.runs, "Run"), "warn")),
        h("p", { class: "muted" }, one.cause.replaceAll("`", "")))))))));
}

/** @param {RunRow[]} failed */
function causes(failed) {
  const groups = [...Map.groupBy(failed, causeOf)].toSorted(([, a], [, b]) => b.length - a.length);
  return [
    groups.slice(0, maxGroups).map(([key, runs]) => h("details", { class: "tool cause", key },
      h("summary", null,
        h("span", { class: "grow" }, h("strong", null, text(runs[0].error_kind ?? runs[0].outcome)), h("span", { class: "muted" }, text(runs[0].error_message))),
        badge(plural(runs.length, "Run"), "bad")),
      h("ul", { class: "list" }, runs.slice(0, maxExamples).map((run) => h("li", { key: run.run_id },
        h("a", { class: "truncate", href: runLink(run.run_id) }, text(run.input_preview || run.run_id)),
        facts(text(run.spec), h(RelativeTime, { at: run.started_at }))))))),
    groups.length > maxGroups && h("p", { class: "padded muted" }, `and ${plural(groups.length - maxGroups, "rarer cause")}`),
    failed.length === maxRuns && h("p", { class: "padded muted" }, `Only the newest ${maxRuns} failures are counted.`),
  ];
}
