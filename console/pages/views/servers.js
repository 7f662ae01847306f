// The servers of the published Specs, their failing connections, and the caller's connection to each.
import { isAdmin, seesOthers } from "../admin/shared.js";
import { TenantChoice, scopeIn, visitedTenant } from "../agent/visitor.js";
import { get, listConnections, path, post, query } from "../api.js";
import { authorize } from "../consent.js";
import { plural } from "../format.js";
import { refresh, useAction, useQuery } from "../hooks.js";
import { h, useRef, useState } from "../lib/preact.js";
import { agentLink, link, setParams } from "../router.js";
import { isOwn } from "../run/held.js";
import { confirmButton } from "../ui/controls.js";
import { Page, Panel, empty, errorBox, loaded, noSpecs } from "../ui/layout.js";
import { badge, connectionBadge, failingBadge, failingFor, failingServers, isFailing, lastTried, latestFirst, problemOf } from "../ui/status.js";
import { RelativeTime, code, facts, text } from "../ui/text.js";

/**
 * Loads the agents and the state of their servers, and returns a function that lists those of one agent. If an operator has
 * selected another tenant, the agents are that tenant's, and Test uses its secrets.
 * @param {Caller} caller @param {string | undefined} tenant
 */
export function useServers(caller, tenant) {
  const visited = visitedTenant(caller, tenant);
  const tester = { ...caller, scope: scopeIn(caller, visited) };
  /** @type {Query<Spec[]>} */
  const specs = useQuery((signal) => get("/specs" + query({ tenant: visited }), signal).then((body) => body.specs), [visited], 15_000);
  const connections = useQuery((signal) => listConnections({ ...tester.scope }, signal), [visited], 4000);
  // A stored grant outlives its connection, for example across a restart.
  /** @type {Query<{grants: StoredGrant[]}>} */
  const grants = useQuery((signal) => get("/grants" + query({ ...tester.scope }), signal), [visited], 15_000);
  // The overview lists the same failures.
  const visible = useQuery((signal) => listConnections({ tenant }, signal), [tenant], 10_000);
  const failing = failingServers(visible.data ?? []);
  /** @param {Spec} spec @param {Server} server */
  function row(spec, server) {
    const own = connections.data?.filter((one) => one.server_id === server.server_id && isOwn(one, tester));
    const stored = grants.data?.grants.find((one) => server.person && one.server_id === server.server_id && isOwn(one, tester));
    const connection = own?.toSorted(latestFirst)[0]; // one with a replaced credential stays listed for some minutes
    // A test's result is about one Version in one tenant, so a row starts afresh when either changes.
    const key = JSON.stringify([server.name, spec.version, visited]);
    return h(ServerRow, { key, caller, spec: spec.name, server, visited, connection, stored, failing: failing.get(server.server_id) });
  }
  /** @param {Spec} spec */
  const list = (spec) => h("ul", { class: "list" },
    spec.servers.length === 0 && h("li", { class: "muted" }, "This agent has no servers."), spec.servers.map((server) => row(spec, server)));
  const tenantChoice = caller.roles.includes("operator") &&
    h(TenantChoice, { label: "Test in the tenant", caller, visited, choose: (chosen) => setParams({ tenant: chosen }) });
  return { specs, visited, tenantChoice, list, failing, error: connections.error || visible.error };
}

/** @param {ViewProps} props */
export function Servers({ caller, params: { tenant } }) {
  const { specs, visited, tenantChoice, list, failing, error } = useServers(caller, tenant);
  const subtitle = `The MCP servers of each agent, ${seesOthers(caller) ? "who they are failing for, " : ""}and your own connection to them.`;
  return h(Page, { title: "Servers", subtitle },
    tenantChoice,
    errorBox(error),
    loaded(specs, (all) => [
      unlistedFailures([...failing].filter(([id]) => !all.some(({ servers }) => servers.some((server) => server.server_id === id)))),
      all.length === 0 && (tenantChoice ? empty([text(visited ?? caller.scope.tenant), " can use no agent."], "Choose a tenant to test its servers.") : noSpecs()),
      all.map((spec) => h(Panel, { key: spec.name, title: text(spec.name), aside: h("a", { href: agentLink(spec.name, { owner: spec.tenant, tab: "tools" }) }, "View tools") },
        list(spec))),
    ]));
}

/** @param {Connection[]} failing The failing connections to one server. */
function failure(failing) {
  const [latest] = failing;
  return h("p", { class: "problem" },
    h("a", { href: link("/supervision", { q: latest.url, health: "failing" }) }, failingFor(failing)),
    latest.checked_at && [", ", lastTried(latest)], problemOf(latest) && [": ", text(problemOf(latest))]);
}

/**
 * Lists failing servers that no listed Spec names, such as those of sub-agents and of other tenants' Specs.
 * @param {[id: string, failing: Connection[]][]} servers
 */
function unlistedFailures(servers) {
  return servers.length > 0 && h(Panel, { title: "Failing servers of other agents" }, h("ul", { class: "list" }, servers.map(([id, failing]) =>
    h("li", { key: id }, h("div", { class: "row" }, h("h3", null, text(failing[0].server || failing[0].url)), failingBadge(failing)),
      facts(code(failing[0].url)), failure(failing)))));
}

/**
 * Returns why a test has failed. The runtime's advice for a missing secret names a file that only an operator can edit.
 * @param {Failure} error @param {Caller} caller
 */
function explain({ kind, message }, caller) {
  if (kind !== "CredentialNotFound" || caller.roles.includes("operator")) return message;
  const advice = isAdmin(caller) ? "Add it under Administration, Secrets, and test again." : "Ask an admin of your tenant to add it.";
  return `A secret that this server needs is missing. ${advice}`;
}

/** @param {Connection} [connection] */
const checkedAt = (connection) => Date.parse(connection?.checked_at ?? "") || 0;

/** @param {{caller: Caller, spec: string, server: Server, visited?: string, connection?: Connection, stored?: StoredGrant, failing?: Connection[]}} props */
function ServerRow({ caller, spec, server, visited, connection, stored, failing }) {
  const { busy, error, success, run } = useAction();
  // A test can fail before it reaches a connection, as when the secret is missing. The connection then keeps a status that is out of date.
  const [outdated, setOutdated] = useState(/** @type {Connection | undefined} */ (undefined));
  const grant = connection?.grant ?? (stored && { ...stored, state: "valid" });
  /** @type {(label: string, action: () => Promise<string>, style?: string) => Children} */
  const button = (label, action, style) => h("button", {
    class: style, "aria-label": `${label} ${server.name}`, "aria-disabled": busy, onClick: () => run((succeed) => action().then(succeed).finally(refresh)),
  }, label);
  async function test() {
    /** @type {Probe} */
    const probe = await post(path`/specs/${spec}/servers/${server.name}/probe` + query({ in_tenant: visited }));
    setOutdated(probe.error ? connection : undefined);
    if (probe.error) throw new Error(explain(probe.error, caller));
    const warnings = (probe.warnings ?? []).map((warning) => ` Warning: ${warning}.`);
    return `The server is reachable and has ${plural(probe.tool_count, "tool")}.${warnings.join("")}`;
  }
  async function refreshTools() {
    /** @type {{tools: number}} */
    const { tools } = await post(path`/connections/${connection?.id ?? ""}/refresh`);
    return `The server now lists ${plural(tools, "tool")}.`;
  }
  async function disconnect() {
    await post(connection?.grant ? path`/connections/${connection.id}/disconnect` : path`/grants/${stored?.id ?? ""}/disconnect`);
    return `${server.name} is disconnected, and its authorization is deleted.`;
  }
  const consent = async () => ((await authorize(spec, server.name)) ? "" : "The server is already authorized.");
  const failsForCaller = connection && isFailing(connection);
  // A success is out of date once anyone's connection has failed since. Both times are the runtime's.
  const workedAt = useRef(0);
  if (!failsForCaller) workedAt.current = Math.max(workedAt.current, checkedAt(connection));
  const hasFailedSince = failsForCaller || failing?.some((other) => checkedAt(other) > workedAt.current);
  const problem = !error && (failsForCaller ? !failing && problemOf(connection) : connection?.grant?.why);
  const testFailed = outdated !== undefined && outdated.checked_at === connection?.checked_at;
  const own = connection ? connectionBadge({ ...connection, failing: connection.failing || testFailed }) : badge("not connected yet");
  return h("li", null,
    h("div", { class: "row spread" },
      h("div", null,
        h("div", { class: "row" }, h("h3", null, text(server.name)),
          failing && !failsForCaller && !testFailed ? [failingBadge(failing), h("span", { class: "muted" }, "Your connection:"), own] : own),
        facts(code(server.url), connection?.revision && `MCP ${connection.revision}`, connection?.tools && plural(connection.tools, "tool"),
          server.person && !grant && "requires user authorization"),
        grant?.state === "valid" && facts("authorized", grant.issuer && text(grant.issuer), grant.scopes.length && text(grant.scopes.join(" ")),
          grant.valid_until && Date.parse(grant.valid_until) > Date.now() && ["token expires ", h(RelativeTime, { at: grant.valid_until })])),
      h("div", { class: "row" },
        server.person && !visited && grant?.state !== "valid" && button("Authorize", consent, "primary"), button("Test", test),
        connection?.state === "ready" && button("Refresh", refreshTools),
        grant && confirmButton("Disconnect", server.name, `This deletes your authorization of ${server.name}, and interrupts your calls in flight to it.`, disconnect))),
    failing && failure(failing),
    problem && h("p", { class: "problem" }, text(problem)),
    h("div", { role: "status" }, busy ? "Connecting…" : errorBox(error) ?? (success && !hasFailedSince && text(success))));
}
