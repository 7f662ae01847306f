// Compares the Versions of an agent by their stored Runs. Drafts are not counted.
import { diffBlock } from "../admin/diff.js";
import { specYAML } from "../admin/yaml.js";
import { getDocuments, listGroups, path } from "../api.js";
import { cost, duration, failureRate, none, number, ranges, timestamp } from "../format.js";
import { useQuery } from "../hooks.js";
import { h, useState } from "../lib/preact.js";
import { link, setParams } from "../router.js";
import { scoreBadges } from "../run/feedback.js";
import { DialogButton, select } from "../ui/controls.js";
import { Panel, empty, loaded, table } from "../ui/layout.js";
import { badge } from "../ui/status.js";
import { block, code, plain, time } from "../ui/text.js";

const maxVersions = 200;

/** @param {{name: string, tenant?: string, current?: {tenant: string, version: string}, caller: Caller, params: Record<string, string>}} props */
export function Results({ name, tenant, current, caller, params: { range: chosen } }) {
  const range = ranges.find(({ id }) => id === chosen) ?? ranges[ranges.length - 1];
  const groups = useQuery((signal) => listGroups({ group_by: "version", tenant, spec: name, since: `${range.seconds}s`, limit: maxVersions }, signal),
    [tenant, name, range.id], 60_000);
  const aside = select("Time range", range.id, ranges.map(({ id, label }) => [id, label]), (id) => setParams({ range: id }));
  const seesAll = caller.roles.some((role) => ["approver", "operator"].includes(role));
  // An admin gets the totals of all users, but a list would have only the admin's own Runs.
  const totalsOnly = !seesAll && caller.roles.includes("admin");
  return h(Panel, { title: "Results by Version", aside }, loaded(groups, (rows) => (rows.length === 0 ? empty("The agent did not run in this period.") : [
    comparison(name, rows, totalsOnly ? null : { tenant, range: range.id }, current, caller),
    h("p", { class: "padded muted" },
      `Computed from ${seesAll || totalsOnly ? "stored Runs" : "your stored Runs"}. `,
      "Unlike on the Overview, drafts, sub-agents and gateway calls do not count as Runs or failures. Tokens and cost include sub-agents. ",
      totalsOnly && "These totals cover all users. Listing their Runs needs the approver role. ",
      rows.length === maxVersions && `These are the ${maxVersions} most recently used Versions.`),
  ])));
}

/** @param {(group: Group) => Children} cell @returns {(group: Group) => Children} */
const ifFinished = (cell) => (group) => (group.finished > 0 ? cell(group) : none);

/**
 * @param {string} name @param {Group[]} versions
 * @param {Params | null} selection The tenant and the time range of the links to Runs, or null for no links.
 * @param {{tenant: string, version: string} | undefined} current @param {Caller} caller
 */
function comparison(name, versions, selection, current, caller) {
  const mayRead = caller.roles.includes("operator") || (caller.roles.includes("admin") && current?.tenant !== "*");
  /** @param {Group} group */
  const open = (group) => h(DialogButton, {
    title: `Definition of ${group.version?.slice(0, 8)}`, class: "small", content: () => h(Definition, { name, group, versions }),
  }, "Definition");
  /** @param {Group} group @param {Params} filter @param {Children} content */
  const runs = ({ version }, filter, content) =>
    (selection ? h("a", { class: "scores", href: link("/runs", { ...selection, version, kind: "agent", ...filter }) }, content) : content);
  return table(plain(`Versions of ${name}`), versions, (group) => group.version ?? "", [
    ["Version", (group) => h("div", { class: "row" },
      runs(group, {}, code(group.version?.slice(0, 8))), group.version === current?.version && badge("current", "good"), mayRead && open(group)), "main"],
    ["Last Run", (group) => time(group.last_run_at)],
    ["Runs", (group) => number(group.runs), "number"],
    ["Failed", ifFinished((group) => (group.failed > 0 ? runs(group, { failed: "true" }, failureRate(group)) : "0%")), "number"],
    ["Feedback", (group) => {
      const { positive, negative } = group.feedback;
      return positive + negative === 0 ? none : h("div", { class: "row scores" },
        positive > 0 && runs(group, { feedback: 1 }, scoreBadges({ positive, negative: 0 })),
        negative > 0 && runs(group, { feedback: -1 }, scoreBadges({ positive: 0, negative })));
    }],
    ["Turns per Run", ifFinished((group) => (group.turns / group.finished).toFixed(1)), "number"],
    ["Tokens per Run", (group) => (group.tokens ? number(Math.round(group.tokens / group.runs)) : none), "number"],
    ["Cost per Run", (group) => cost(group.cost / group.runs), "number"],
    ["Median time", ifFinished((group) => duration(group.p50_ms)), "number"],
    ["p95 time", ifFinished((group) => duration(group.p95_ms)), "number"],
  ]);
}

/**
 * Shows a Version's definition, and how it differs from another. That is at first the one whose Runs began before its own.
 * @param {{name: string, group: Group, versions: Group[]}} props
 */
function Definition({ name, group, versions }) {
  const others = versions.filter((one) => one.version !== group.version).toSorted((a, b) => Date.parse(b.first_run_at) - Date.parse(a.first_run_at));
  const [base, choose] = useState(others.find((one) => Date.parse(one.first_run_at) <= Date.parse(group.first_run_at))?.version ?? "");
  /** @param {string | undefined} version @returns {(signal: AbortSignal) => Promise<string>} */
  const read = (version) => async (signal) =>
    (version ? specYAML(/** @type {SpecVersion} */ (await getDocuments(path`/specs/${name}/versions/${version}`, signal)).json) : "");
  const [own, earlier] = [useQuery(read(group.version), [group.version]), useQuery(read(base), [base])];
  const options = others.map((one) => [one.version ?? "", `${one.version?.slice(0, 8)}, first used ${timestamp(one.first_run_at)}`]);
  return h("div", { class: "stack" }, loaded(own, (definition) => [
    others.length > 0 && h("div", { class: "field" }, h("span", { class: "label" }, "Differences from"),
      select("Differences from", base, [["", "No other Version"], ...options], choose)),
    base && loaded(earlier, (before) => diffBlock(before, definition, "Differences")),
    block(definition, "Definition"),
  ]));
}
