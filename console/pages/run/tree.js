// The tree of sub-agents that a Run belongs to. A child's ID is its parent's followed by "-1", "-2" and so on.
import { listRuns, statusOf } from "../api.js";
import { cost, none, number, plural, sum } from "../format.js";
import { useQuery } from "../hooks.js";
import { h } from "../lib/preact.js";
import { runLink } from "../router.js";
import { Panel, table } from "../ui/layout.js";
import { elapsed, failureReason, isFinished, runBadge } from "../ui/status.js";
import { plain, text } from "../ui/text.js";

/** @import { Trace } from "./trace.js" */

const pageSize = 1000;

/** @param {RunRow} run @param {string} ancestor */
export const descendsFrom = (run, ancestor) => run.run_id.startsWith(ancestor + "-");

/**
 * Returns the Runs of a tree, each before its children. The result is empty if the store cannot search.
 * @param {Caller} caller @param {string} root @param {string} conversation @param {AbortSignal} signal
 */
async function loadTree(caller, root, conversation, signal) {
  // The text only omits the conversation's other trees early. An encrypted store would reject it.
  const q = caller.encrypted ? undefined : root;
  /** @type {RunRow[]} */
  const rows = [];
  try {
    let page;
    do {
      page = await listRuns({ conversation, q, before: rows.at(-1)?.run_id, limit: pageSize }, signal);
      rows.push(...page);
    } while (page.length === pageSize);
  } catch (error) {
    if (statusOf(error) !== 400) throw error;
  }
  return rows.filter((run) => run.run_id === root || descendsFrom(run, root)).toSorted((a, b) => a.run_id.localeCompare(b.run_id, "en", { numeric: true }));
}

/**
 * Loads the tree of a Run that has a parent or children, and reloads it while any of its Runs is unfinished.
 * @param {Caller} caller @param {Trace} trace
 */
export function useTree(caller, { started, children }) {
  const root = started?.parent?.root ?? (children > 0 ? started?.run_id : undefined);
  return useQuery(async (signal) => (root ? loadTree(caller, root, started?.conversation ?? root, signal) : []), [root],
    (runs) => (runs.every(isFinished) ? 0 : 2000));
}

/** @param {RunRow[]} runs @param {string} current The ID of the Run whose page this is. */
export function treePanel(runs, current) {
  const [root] = runs;
  /** @param {RunRow} run */
  function name(run) {
    const depth = run.run_id.slice(root.run_id.length).split("-").length - 1;
    return h("div", { class: depth > 0 ? "agent child" : "agent", style: { "--depth": depth } },
      h("a", { class: "truncate", href: runLink(run.run_id), title: plain(run.input_preview ?? ""), "aria-current": run.run_id === current ? "page" : undefined },
        h("strong", null, text(run.spec)), " ", h("span", { class: "muted" }, text(run.input_preview))),
      failureReason(run));
  }
  const total = sum(runs, (run) => run.cost ?? 0);
  const aside = h("span", { class: "muted" },
    `${plural(runs.length, "Run")} used ${plural(sum(runs, (run) => run.tokens ?? 0), "token")}${total ? ` for ${cost(total)}` : ""}`);
  return h(Panel, { title: "Sub-agents", aside }, h("div", { class: "agents" }, table("Tree of sub-agents", runs, (run) => run.run_id, [
    ["Agent and task", name, "main"],
    ["Status", (run) => runBadge(run)],
    ["Duration", elapsed, "number"],
    ["Own tokens", (run) => (run.tokens ? number(run.tokens) : none), "number"],
    ["Own cost", (run) => cost(run.cost), "number"],
  ])));
}
