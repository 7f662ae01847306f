// The servers of an agent that each user connects for themselves.
import { get, path, post, query } from "../api.js";
import { authorize } from "../consent.js";
import { refresh, useAction, useQuery } from "../hooks.js";
import { h, useRef } from "../lib/preact.js";
import { isOwn } from "../run/held.js";
import { DialogButton } from "../ui/controls.js";
import { errorBox, icon, loaded } from "../ui/layout.js";
import { badge } from "../ui/status.js";
import { plain, text } from "../ui/text.js";

/** @param {string} spec @param {Caller} caller */
export function connectionsButton(spec, caller) {
  return h(DialogButton, { key: spec, title: "Connections", class: "quiet", content: () => h(Connections, { spec, caller }) },
    icon("server"), h("span", { class: "wide-only" }, "Connections"));
}

/** @param {{spec: string, caller: Caller}} props */
function Connections({ spec, caller }) {
  /** @type {Query<{servers: OfferedServer[]}>} */
  const offer = useQuery((signal) => get(path`/specs/${spec}/tools`, signal), [spec]);
  /** @type {Query<{grants: StoredGrant[]}>} */
  const stored = useQuery((signal) => get("/grants" + query({ ...caller.scope }), signal), []);
  const servers = offer.data?.servers.filter((server) => server.on_demand) ?? [];
  // The servers that were connected when the dialog opened come first. A row must not move away while the user acts on it.
  const first = useRef(/** @type {Set<string> | undefined} */ (undefined));
  if (offer.data) first.current ??= new Set(servers.filter((server) => !server.needs).map((server) => server.name));
  const rank = (/** @type {OfferedServer} */ server) => (first.current?.has(server.name) ? 0 : 1);
  // The user may also have logged in for a sub-agent, for a required server or for another agent.
  const others = stored.data?.grants.filter((grant) => isOwn(grant, caller) && !servers.some((server) => server.grant === grant.id)) ?? [];
  return h("div", { class: "stack connections" },
    h("p", { class: "muted" }, servers.length > 0 ? "The agent can use these services once you have connected them."
      : "The agent asks in the chat when it needs you to connect a service."),
    loaded(offer, () => h("ul", { class: "list" },
      servers.toSorted((a, b) => rank(a) - rank(b)).map((server) => h(Row, { key: server.name, spec, server })))),
    errorBox(stored.error),
    (offer.data || offer.error) && others.length > 0 && [
      h("h3", { class: "label" }, "Your other logins"),
      h("ul", { class: "list" }, others.map(({ id, url }) => h(Row, { key: id, spec, server: { name: url, grant: id, reachable: true, reason: "" } }))),
    ]);
}

/** @param {OfferedServer} server */
function stateOf({ needs, reachable, grant }) {
  if (needs) return badge(needs === "secret" ? "needs a key" : "not connected");
  if (reachable) return badge("connected", "good");
  return badge(grant ? "connected, but unavailable" : "unavailable", "warn");
}

/** @param {{spec: string, server: OfferedServer}} props */
function Row({ spec, server }) {
  const { busy, error, run } = useAction();
  const { name, description, needs, grant } = server;
  const label = grant ? "Disconnect" : "Connect";
  async function toggle() {
    if (grant) await post(path`/grants/${grant}/disconnect`).finally(refresh);
    else if (!await authorize(spec, name, undefined, "connected")) refresh();
  }
  return h("li", { class: "stack" },
    h("div", { class: "row spread" },
      h("div", null,
        h("div", { class: "row", role: "status" }, h("strong", null, text(name)), stateOf(server)),
        description && h("p", { class: "muted" }, text(description)),
        needs === "secret" && h("p", { class: "muted" }, "Ask your administrator to store your key for this service.")),
      (grant || needs === "login")
        && h("button", { type: "button", "aria-label": `${label} ${plain(name)}`, "aria-disabled": busy, onClick: () => run(toggle) }, label)),
    errorBox(error));
}
