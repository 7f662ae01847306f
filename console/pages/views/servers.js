// The servers of the published Specs, and the caller's connection to each.
import { listConnections, listSpecs, path, post } from "../api.js";
import { authorize } from "../consent.js";
import { plural } from "../format.js";
import { refresh, useAction, useQuery } from "../hooks.js";
import { h, useState } from "../lib/preact.js";
import { link } from "../router.js";
import { isOwn } from "../run/wait.js";
import { notify } from "../ui/controls.js";
import { Page, Panel, errorBox, loaded, noSpecs } from "../ui/layout.js";
import { badge, connectionBadge } from "../ui/status.js";
import { RelativeTime, code, facts, text } from "../ui/text.js";

/** @param {ViewProps} props */
export function Servers({ caller }) {
  const specs = useQuery(listSpecs, []);
  const connections = useQuery((signal) => listConnections({ ...caller.scope }, signal), [], 4000);
  /** @param {Server} server */
  function connectionTo(server) {
    const own = connections.data?.filter((one) => one.url === server.url && isOwn(one, caller));
    return own?.find(({ state }) => state === "ready") ?? own?.at(-1);
  }
  return h(Page, { title: "Servers", subtitle: "The MCP servers of each Spec, and your own connection to them." },
    errorBox(connections.error),
    loaded(specs, (all) => (all.length === 0 ? noSpecs() : all.map(({ name, servers }) =>
      h(Panel, { key: name, title: text(name), aside: h("a", { href: link(path`/tools/${name}`) }, "View tools") }, h("ul", { class: "list" },
        servers.length === 0 && h("li", { class: "muted" }, "This Spec has no servers."),
        servers.map((server) => h(ServerRow, { key: server.name, spec: name, server, connection: connectionTo(server) }))))))));
}

/** @param {{spec: string, server: Server, connection?: Connection}} props */
function ServerRow({ spec, server, connection }) {
  const { busy, error, run } = useAction();
  const [result, setResult] = useState("");
  const grant = connection?.grant;
  /** @type {(label: string, action: () => Promise<string>, style?: string) => Children} */
  const button = (label, action, style) => h("button", {
    class: style, "aria-label": `${label} ${server.name}`, "aria-disabled": busy, onClick: () => run(() => action().then(setResult).finally(refresh)),
  }, label);
  async function test() {
    /** @type {Probe} */
    const probe = await post(path`/specs/${spec}/servers/${server.name}/probe`);
    if (probe.error) throw new Error(probe.error.message);
    return `The server is reachable and has ${plural(probe.tool_count, "tool")}.`;
  }
  async function refreshTools() {
    /** @type {{tools: number}} */
    const { tools } = await post(path`/connections/${connection?.id ?? ""}/refresh`);
    return `The server now lists ${plural(tools, "tool")}.`;
  }
  async function disconnect() {
    await post(path`/connections/${connection?.id ?? ""}/disconnect`);
    notify(`${server.name} is disconnected, and its authorization is deleted.`);
    return "";
  }
  const consent = async () => ((await authorize(spec, server.name)) ? "" : "The server is already authorized.");
  const problem = !error && (grant?.why || connection?.last_error);
  return h("li", null,
    h("div", { class: "row spread" },
      h("div", null,
        h("div", { class: "row" }, h("h3", null, text(server.name)), connection ? connectionBadge(connection) : badge("not connected yet")),
        facts(code(server.url), connection?.revision && `MCP ${connection.revision}`, connection?.tools && plural(connection.tools, "tool"),
          server.person && !grant && "requires user authorization"),
        grant?.state === "valid" && facts("authorized", grant.issuer && text(grant.issuer), grant.scopes.length && text(grant.scopes.join(" ")),
          grant.valid_until && ["token expires ", h(RelativeTime, { at: grant.valid_until })])),
      h("div", { class: "row" },
        server.person && grant?.state !== "valid" && button("Authorize", consent, "primary"), button("Test", test),
        connection?.state === "ready" && button("Refresh", refreshTools), grant && button("Disconnect", disconnect))),
    problem && h("p", { class: "problem" }, text(problem)),
    h("div", { role: "status" }, busy ? "Connecting…" : errorBox(error) ?? result));
}
