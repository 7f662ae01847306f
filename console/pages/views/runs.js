// The table of Runs. Its search, filters and page are URL parameters.
import { ownOnlyNote, seesOthers } from "../admin/shared.js";
import { listRuns, listSpecs } from "../api.js";
import { cost, none, number, ranges, timestamp } from "../format.js";
import { useQuery } from "../hooks.js";
import { h } from "../lib/preact.js";
import { link, linkWith, runLink, setParams } from "../router.js";
import { downloadCase, scoreBadges } from "../run/feedback.js";
import { Button, DialogButton, Form, Search, field, select } from "../ui/controls.js";
import { Page, empty, icon, loaded, pager, table } from "../ui/layout.js";
import { person } from "../ui/person.js";
import { badge, elapsed, failureReason, isFinished, nextAttempt, runBadge, statusName } from "../ui/status.js";
import { plain, text, time } from "../ui/text.js";
import { byIDOnly, search } from "./search.js";
import { userFilter } from "./userfilter.js";

const pageSize = 50;
// Unlike the status "failed", this choice includes gateway calls that did not succeed.
const failures = "failed or refused";
const statuses = ["running", "suspended", "cancelling", "completed", "failed", "aborted", "abandoned"];

/** @param {ViewProps} props */
export function Runs({ caller, params }) {
  const { range, tenant, before, q, status, failed, spec, kind, feedback, ...others } = params;
  const specs = useQuery(listSpecs, []).data ?? [];
  const runs = useQuery((signal) => {
    const seconds = ranges.find(({ id }) => id === range)?.seconds;
    const since = seconds && new Date(Date.now() - seconds * 1000).toISOString();
    return search(caller, listRuns, { since, ...others, tenant, before, q: q?.trim(), status, failed, spec, kind, feedback, limit: pageSize + 1 }, signal);
  }, [params], q ? 15_000 : 3000); // a text search may scan many Runs
  // The API would respond with the caller's own Runs, which the page must not show as that user's.
  const isOtherUser = Boolean(others.principal) && others.principal !== caller.scope.principal && !seesOthers(caller);
  const filtered = Object.keys(params).some((name) => name !== "tenant" && name !== "before");
  /** @type {(label: string, name: string, all: string, options: string[][]) => Children} */
  const filter = (label, name, all, options) => select(label, params[name], [["", all], ...options], (value) => setParams({ [name]: value }));
  return h(Page, { title: "Runs", subtitle: ownOnlyNote(caller, "Runs") },
    h("div", { class: "row toolbar crowded" },
      h(Search, { label: caller.encrypted ? byIDOnly.label : "Search text or ID", value: q }),
      select("Status", failed ? failures : status, [["", "Any status"], [failures], ...statuses.map((name) => [name, statusName(name)])],
        (value) => setParams(value === failures ? { status: "", failed: "true" } : { status: value, failed: "" })),
      filter("Agent", "spec", "Any agent", specs.map(({ name }) => [name])),
      filter("Kind", "kind", "Any kind", [["agent", "Agent Runs"], ["gateway", "Gateway calls"], ["child", "Sub-agent Runs"]]),
      filter("Feedback", "feedback", "Any feedback", [["-1", "Rated bad"], ["1", "Rated good"]]),
      select("Time range", range, [["", "Any time"], ...ranges.map(({ id, label }) => [id, label])], (id) => setParams({ range: id, since: "", until: "" })),
      h(DialogButton, { title: "More filters", content: (close) => moreFilters(caller, runs.data ?? [], close) }, "More filters")),
    filtered && h("div", { class: "row" }, Object.entries(others).map(chip), h("a", { href: link("/runs") }, "Clear filters")),
    isOtherUser ? empty("You cannot see the Runs of another user.", "That needs the approver role.") : loaded(runs, (rows) => [
      rows.length > 0 && runTable(rows.slice(0, pageSize), Boolean(feedback)),
      rows.length === 0 && (filtered ? empty("No Runs match.", caller.encrypted && q ? byIDOnly.advice : "Change the search or clear the filters.")
        : empty("There are no Runs yet.", "Start one under Chat, or with POST /v1/runs.")),
      pager(before, rows[pageSize] && rows[pageSize - 1].run_id),
    ]));
}

/** @param {[string, string]} filter */
function chip([name, value]) {
  const isTime = (name === "since" || name === "until") && Date.parse(value);
  const label = plain(`${name}: ${(isTime && timestamp(value)) || (name === "version" ? value.slice(0, 8) : value)}`);
  return h("a", { class: "chip", href: linkWith({ [name]: "" }), "aria-label": `Remove the filter ${label}` }, label, icon("x"));
}

/** @param {Caller} caller @param {RunRow[]} rows @param {() => void} close */
function moreFilters(caller, rows, close) {
  return h(Form, {
    label: "Add filters",
    async submit({ principal, tool, warning, version, key, value, since, until }) {
      if (!key !== !value) throw new Error("Enter both a metadata key and its value.");
      setParams({
        ...await userFilter(principal, caller, rows), ...(key && { ["metadata." + key.trim()]: value.trim() }),
        ...(tool && { tool: tool.trim() }), ...(version && { version: version.trim() }), ...(warning && { warning: warning.trim() }),
        ...(since && { since: new Date(since).toISOString(), range: "" }), ...(until && { until: new Date(until).toISOString() }),
      });
      close();
    },
  },
  h("div", { class: "columns" },
    field("User", h("input", { name: "principal" })), field("Warning code", h("input", { name: "warning", placeholder: "write_unknown" })),
    field("Called the tool", h("input", { name: "tool", placeholder: "shop__refund" })),
    field("Version", h("input", { name: "version", pattern: "\\s*[0-9a-f]{8,64}\\s*", title: "The hash, or at least its first 8 digits" })),
    field("Metadata key", h("input", { name: "key" })), field("Metadata value", h("input", { name: "value" })),
    field("Started after", h("input", { name: "since", type: "datetime-local" })),
    field("Started before", h("input", { name: "until", type: "datetime-local" }))));
}

/** @type {[string, (run: RunRow) => Children, "actions"]} */
const caseColumn = [
  "Evaluation", (run) => isFinished(run) && !run.client && h(Button, { class: "small", action: () => downloadCase(run.run_id) }, "Download as a case"), "actions",
];

/** @param {RunRow[]} rows @param {boolean} rated Whether the list is filtered by feedback. */
export function runTable(rows, rated) {
  return table("Runs", rows, (run) => run.run_id, [
    ["Input", (run) => [
      h("a", { class: "truncate", href: runLink(run.run_id), title: plain(run.input_preview ?? "") },
        run.client && [badge("gateway"), " "], run.kind === "child" && [badge("sub-agent"), " "],
        run.draft && [badge("draft", "warn"), " "], text(run.input_preview || run.run_id)),
      failureReason(run),
    ], "main"],
    ["Status", (run) => [
      h("div", { class: "row scores" }, runBadge(run, run.outcome), scoreBadges(run.feedback)), nextAttempt(run) && h("p", { class: "muted" }, nextAttempt(run)),
    ]],
    ["Agent", (run) => text(run.spec)],
    ["User", (run) => person(run.scope)],
    ["Started", (run) => time(run.started_at)],
    ["Duration", elapsed, "number"],
    ["Tokens", (run) => (run.tokens ? number(run.tokens) : none), "number"],
    ["Cost", (run) => cost(run.cost), "number"],
    ...(rated ? [caseColumn] : []),
  ]);
}
