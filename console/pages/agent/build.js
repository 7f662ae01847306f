// The editor of an agent's Spec, beside a chat that runs the unpublished definition.
import { diffBlock } from "../admin/diff.js";
import { ifMatch } from "../admin/shared.js";
import { specYAML } from "../admin/yaml.js";
import { get, path, query, request, statusOf } from "../api.js";
import { CodeEditor, useCheck } from "../editor/editor.js";
import { refresh, useQuery } from "../hooks.js";
import { Fragment, h, useLayoutEffect, useMemo, useRef, useState } from "../lib/preact.js";
import { load } from "../lib/yaml.js";
import { agentLink } from "../router.js";
import { DialogButton, Form, confirmButton, notify } from "../ui/controls.js";
import { Panel, notice } from "../ui/layout.js";
import { badge } from "../ui/status.js";
import { exact } from "../ui/text.js";
import { editors, loadDraft, storeDraft } from "../unsaved.js";
import { DraftChat } from "./draftchat.js";
import { Reach } from "./reach.js";
import { distinctSkills } from "./skills.js";
import { TenantChoice, draftVisitNotice, visitedTenant } from "./visitor.js";

/** @import { Draft } from "../unsaved.js" */

const template = `name: assistant
instructions: You are a helpful assistant.
model: {model: gpt-6.2-sol}
`;

/**
 * Returns a definition's name, and its text as the console shows a published one, so that comments and the order of
 * fields are not differences.
 * @param {string} text
 */
function parse(text) {
  try {
    const definition = Object(load(text));
    return { name: String(definition.name ?? ""), normalized: specYAML(JSON.stringify(definition)) };
  } catch {
    return { name: "", normalized: text }; // the server's check explains it
  }
}

/**
 * Returns why a name is not available to a Spec of owner, or "" if it is.
 * @param {string} name @param {string} owner @param {(Managed & {tenant: string})[]} specs The Specs that the owner can use.
 */
function whyTaken(name, owner, specs) {
  const other = specs.find((spec) => spec.name === name);
  if (other?.source === "file") return `${name} is defined in the operator's files, so you can try it here but not publish it under that name.`;
  if (other?.tenant === "*" && owner !== "*") return `${name} is the name of a Spec that all tenants share. To publish your own, choose another name.`;
  return "";
}

/**
 * Reports whether an owner has published a Spec under a name.
 * @param {string} name @param {string} owner @param {AbortSignal} signal
 */
const exists = (name, owner, signal) => get(path`/specs/${name}` + query({ tenant: owner }), signal).then(() => true, (error) => {
  if (![400, 404].includes(statusOf(error))) throw error;
  return false;
});

/**
 * The editor shows a Version as it is stored, which is not how its file is written. A copy would replace the file's references
 * to other files, and would name skills by a digest that only this store knows.
 * @param {SpecVersion} spec
 */
const fileAdvice = (spec) => " To keep your edits, make the changes listed under Differences in its file." + (distinctSkills(spec).length > 0
  ? " Do not copy the whole definition: it names skills by digest, which fails on a new store. Leave the file's skills as they are." : "");

/**
 * Keeps a draft in the tab's storage. If that is full, leaving the page asks first.
 * @param {Caller} caller @param {Draft} initial @returns {[Draft, (changes: Partial<Draft>) => void]}
 */
function useDraft(caller, initial) {
  const [draft, setDraft] = useState(() => loadDraft(caller, initial));
  const latest = useRef(draft); // a response may arrive after further edits
  useLayoutEffect(() => () => void editors.delete(latest), []);
  return [draft, (changes) => {
    setDraft(latest.current = { ...latest.current, ...changes });
    if (storeDraft(caller, latest.current)) editors.delete(latest);
    else editors.add(latest);
  }];
}

/** @param {{id: string, owner: string, caller: Caller, current?: SpecVersion}} props id is "" for a new agent. */
export function Workbench({ id, owner, caller, current }) {
  const [draft, change] = useDraft(caller, { owner, id, visited: visitedTenant(caller, owner) });
  const original = useMemo(() => (current ? specYAML(current.json) : ""), [current?.version, current?.etag]);
  const start = original || (id ? template.replace("assistant", () => JSON.stringify(id)) : template);
  const text = draft.text ?? start;
  const { name, normalized } = useMemo(() => parse(text), [text]);
  /** @param {string} operation @param {Params} [params] */
  const routeOf = (operation, params) => path`/specs/${name || "unnamed"}` + operation + query({ tenant: owner, ...params });
  const verdict = useCheck(routeOf("/check"), text);
  const replaced = name === id ? current : undefined;
  const reset = { text: undefined, base: undefined };
  /** @type {Query<{specs: Spec[]}>} */
  const usable = useQuery((signal) => get("/specs" + query({ tenant: owner }), signal), [owner]);
  const fromFile = replaced?.source === "file" ? replaced : undefined;
  const duplicate = useQuery(async (signal) => Boolean(name) && !replaced && exists(name, owner, signal), [name, owner, Boolean(replaced)]);
  const taken = whyTaken(name, owner, fromFile ? [fromFile] : usable.data?.specs ?? []) ||
    (duplicate.data ? `An agent named ${name} already exists. Choose another name, or open that agent to change it.` : "");
  const isChecked = duplicate.data !== undefined || Boolean(duplicate.error);
  const isCopy = Boolean(current && name && name !== id);
  const warnings = [
    isCopy && !taken && notice("This does not rename ", exact(id), ". It publishes a second agent, ", exact(name), ", and ",
      exact(id), " stays published with its conversations and schedules."),
    taken && notice(exact(taken), fromFile && fileAdvice(fromFile)),
    replaced && draft.base && draft.base !== replaced.version &&
      notice("Another Version has been published since you started editing. Publishing replaces it, so check the differences."),
  ];
  // The runtime stores a Spec without its shorthands and defaults, so only its form can be compared with a published one.
  const checked = text !== start && verdict.json ? specYAML(verdict.json) : normalized;
  const proposed = text === original ? original : checked;
  const differences = verdict.invalid ? h("p", { class: "muted" }, "Correct the definition to see the differences.") : diffBlock(original, proposed, "Differences");
  /** @param {string} next */
  const onChange = (next) => change(next === start ? reset : { text: next, base: draft.base ?? current?.version });
  /** @param {() => void} close */
  const publish = (close) => h(Form, {
    label: isCopy ? "Publish as a new agent" : "Publish",
    async submit() {
      await request("PUT", routeOf(""), { body: text, headers: { "Content-Type": "application/yaml", ...ifMatch(replaced) } }).finally(refresh);
      change({ ...reset, conversation: undefined });
      close();
      if (name !== id) location.assign(agentLink(name, { owner }));
      notify(`Published ${name}.`);
    },
  }, warnings, verdict.warnings?.map((warning) => notice(exact(warning))), name && h(Reach, { name, owner }), differences,
  h("p", { class: "muted" }, "YAML comments are not kept. Runs that have already started keep their Version."));
  const edited = draft.text !== undefined;
  // The dialog shows the differences and the warnings of the last check, so that must be one of the current text.
  const isVerdictCurrent = verdict.text === text || Boolean(verdict.error);
  const mayPublish = name && isChecked && isVerdictCurrent && !verdict.invalid && !taken;
  async function discard() {
    change(reset);
    return "Your edits are discarded.";
  }
  const actions = h("div", { class: "row" },
    edited && confirmButton("Discard", "edits", `Your edits of ${id || "the new agent"} will be lost.`, discard),
    h(DialogButton, { key: "publish", title: `Publish ${name || "the draft"}`, class: "primary small", disabled: !mayPublish, content: publish }, "Publish"));
  const tenantChoice = h("div", { class: "stack tenant" },
    caller.roles.includes("operator") && h(TenantChoice, {
      label: "Try it in the tenant", caller, only: owner === "*" ? undefined : owner, visited: draft.visited,
      choose: (visited) => change({ visited, conversation: undefined }),
    }),
    draft.visited && draftVisitNotice(draft.visited));
  return h(Fragment, null, warnings,
    h("div", { class: "columns run draft" },
      h("div", { class: "stack" },
        h(Panel, { title: ["Spec ", edited && badge("unpublished edits", "warn")], aside: actions }, h("div", { class: "padded stack" },
          h(CodeEditor, { label: "Definition", value: text, onChange, schema: "spec", verdict }),
          h("p", { class: "muted" }, "YAML or JSON. Ctrl+Space suggests fields. This tab keeps your edits, but publishing drops comments."))),
        h(Panel, { title: current ? "Differences from the current Version" : "What will be published" },
          h("div", { class: "padded stack" }, differences, name && h(Reach, { name, owner })))),
      h(DraftChat, {
        route: routeOf("/drafts", { in_tenant: draft.visited }), definition: text, caller,
        conversation: draft.conversation, setConversation: (conversation) => change({ conversation }),
      }, tenantChoice)));
}
