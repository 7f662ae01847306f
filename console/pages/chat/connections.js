// The servers of an agent that each user connects for themselves.
import { APIError, get, path, post, query } from "../api.js";
import { authorize } from "../consent.js";
import { refresh, useAction, useQuery } from "../hooks.js";
import { h, useRef } from "../lib/preact.js";
import { isOwn } from "../run/held.js";
import { DialogButton } from "../ui/controls.js";
import { errorBox, icon, loaded } from "../ui/layout.js";
import { badge } from "../ui/status.js";
import { plain, text } from "../ui/text.js";

/** @param {Spec} agent @param {Caller} caller @param {Run[]} runs Those of the open chat, oldest first. */
export function connectionsButton(agent, caller, runs) {
  if (!agent.on_demand && !agent.servers.some((server) => server.person)) return null;
  return h(DialogButton, { key: agent.name, title: "Connections", class: "quiet", content: () => h(Connections, { agent, caller, runs }) },
    icon("server"), h("span", { class: "wide-only" }, "Connections"));
}

/**
 * Returns an agent's servers. The API cannot list them while a server without on_demand needs the user's login. That is
 * normal for a new user, so it is no error here.
 * @param {string} spec @param {AbortSignal} signal
 * @returns {Promise<{servers: OfferedServer[], missingLogin?: string}>}
 */
async function listServers(spec, signal) {
  try {
    return await get(path`/specs/${spec}/tools`, signal);
  } catch (error) {
    if (error instanceof APIError && error.kind === "AuthorizationRequired") return { servers: [], missingLogin: error.message };
    throw error;
  }
}

/** @param {OfferedServer[]} servers @param {string} [missingLogin] */
function introduction(servers, missingLogin) {
  if (missingLogin) return "The agent first needs your login for a service that it always uses. Services that need no login appear here after that.";
  if (servers.length === 0) return "The agent asks in the chat when it needs you to connect a service.";
  return "The agent can use these services once you have connected them.";
}

/**
 * Returns the servers to which the user logs in, other than those that the API has listed as on demand.
 * @param {Spec} agent @param {OfferedServer[]} offered @param {StoredGrant[]} grants @returns {OfferedServer[]}
 */
function otherLogins(agent, offered, grants) {
  return agent.servers.flatMap(({ name, person, server_id: id }) => {
    const listed = offered.find((server) => server.name === name);
    if (!person || listed?.on_demand) return [];
    const grant = grants.find((one) => one.server_id === id)?.id;
    return [{ name, grant, needs: grant ? undefined : "login", reachable: listed?.reachable ?? true, reason: "" }];
  });
}

/** @param {{agent: Spec, caller: Caller, runs: Run[]}} props */
function Connections({ agent, caller, runs }) {
  const spec = agent.name;
  const offer = useQuery((signal) => listServers(spec, signal), [spec]);
  /** @type {Query<{grants: StoredGrant[]}>} */
  const stored = useQuery((signal) => get("/grants" + query({ ...caller.scope }), signal), []);
  const grants = stored.data?.grants.filter((grant) => isOwn(grant, caller));
  const offered = offer.data?.servers ?? [];
  const servers = [...(offer.data && grants ? otherLogins(agent, offered, grants) : []), ...offered.filter((server) => server.on_demand)];
  // The servers that were connected when the dialog opened come first. A row must not move away while the user acts on it.
  const first = useRef(/** @type {Set<string> | undefined} */ (undefined));
  if (offer.data && grants) first.current ??= new Set(servers.filter((server) => !server.needs).map((server) => server.name));
  const rank = (/** @type {OfferedServer} */ server) => (first.current?.has(server.name) ? 0 : 1);
  // The user may also have logged in for a sub-agent or for another agent.
  const others = grants?.filter((grant) => !servers.some((server) => server.grant === grant.id)) ?? [];
  const ready = grants || stored.error ? offer : { error: offer.error }; // the rows appear together, in their final order
  return h("div", { class: "stack connections" },
    ready.data && h("p", { class: "muted" }, introduction(servers, ready.data.missingLogin)),
    offer.data?.missingLogin && h("details", null, h("summary", null, "Details"), h("p", { class: "muted" }, text(offer.data.missingLogin))),
    loaded(ready, () => h("ul", { class: "list" },
      servers.toSorted((a, b) => rank(a) - rank(b)).map((server) => h(Row, { key: server.name, spec, server, runs })))),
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

/** @param {{spec: string, server: OfferedServer, runs?: Run[]}} props */
function Row({ spec, server, runs = [] }) {
  const { busy, error, run } = useAction();
  const { name, description, needs, grant } = server;
  const label = grant ? "Disconnect" : "Connect";
  // If two versions of a message wait for the server, only one continues, because both would carry out the request.
  const waiting = runs.findLast(({ waits }) => waits.some((wait) => wait.reason === "authorization" && wait.server === name));
  async function toggle() {
    if (grant) await post(path`/grants/${grant}/disconnect`).finally(refresh);
    else if (!await authorize(spec, name, undefined, "connected", waiting?.run_id)) refresh();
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
