// Published Specs, their history and rollback.
import { get, path, post, query } from "../api.js";
import { none, timestamp } from "../format.js";
import { useQuery } from "../hooks.js";
import { h, useState } from "../lib/preact.js";
import { link } from "../router.js";
import { DialogButton, confirmButton, select } from "../ui/controls.js";
import { Page, Panel, empty, icon, loaded, notice, table } from "../ui/layout.js";
import { badge } from "../ui/status.js";
import { code, facts, text } from "../ui/text.js";
import { editedDrafts } from "../unsaved.js";
import { diffBlock } from "./diff.js";
import { draftLink, specYAML } from "./draft.js";
import { Reach, audience } from "./reach.js";
import { ifMatch, isAdmin, isWritable, remove, source, updated, useList, yamlBlock } from "./shared.js";
import { skillsPanel } from "./skills.js";
import { inNaturalOrder } from "./specorder.js";

/** @param {import("../unsaved.js").Draft} draft */
const draftNotice = (draft) => notice("You have unpublished edits of ",
  h("a", { href: draftLink(draft) }, draft.id ? text(draft.id) : "a new Spec", " for ", audience(draft.owner)), ".");

/** @param {ViewProps} props */
export function Specs({ caller, params }) {
  const operator = caller.roles.includes("operator");
  const tenant = params.tenant ?? (operator ? "*" : caller.scope.tenant);
  const actions = isAdmin(caller) && h("a", { class: "button primary", href: draftLink({ owner: tenant, id: "" }) }, icon("plus"), "New Spec");
  /** @param {Spec} spec */
  const name = (spec) => (operator || spec.tenant === tenant
    ? h("a", { href: link(path`/spec/${spec.name}`, { owner: spec.tenant }) }, text(spec.name)) : text(spec.name));
  return h(Page, { title: "Specs", subtitle: ["Agent definitions published for ", audience(tenant), "."], actions },
    editedDrafts(caller).map(draftNotice),
    useList("/specs", "specs", { tenant, before: params.before }, empty("No Specs are published."), (/** @type {Spec[]} */ specs) =>
      table("Specs", specs, (spec) => spec.name, [
        ["Name", name, "main"],
        ["Description", (spec) => text(spec.description || none)],
        ["Version", (spec) => code(spec.version.slice(0, 12))],
        ["Servers", (spec) => text(spec.servers.map((server) => server.name).join(", ") || none)],
        ["Published for", (spec) => audience(spec.tenant)],
        ["Source", source],
      ])));
}

/** @param {ViewProps} props */
export function SpecView({ id, caller, params: { owner, before } }) {
  const route = path`/specs/${id}` + query({ tenant: owner });
  /** @type {Query<SpecVersion>} */
  const current = useQuery((signal) => get(route, signal), [route]);
  const spec = current.data;
  const actions = spec && isAdmin(caller) && [
    isWritable(spec, caller) &&
      confirmButton("Delete", id, "New Runs can no longer use this Spec.", () => remove(route, spec).then(() => location.assign(link("/specs")))),
    h("a", { class: "button primary", href: draftLink({ owner: spec.tenant, id }) }, isWritable(spec, caller) ? "Edit and try" : "Try a copy"),
  ];
  const subtitle = spec && facts(["Published for ", audience(spec.tenant)], h("a", { href: link("/runs", { spec: id }) }, "View Runs"));
  return h(Page, { title: id || "Spec", status: spec && source(spec), subtitle, actions }, loaded(current, (shown) => [
    editedDrafts(caller).filter((draft) => draft.id === id && draft.owner === shown.tenant).map(draftNotice),
    h(Panel, { title: "Definition" }, h("div", { class: "padded stack" },
      yamlBlock(inNaturalOrder(shown.definition), "Current definition"), h(Reach, { name: id, owner: shown.tenant }))),
    skillsPanel(shown),
    h(History, { spec: shown, caller, before }),
  ]));
}

/** @param {{spec: SpecVersion, caller: Caller, before: string}} props */
function History({ spec, caller, before }) {
  const { name, tenant } = spec;
  /** @param {SpecVersion} entry */
  function actions(entry) {
    const { version, definition } = entry;
    const short = version.slice(0, 12);
    const effects = () => [h(Reach, { name, owner: tenant }), diffBlock(specYAML(spec.definition), specYAML(definition), "Differences")];
    return [
      isWritable(spec, caller) && version !== spec.version && confirmButton("Roll back", `to ${short}`, "New Runs will use this Version.",
        () => post(path`/specs/${name}/rollback` + query({ tenant }), { version }, ifMatch(spec)), effects),
      spec.source !== "file" && h(DialogButton, { title: `Differences of ${short}`, class: "small", content: () => h(Differences, { spec, entry }) }, "Differences"),
      h(DialogButton, { title: `View ${short}`, class: "small", content: () => yamlBlock(inNaturalOrder(definition), "Definition") }, "View"),
    ];
  }
  return h(Panel, { title: "History" },
    useList(path`/specs/${name}/versions`, "versions", { tenant, before }, null, (/** @type {SpecVersion[]} */ versions) =>
      table("History", versions, (entry) => entry.etag ?? "", [
        ["Version", (entry) => [code(entry.version.slice(0, 12)), " ", entry.etag === spec.etag && badge("current", "good")], "main"],
        ["Published", updated],
        ["Actions", actions, "actions"],
      ])));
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
    const page = await get(path`/specs/${name}/versions` + query({ tenant, after }), signal);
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
    return [h("div", { class: "columns" }, picker("From", from), picker("To", to)), diffBlock(specYAML(from.definition), specYAML(to.definition), "Differences")];
  }));
}
