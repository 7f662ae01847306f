// Says who decided a call or cancelled a Run.
import { prettyJSON } from "../exact.js";
import { plural, scopeName } from "../format.js";
import { h } from "../lib/preact.js";
import { exactJSON } from "../ui/json.js";
import { person } from "../ui/person.js";
import { block, text } from "../ui/text.js";
import { endedByMessage } from "./trace.js";

/**
 * Names the author of a record. Two tenants can have users with the same ID, so a display name is looked up only if the
 * record says that its author belongs to the Run's tenant.
 * @param {{by: string, by_tenant?: string, decided_by?: string}} record @param {string} tenant The Run's tenant.
 */
export function decider({ by, by_tenant: home, decided_by: claimed }, tenant) {
  /** @param {string} principal */
  const name = (principal) => {
    if (home === tenant) return person({ tenant, principal }, "bare");
    return text(home ? scopeName({ tenant: home, principal }) : principal);
  };
  return claimed ? [name(claimed), " (according to ", name(by), ")"] : name(by);
}

/**
 * Returns the end of a sentence about an approval that starts a series, or that is part of one.
 * @param {Entries["resumed"]} record
 */
export function seriesSuffix({ series, covered }) {
  if (series) return `, with up to ${plural(series.calls, "more call")}`;
  return covered ? " in a series" : "";
}

/**
 * Tells a Run's user who approved or denied a call, why, and with which arguments. It is null for an answer.
 * @param {Entries["resumed"]} record @param {{scope: Scope}} run
 */
export function decisionNote(record, run) {
  if (record.reason !== "approval") return null;
  if (endedByMessage(record)) return h("div", { class: "stack decision-note" }, h("p", { class: "muted" }, "Not approved in time"));
  return h("div", { class: "stack decision-note" },
    h("p", { class: "muted" }, record.approved ? "Approved by " : "Denied by ", decider(record, run.scope.tenant),
      seriesSuffix(record), record.arguments && " with edited arguments", record.why && [": ", text(record.why)]),
    record.arguments && block(prettyJSON(record.arguments), "Approved arguments", exactJSON));
}
