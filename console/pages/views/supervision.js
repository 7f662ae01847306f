// The live tree of nodes, tenants and connections.
import { ownOnlyNote } from "../admin/shared.js";
import { listConnections, path, post } from "../api.js";
import { duration, none, number, plural, scopeName, sum } from "../format.js";
import { refresh, useQuery } from "../hooks.js";
import { h } from "../lib/preact.js";
import { setParams } from "../router.js";
import { isOwn } from "../run/held.js";
import { Button, Search, confirmButton, notify, select } from "../ui/controls.js";
import { Page, definitions, empty, icon, loaded } from "../ui/layout.js";
import { badge, connectionBadge, isClosed, isFailing, lastTried, problemOf } from "../ui/status.js";
import { RelativeTime, code, facts, plain, text } from "../ui/text.js";

const maxShown = 200;

/** @param {ViewProps} props */
export function Supervision({ caller, params: { tenant, q = "", health } }) {
  const connections = useQuery((signal) => listConnections({ tenant }, signal), [tenant], 3000);
  /** @param {Connection} one */
  const matches = (one) => (!health || isFailing(one)) && searchText(one).includes(q.trim().toLowerCase());
  const subtitle = ownOnlyNote(caller, "connections") || "Pooled connections by node and tenant, updated every 3 seconds.";
  return h(Page, { title: "Supervision", subtitle },
    h("div", { class: "row toolbar" }, h(Search, { label: "Filter by server, user or node", value: q }),
      select("Health", health, [["", "Any state"], ["failing", "Failing only"]], (value) => setParams({ health: value }))),
    loaded(connections, (all) => {
      const found = all.filter(matches).toSorted((a, b) => Number(isFailing(b)) - Number(isFailing(a)) || searchText(a).localeCompare(searchText(b)));
      if (found.length === 0) return all.length > 0 ? empty("No connections match.") : empty("There are no connections.", "A connection opens on first use.");
      return [
        definitions("totals", [
          ["Connections", number(found.length)], ["Failing", number(found.filter(isFailing).length)],
          ["Calls in flight", number(sum(found, (one) => one.calls_in_flight))], ["Restarts", number(sum(found, (one) => one.restarts))],
        ]),
        found.length > maxShown && h("p", { class: "muted" }, `The tree shows ${maxShown} connections, failing ones first. Use the filter to find others.`),
        h("div", { class: "panel tree" },
          branches(found.slice(0, maxShown), "server", (one) => (one.node ? `Node ${one.node}` : "This process"), (onNode) =>
            branches(onNode, "users", (one) => one.scope.tenant, (ofTenant) => h("ul", null, ofTenant.map((one) => leaf(one, caller)))))),
      ];
    }));
}

/** @param {Connection} one */
const searchText = (one) => [one.server, scopeName(one.scope), one.url, one.node].join(" ").toLowerCase();

/**
 * @param {Connection[]} connections @param {import("../ui/layout.js").IconName} symbol
 * @param {(connection: Connection) => string} nameOf @param {(group: Connection[]) => Children} children
 */
function branches(connections, symbol, nameOf, children) {
  return h("ul", null, [...Map.groupBy(connections, nameOf)].toSorted(([a], [b]) => a.localeCompare(b)).map(([name, group]) => {
    const failing = group.filter(isFailing).length;
    return h("li", { key: name }, h("details", { open: true },
      h("summary", null, icon(symbol), h("strong", null, text(name)), h("span", { class: "muted" }, plural(group.length, "connection")),
        failing > 0 && badge(`${failing} failing`, "bad")),
      children(group)));
  }));
}

/** @param {Connection} one @param {Caller} caller */
function leaf(one, caller) {
  const { grant, scope } = one;
  const canManage = isOwn(one, caller) || caller.roles.includes("operator");
  const subject = `${one.server} for ${scopeName(scope)}`;
  async function refreshTools() {
    /** @type {{tools: number}} */
    const { tools } = await post(path`/connections/${one.id}/refresh`);
    notify(`${subject} now lists ${plural(tools, "tool")}.`);
    refresh();
  }
  const close = (/** @type {string} */ result) => () => post(path`/connections/${one.id}/reconnect`).then(() => result);
  const problem = problemOf(one);
  return h("li", { key: one.id, class: "connection" },
    h("div", null,
      h("div", { class: "row" }, h("strong", null, text(one.server)), text(scope.principal || "all users"), connectionBadge(one)),
      facts(code(one.url), isFailing(one) && lastTried(one))),
    definitions("vitals", [
      ["Breaker", one.breaker === "closed" ? one.breaker : badge(one.breaker, "bad")],
      ["Restarts", number(one.restarts)],
      ["In flight", number(one.calls_in_flight) + (one.calls_waiting ? `, ${one.calls_waiting} queued` : "")],
      ["Tools", number(one.tools)],
      ["Catalogue age", one.catalogue_age_ms ? duration(one.catalogue_age_ms) : none],
      ["Token expiry", grant?.valid_until ? h(RelativeTime, { at: grant.valid_until }) : none],
    ]),
    h("div", { class: "row" },
      canManage && !isClosed(one) && h(Button, { class: "small", "aria-label": plain(`Refresh the tools of ${subject}`), action: refreshTools }, "Refresh"),
      canManage && scope.principal && (isClosed(one)
        ? confirmButton("Forget", subject, `The failure of ${subject} is no longer shown, although the server may still be down.`,
          close(`The failure of ${subject} is forgotten.`))
        : confirmButton("Reconnect", subject, `This closes the connection to ${subject}, and interrupts its calls in flight. The next call opens a new one.`,
          close(`The connection to ${subject} is closed. The next call opens a new one.`)))),
    problem && (isFailing(one) || grant?.why ? h("p", { class: "problem" }, text(problem)) : h("p", { class: "muted" }, "Earlier error: ", text(problem))));
}
