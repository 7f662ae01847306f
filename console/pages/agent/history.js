// The publications of an agent, their differences, and publishing an earlier one again.
import { diffBlock } from "../admin/diff.js";
import { ifMatch, isAdmin, updated } from "../admin/shared.js";
import { specYAML } from "../admin/yaml.js";
import { getDocuments, path, post, query, statusOf } from "../api.js";
import { none, timestamp } from "../format.js";
import { useQuery } from "../hooks.js";
import { h, useState } from "../lib/preact.js";
import { DialogButton, confirmButton, select } from "../ui/controls.js";
import { Panel, empty, loaded, pager, table } from "../ui/layout.js";
import { person } from "../ui/person.js";
import { badge } from "../ui/status.js";
import { block, code } from "../ui/text.js";
import { Reach } from "./reach.js";

/** @param {{name: string, owner: string, current?: SpecVersion, caller: Caller, before: string}} props current is absent if the agent is deleted. */
export function History({ name, owner, current, caller, before }) {
  const route = path`/specs/${name}/versions` + query({ tenant: owner, after: before, limit: 50 });
  /** @type {Query<{versions: SpecVersion[], next?: string}>} */
  const page = useQuery((signal) => getDocuments(route, signal).catch((error) => {
    if (statusOf(error) !== 404) throw error;
    return { versions: [] };
  }), [route]);
  /** @param {SpecVersion} entry */
  function actions(entry) {
    const { version, json } = entry;
    const short = version.slice(0, 12);
    const isStored = entry.source !== "file";
    const effects = () => [h(Reach, { name, owner }), diffBlock(current ? specYAML(current.json) : "", specYAML(json), "Differences")];
    return [
      isAdmin(caller) && isStored && version !== current?.version && confirmButton("Publish again", short, `New Runs of ${name} will use the Version ${short}.`,
        () => post(path`/specs/${name}/rollback` + query({ tenant: owner }), { version }, ifMatch(current))
          .then(() => `Published the Version ${short} of ${name} again.`), effects),
      isStored && current && h(DialogButton, { title: `Differences of ${short}`, class: "small", content: () => h(Differences, { spec: current, entry }) }, "Differences"),
      h(DialogButton, { title: `View ${short}`, class: "small", content: () => block(specYAML(json), "Definition") }, "View"),
    ];
  }
  return h(Panel, { title: "History" }, loaded(page, ({ versions, next }) => [
    versions.length === 0 ? empty("Nothing has been published under this name.") : table("History", versions, (entry) => entry.etag ?? "", [
      ["Version", (entry) => [code(entry.version.slice(0, 12)), " ", entry.etag === current?.etag && badge("current", "good")], "main"],
      ["Published", updated],
      ["By", (entry) => (entry.published_by ? person(entry.published_by) : none)],
      ["Actions", actions, "actions"],
    ]),
    pager(before, next),
  ]));
}

/**
 * Lists every Version in a Spec's history, newest first.
 * @param {SpecVersion} spec @param {AbortSignal} signal
 */
async function loadHistory({ name, tenant }, signal) {
  /** @type {SpecVersion[]} */
  const all = [];
  let after;
  do {
    /** @type {{versions: SpecVersion[], next?: string}} */
    const page = await getDocuments(path`/specs/${name}/versions` + query({ tenant, after }), signal);
    all.push(...page.versions);
    after = page.next;
  } while (after);
  return all;
}

/**
 * Compares any two publications. It starts with entry and the current one, or for the current one, its predecessor.
 * @param {{spec: SpecVersion, entry: SpecVersion}} props
 */
function Differences({ spec, entry }) {
  const [chosen, choose] = useState({ From: entry.etag === spec.etag ? "" : entry.etag, To: spec.etag });
  return h("div", { class: "stack" }, loaded(useQuery((signal) => loadHistory(spec, signal), [spec.etag]), (all) => {
    const [from, to] = [chosen.From, chosen.To].map((etag) => all.find((one) => one.etag === etag) ?? all[1] ?? all[0]);
    const options = all.map((one) => [one.etag ?? "", `${one.version.slice(0, 12)}, ${one.etag === spec.etag ? "current" : timestamp(one.updated_at ?? "")}`]);
    /** @param {"From" | "To"} side @param {SpecVersion} shown */
    const picker = (side, shown) => h("div", { class: "field" }, h("span", { class: "label" }, side),
      select(side, shown.etag, options, (etag) => choose({ ...chosen, [side]: etag })));
    return [h("div", { class: "columns" }, picker("From", from), picker("To", to)), diffBlock(specYAML(from.json), specYAML(to.json), "Differences")];
  }));
}
