// The sums that rules limit, such as each user's refunds of today.
import { get, query, request } from "../api.js";
import { none, scopeName } from "../format.js";
import { refresh, useIdempotency, useQuery } from "../hooks.js";
import { h, useState } from "../lib/preact.js";
import { DialogButton, Form, field, notify } from "../ui/controls.js";
import { Panel, errorBox, table } from "../ui/layout.js";
import { person } from "../ui/person.js";
import { badge } from "../ui/status.js";
import { RelativeTime, code, text } from "../ui/text.js";

const pageSize = 50;

/** @param {number} n */
export const amount = (n) => n.toLocaleString("en", { maximumFractionDigits: 6 });

/** @param {Total} total */
const scopeOf = ({ tenant, principal = "" }) => ({ tenant, principal });

/** @param {Total} total */
function owner(total) {
  if (!total.per_user) return "The whole tenant";
  return total.principal ? person(scopeOf(total)) : "Runs without a user";
}

/** @param {Total} total */
function used(total) {
  if (total.max === undefined) return `${amount(total.amount)}; no rule limits it now`;
  return [`${amount(total.amount)} of ${amount(total.max)} `, total.amount >= total.max && badge("used up", total.then === "deny" ? "bad" : "warn")];
}

/**
 * Lists the sums that the caller may read. It shows no panel if there are none.
 * @param {{caller: Caller, tenant?: string}} props
 */
export function Totals({ caller, tenant }) {
  const [after, setAfter] = useState(/** @type {string | undefined} */ (undefined));
  /** @type {Query<{totals: Total[], next?: string}>} */
  const { data, error } = useQuery((signal) => get("/totals" + query({ tenant, after, limit: pageSize }), signal), [tenant, after], 15_000);
  const isOperator = caller.roles.includes("operator");
  const hint = isOperator && !tenant && h("p", { class: "muted" }, "The totals of rules are listed for one tenant at a time. Pick a tenant to see its own.");
  if (!data || (data.totals.length === 0 && !after)) return errorBox(error) ?? (data && hint);
  const pages = h("div", { class: "row" },
    after && h("button", { class: "small", onClick: () => setAfter(undefined) }, "First totals"),
    data.next && h("button", { class: "small", onClick: () => setAfter(data.next) }, "Next totals"));
  /** @type {Parameters<typeof table<Total>>[3]} */
  const columns = [
    ["Rule", (total) => code(total.rule), "main"],
    ["For", owner],
    ["Used", used, "number"],
    ["Resets", (total) => h(RelativeTime, { at: total.resets_at })],
  ];
  if (isOperator) columns.push(["Actions", correctButton, "actions"]);
  return h(Panel, { title: hint ? ["Totals of ", text(caller.scope.tenant)] : "Totals", aside: pages },
    table("Totals", data.totals, (total) => JSON.stringify([total.rule, total.top_level, total.per_user, total.principal ?? none, total.period]), columns));
}

/** @param {Total} total */
function correctButton(total) {
  const title = `Correct ${total.rule} of ${scopeName(scopeOf(total))}`;
  return h(DialogButton, { title, class: "small", content: (close) => h(Correction, { total, close }) }, "Correct");
}

/** @param {{total: Total, close: () => void}} props */
function Correction({ total, close }) {
  const { tenant, rule, top_level, per_user, principal, period } = total;
  const onlyOnce = useIdempotency();
  return h(Form, {
    label: "Correct",
    async submit({ difference, reason }) {
      const body = { tenant, rule, top_level, per_user, principal, period, difference: Number(difference), reason };
      await request("POST", "/totals/correct", { body, headers: onlyOnce(body) });
      notify(`Corrected ${rule} of ${scopeName(scopeOf(total))} by ${amount(body.difference)}.`);
      close();
      refresh();
    },
  },
  field("Difference", h("input", { name: "difference", type: "number", step: "any", required: true }),
    `It is added to the sum, which is now ${amount(total.amount)}. A negative number gives something back.`),
  field("Reason", h("input", { name: "reason", autocomplete: "off" }), "It is stored in the audit log."));
}
