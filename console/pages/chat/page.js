// The Chat page: the user's conversations, and one of them with its composer.
import { get, listSpecs, path, query, request } from "../api.js";
import { refresh, useQuery } from "../hooks.js";
import { h, useLayoutEffect, useState } from "../lib/preact.js";
import { chatLink, link, runLink, setParams } from "../router.js";
import { isOwn } from "../run/wait.js";
import { DialogButton, Form, confirmButton, field, select } from "../ui/controls.js";
import { errorBox, icon, loaded, noSpecs, notice, useTitle } from "../ui/layout.js";
import { badge } from "../ui/status.js";
import { plain, text } from "../ui/text.js";
import { usePost } from "./composer.js";
import { Thread, useConversation } from "./thread.js";

/** @import { Message } from "./composer.js" */

const pageSize = 30;
const maxListed = 990;

/** @param {ViewProps} props */
export function Chat({ id, caller, params }) {
  const [listOpen, setListOpen] = useState(false);
  useLayoutEffect(() => setListOpen(false), [id]);
  const agents = useQuery(listSpecs, [], () => 0); // with a function as its interval, a failed load is retried
  const conversation = useConversation(id);
  const found = conversation.data;
  const newest = found?.runs.at(-1);
  // A link may name an agent that the user cannot start. A message for that one must not go to another.
  const agentName = params.agent || agents.data?.[0]?.name;
  const title = id ? found?.title || found?.runs[0]?.input.slice(0, 200) || "Chat" : "Chat";
  useTitle(title);
  const post = usePost();
  /** @param {Message} message @param {Run} [after] */
  async function send(message, after) {
    if (after) return post(path`/runs/${after.run_id}/follow-up`, { ...message, mode: undefined });
    if (id) return post(path`/conversations/${found?.id ?? id}/messages`, message);
    if (!agentName) throw new Error(agents.data ? "No agent is available to you." : "The agents have not been loaded yet. Try again.");
    const from = location.hash;
    const run = await post("/runs", { ...message, spec: agentName });
    return location.hash === from && location.assign(chatLink(run.run_id)); // the user may have left during an upload
  }
  const isOthers = newest && !isOwn(newest, caller);
  return h("div", { class: listOpen ? "chat list-open" : "chat" },
    h(ConversationList, { caller, current: found?.id ?? id, agent: newest?.spec ?? params.agent }),
    h("div", { class: "chat-main" },
      h("div", { class: "chat-head" },
        h("button", { type: "button", class: "quiet list-toggle", "aria-label": "Your conversations", "aria-expanded": listOpen, onClick: () => setListOpen(!listOpen) },
          icon("messages-square")),
        h("h1", { class: "truncate", tabIndex: -1 }, text(title)),
        newest && h("span", { class: "badge truncate" }, text(newest.spec)),
        !id && agentName && agents.data && select("Agent", agentName, agents.data.map(({ name }) => [name]), (name) => setParams({ agent: name })),
        h("span", { class: "spacer" }),
        found && newest && !isOthers && conversationActions(found.id, found.title ?? "")),
      h(Thread, {
        conversation, caller, send, through: params.run, focusKey: id + agentName, welcome: loaded(agents, (all) => welcome(all, agentName)),
        readOnly: isOthers && notice("Only its owner can continue this conversation. ", h("a", { href: runLink(newest.run_id) }, "Open its last Run"), "."),
      })));
}

/** @param {Spec[]} agents @param {string} [name] */
function welcome(agents, name) {
  if (agents.length === 0) return noSpecs();
  const agent = agents.find((one) => one.name === name);
  const hint = agent ? "Write a message, or drop a file here." : "This agent is not available to you. Pick another one.";
  return h("div", { class: "empty welcome" }, icon("bot"), h("strong", null, text(name)), h("p", null, agent?.description ? text(agent.description) : hint));
}

/** @param {string} id @param {string} title */
function conversationActions(id, title) {
  const route = path`/conversations/${id}`;
  /** @param {() => void} close */
  const rename = (close) => h(Form, { label: "Save", submit: (body) => request("PUT", route + "/title", { body }).then(close).then(refresh) },
    field("Title", h("input", { name: "title", defaultValue: title, maxLength: 200, autocomplete: "off" })));
  return [
    h(DialogButton, { title: "Rename the conversation", class: "small", content: rename }, "Rename"),
    confirmButton("Delete", "the conversation", "Its messages and files are deleted. What the agent has done is not undone.",
      () => request("DELETE", route).then(() => location.assign(link("/chat")))),
  ];
}

/** @param {{caller: Caller, current: string, agent?: string}} props agent is the one that a new chat starts with. */
function ConversationList({ caller, current, agent }) {
  const [limit, setLimit] = useState(pageSize);
  /** @type {Query<{conversations: ConversationRow[]}>} */
  const { data, error } = useQuery((signal) => get("/conversations" + query({ ...caller.scope, limit }), signal), [], 30_000);
  useLayoutEffect(() => void (limit > pageSize && refresh()), [limit]); // a new key would empty the list while it loads
  const rows = data?.conversations.filter((row) => !row.draft) ?? [];
  return h("nav", { class: "chat-list", "aria-label": "Your conversations" },
    h("a", { class: "button", href: link("/chat", { agent }) }, icon("plus"), "New chat"),
    errorBox(error),
    data && rows.length === 0 && h("p", { class: "muted" }, "Your conversations appear here."),
    h("ul", null, rows.map((row) => h("li", { key: row.id },
      h("a", { href: chatLink(row.id), title: plain(row.title || row.input_preview), "aria-current": row.id === current ? "page" : undefined },
        h("span", { class: "truncate" }, text(row.title || row.input_preview || row.id)),
        h("span", { class: "row muted" }, h("span", { class: "truncate" }, text(row.spec)), row.status === "suspended" && badge("waiting", "warn")))))),
    data?.conversations.length === limit && limit < maxListed &&
      h("button", { type: "button", class: "quiet", onClick: () => setLimit(limit + pageSize) }, "Show older ones"));
}
