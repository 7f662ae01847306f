// Names the schedules that stop if an agent, a tenant or a token is deleted.
import { get, query, statusOf } from "../api.js";
import { plural, scopeName } from "../format.js";
import { useQuery } from "../hooks.js";
import { h } from "../lib/preact.js";
import { loaded, notice } from "../ui/layout.js";
import { text } from "../ui/text.js";

/** @import { Schedule } from "../views/schedules.js" */

const maxPages = 10;
const maxNamed = 10;

/** @param {string} tenant It is "*" for all tenants. @param {AbortSignal} signal */
async function listActive(tenant, signal) {
  /** @type {Schedule[]} */
  const active = [];
  let after;
  for (let pages = 0; pages < maxPages; pages++) {
    /** @type {{schedules: Schedule[], next?: string}} */
    const page = await get("/schedules" + query({ tenant, after }), signal).catch((error) => {
      if (![400, 501].includes(statusOf(error))) throw error;
      return { schedules: [] }; // not every store has schedules
    });
    active.push(...page.schedules.filter((schedule) => schedule.status === "active" && !schedule.cannot_run));
    after = page.next;
    if (!after) break;
  }
  return { active, isComplete: !after };
}

/**
 * @param {{tenant: string, depends: (schedule: Schedule) => boolean, condition?: string}} props condition ends the sentence
 *   that says that the schedules will stop.
 */
export function DependentSchedules({ tenant, depends, condition = "" }) {
  return h("div", { class: "stack" }, loaded(useQuery((signal) => listActive(tenant, signal), [tenant]), ({ active, isComplete }) => {
    const found = active.filter(depends);
    return [
      found.length > 0 && [
        notice(`${plural(found.length, "schedule")} will no longer run${condition}:`),
        h("ul", { class: "stack", "aria-label": "Affected schedules" },
          found.slice(0, maxNamed).map(({ id, spec, scope, input }) => h("li", { key: id }, text(`${spec} for ${scopeName(scope)}, “${input.slice(0, 80)}”`))),
          found.length > maxNamed && h("li", { class: "muted" }, `and ${found.length - maxNamed} more`)),
      ],
      !isComplete && notice("There are too many schedules to check them all, so others may be affected."),
    ];
  }));
}
