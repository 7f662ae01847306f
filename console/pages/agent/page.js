// One agent: its definition with a chat to try it, its tools, its recent Runs and its Versions.
import { DependentSchedules } from "../admin/dependents.js";
import { isAdmin, isWritable, remove, seesOthers, source } from "../admin/shared.js";
import { specYAML } from "../admin/yaml.js";
import { get, getDocuments, listRuns, path, query, statusOf } from "../api.js";
import { useQuery } from "../hooks.js";
import { Fragment, h } from "../lib/preact.js";
import { agentLink, link } from "../router.js";
import { confirmButton } from "../ui/controls.js";
import { Page, Panel, empty, loaded, tabs } from "../ui/layout.js";
import { block, code, facts } from "../ui/text.js";
import { Problems } from "../views/problems.js";
import { runTable } from "../views/runs.js";
import { Workbench } from "./build.js";
import { History } from "./history.js";
import { audience } from "./reach.js";
import { Results } from "./results.js";
import { skillsPanel } from "./skills.js";
import { Tools } from "./tools.js";

/**
 * @typedef {object} Agent
 * @property {string} owner The tenant that has published it, or "*".
 * @property {Spec} [usable] Its summary, if the caller can start it.
 * @property {SpecVersion} [published] Its definition, if the caller may read that.
 */

/** @param {Caller} caller @param {string} owner */
const mayRead = (caller, owner) => caller.roles.includes("operator") || (isAdmin(caller) && owner === caller.scope.tenant);

/**
 * @param {string} name Empty for a new agent. @param {string | undefined} named The owner, if the link names one.
 * @param {Caller} caller @param {AbortSignal} signal @returns {Promise<Agent>}
 */
async function loadAgent(name, named, caller, signal) {
  const fallback = named ?? (caller.roles.includes("operator") ? "*" : caller.scope.tenant);
  if (!name) return { owner: fallback };
  /** @type {{specs: Spec[]}} */
  const { specs } = await get("/specs", signal);
  const usable = specs.find((spec) => spec.name === name && spec.tenant === (named ?? spec.tenant));
  const owner = usable?.tenant ?? fallback;
  if (!mayRead(caller, owner)) return { owner, usable };
  // A deleted agent still has its Runs, its history, and perhaps edits in this tab. Not every store keeps definitions.
  /** @type {SpecVersion | undefined} */
  const published = await getDocuments(path`/specs/${name}` + query({ tenant: owner }), signal).catch((error) => {
    if (![400, 404].includes(statusOf(error))) throw error;
  });
  return { owner, usable, published };
}

/** @param {ViewProps} props */
export function AgentView({ id, caller, params }) {
  const agent = useQuery((signal) => loadAgent(id, params.owner, caller, signal), [id, params.owner]);
  const { owner = "", usable, published } = agent.data ?? {};
  const version = published?.version ?? usable?.version;
  const subtitle = agent.data && facts(
    version ? ["Published for ", audience(owner)] : [id ? "Not published" : ["To be published for ", audience(owner)]],
    version && ["Version ", code(version.slice(0, 12))]);
  const target = `${id} for ${owner === "*" ? "all tenants" : owner}`;
  /** @param {SpecVersion} spec */
  async function unpublish(spec) {
    await remove(path`/specs/${id}` + query({ tenant: owner }), spec);
    location.assign(link("/agents"));
    return `Deleted ${target}.`;
  }
  const actions = [
    published && isWritable(published, caller) && confirmButton("Delete", id, `This deletes ${target}. New Runs can no longer use it.`, () => unpublish(published),
      () => h(DependentSchedules, { tenant: owner, depends: (schedule) => schedule.spec === id })),
    usable && h("a", { class: "button", href: link("/chat", { agent: id }) }, "Open a chat"),
  ];
  return h(Page, { title: id || "New agent", status: published && source(published), subtitle, actions },
    loaded(agent, (found) => h(Sections, { name: id, agent: found, caller, params })));
}

/** @param {{name: string, agent: Agent, caller: Caller, params: Record<string, string>}} props */
function Sections({ name, agent, caller, params }) {
  const { owner, usable, published } = agent;
  const canBuild = isAdmin(caller) && mayRead(caller, owner);
  if (!name) return canBuild ? h(Workbench, { key: owner, id: "", owner, caller }) : empty("Only an admin can create an agent.");
  // Another tenant may have an agent of the same name.
  const tenant = owner === "*" ? params.tenant : owner;
  /** @type {[id: string, label: string, content: false | undefined | (() => Children)][]} */
  const all = [
    ["definition", "Definition", canBuild ? () => h(Workbench, { key: owner, id: name, owner, caller, current: published })
      : published && (() => h(Panel, { title: "Definition" }, h("div", { class: "padded" }, block(specYAML(published.json), "Current definition"))))],
    ["tools", "Tools", (usable || (published && caller.roles.includes("operator"))) && (() => h(Tools, { name, owner, caller, params }))],
    ["runs", "Runs", () => h(RecentRuns, { name, caller, tenant })],
    ["versions", "Versions", () => [
      mayRead(caller, owner) && h(History, { name, owner, current: published, caller, before: params.before }),
      h(Results, { name, tenant, current: published ?? usable, caller, params }),
      published && skillsPanel(published),
    ]],
  ];
  const available = all.filter(([, , content]) => content);
  const [current, , content] = available.find(([id]) => id === params.tab) ?? available[0];
  return h(Fragment, null,
    tabs("Sections of the agent", available.map(([tab, label]) => [agentLink(name, { owner: params.owner, tab }), label, tab === current])),
    content && content());
}

const recentRuns = 15;

/** @param {{name: string, caller: Caller, tenant?: string}} props */
function RecentRuns({ name, caller, tenant }) {
  const runs = useQuery((signal) => listRuns({ spec: name, tenant, limit: recentRuns }, signal), [name, tenant], 5000);
  return h(Fragment, null,
    h(Problems, { filter: { spec: name, tenant }, range: "7d", caller }),
    h(Panel, { title: seesOthers(caller) ? "Recent Runs" : "Your recent Runs", aside: h("a", { href: link("/runs", { spec: name, tenant }) }, "All of its Runs") },
      loaded(runs, (rows) => (rows.length > 0 ? runTable(rows, false) : empty(seesOthers(caller) ? "This agent has no Runs yet." : "You have not run this agent yet.")))));
}
