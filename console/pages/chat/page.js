// The Chat page: the user's conversations, and one of them with its composer.
import { get, listSpecs, path, query, request, statusOf } from "../api.js";
import { refresh, useEvent, useQuery } from "../hooks.js";
import { h, useLayoutEffect, useMemo, useState } from "../lib/preact.js";
import { chatLink, currentRoute, link, runLink, setParams } from "../router.js";
import { isOwn } from "../run/held.js";
import { DialogButton, Form, field, select } from "../ui/controls.js";
import { icon, loaded, logo, noSpecs, notice, useTitle } from "../ui/layout.js";
import { text } from "../ui/text.js";
import { unsentIn } from "../unsaved.js";
import { connectionsButton } from "./connections.js";
import { deleteButton } from "./deletion.js";
import { ConversationList } from "./list.js";
import { Thread, useConversation } from "./thread.js";

/** @import { Conversation } from "../run/branches.js" */
/** @import { Unsent } from "../unsaved.js" */

/** @param {ViewProps} props */
export function Chat({ id, caller, params, menu }) {
  const [listOpen, setListOpen] = useState(false);
  useLayoutEffect(() => setListOpen(false), [id]);
  const agents = useQuery(listSpecs, [], () => 0); // with a function as its interval, a failed load is retried
  const recent = useRecentAgents(caller, !id && !params.agent);
  const conversation = useConversation(id);
  const found = conversation.data;
  const newest = found?.runs.at(-1);
  // A link may name an agent that the user cannot start. A message for that one must not go to another.
  const agentName = params.agent || defaultAgent(agents.data, recent.data);
  const title = id ? found?.title || found?.runs[0]?.input.slice(0, 200) || "Chat" : "Chat";
  useTitle(title);
  const unsent = unsentIn(caller, id, agentName);
  useLayoutEffect(() => {
    if (!id && agentName) unsent.prepend(unsentIn(caller, "").take()); // the user may have typed before the agents had loaded
  }, [agentName]);
  function target() {
    if (id) return { conversation: found?.id ?? id };
    if (!agentName) throw new Error(agents.data?.length === 0 ? "No agent is available to you." : "The agents have not been loaded yet. Try again.");
    return { spec: agentName };
  }
  useEvent("conversationstarted", (/** @type {CustomEvent<Run>} */ { detail: run }) => {
    // The user may have left. After a reload, the message may also arrive before the page knows its default agent.
    const route = currentRoute();
    const isNewChat = ["chat", ""].includes(route.view) && !route.id; // Chat is also the first page of a user without roles
    if (!isNewChat || (agentName && agentName !== run.spec)) return;
    unsentIn(caller, run.conversation).prepend(unsentIn(caller, "", run.spec).take());
    navigateNow(chatLink(run.conversation));
  });
  const isOthers = newest && !isOwn(newest, caller);
  const agent = agents.data?.find(({ name }) => name === (id ? newest?.spec : agentName));
  const newChat = link("/chat", { agent: newest?.spec ?? params.agent });
  const closeOnLink = (/** @type {Event} */ event) => /** @type {Element} */ (event.target).closest("a") && setListOpen(false);
  return h("div", { class: listOpen ? "chat list-open" : "chat" },
    h("div", { class: "chat-side", onClick: closeOnLink },
      h("div", { class: "brand" }, logo(), "Psych", h("span", { class: "spacer" }), h("a", { class: "button", href: newChat }, icon("plus"), "New chat")),
      h(ConversationList, { caller, current: found?.id ?? id, isOpen: listOpen }),
      menu),
    h("div", { class: "chat-main" },
      h("div", { class: "chat-head" },
        h("button", {
          type: "button", class: "quiet narrow-only", "aria-label": "Conversations and menu", "aria-expanded": listOpen, onClick: () => setListOpen(!listOpen),
        }, icon("menu")),
        h("h1", { class: "truncate", tabIndex: -1 }, text(title)),
        newest && h("span", { class: "badge truncate" }, text(newest.spec)),
        !id && agentName && agents.data && select("Agent", agentName, agents.data.map(({ name }) => [name]), (name) => setParams({ agent: name })),
        h("span", { class: "spacer" }),
        agent && !isOthers && connectionsButton(agent, caller, found?.runs ?? []),
        found && newest && !isOthers && conversationActions(found, title, unsent),
        id && h("a", { class: "button quiet narrow-only", href: newChat, "aria-label": "New chat", title: "New chat" }, icon("plus"))),
      h("h2", { class: "unseen" }, "Conversation"),
      h(Thread, {
        key: id || `new ${agentName}`, conversation, caller, target, unsent, through: params.run, focusKey: id + agentName,
        welcome: loaded({ data: recent.data && agents.data, error: agents.error || recent.error }, (all) => welcome(all, agentName)),
        readOnly: isOthers && notice("Only its owner can continue this conversation. ", h("a", { href: runLink(newest.run_id) }, "Open its last Run"), "."),
      })));
}

/**
 * Changes the route before the page handles another key. After location.assign, an Enter could still reach the composer of
 * the new chat, and start a second conversation.
 * @param {string} hash
 */
function navigateNow(hash) {
  const oldURL = location.href;
  history.pushState(null, "", hash);
  dispatchEvent(new HashChangeEvent("hashchange", { oldURL, newURL: location.href }));
}

/**
 * Returns the agents of the user's latest conversations, newest first. It loads them once for each new chat, so that a
 * conversation in another tab does not change the agent of a message that the user is writing.
 * @param {Caller} caller @param {boolean} isNeeded @returns {Query<string[]>}
 */
function useRecentAgents(caller, isNeeded) {
  const cache = useMemo(() => ({ names: isNeeded ? undefined : /** @type {string[]} */ ([]) }), [isNeeded]);
  /** @param {AbortSignal} signal */
  async function load(signal) {
    try {
      /** @type {{conversations: ConversationRow[]}} */
      const { conversations } = await get("/conversations" + query({ ...caller.scope }), signal);
      return conversations.filter((row) => !row.draft).map((row) => row.spec);
    } catch (error) {
      if (statusOf(error) !== 400) throw error;
      return []; // the store does not support conversations
    }
  }
  const { error } = useQuery(async (signal) => (cache.names ??= await load(signal)), [isNeeded], () => 0);
  return { data: cache.names, error };
}

/**
 * Returns the agent that the user has last talked to, or else the first. It is undefined until both lists are loaded.
 * @param {Spec[]} [agents] @param {string[]} [recent]
 */
function defaultAgent(agents, recent) {
  if (!agents || !recent) return undefined;
  return recent.find((name) => agents.some((agent) => agent.name === name)) ?? agents[0]?.name;
}

/** @param {Spec[]} agents @param {string} [name] */
function welcome(agents, name) {
  if (agents.length === 0) return noSpecs();
  const agent = agents.find((one) => one.name === name);
  const hint = agent ? "Write a message, or drop a file here." : "This agent is not available to you. Pick another one.";
  return h("div", { class: "empty welcome" }, icon("bot"), h("strong", null, text(name)), h("p", null, agent?.description ? text(agent.description) : hint));
}

/** @param {Conversation} conversation @param {string} shownTitle @param {Unsent} unsent */
function conversationActions(conversation, shownTitle, unsent) {
  const { id, title = "" } = conversation;
  const route = path`/conversations/${id}`;
  /** @param {() => void} close */
  const rename = (close) => h(Form, { label: "Save", submit: (body) => request("PUT", route + "/title", { body }).then(close).then(refresh) },
    field("Title", h("input", { name: "title", defaultValue: title, maxLength: 200, autocomplete: "off" })));
  return [
    h(DialogButton, { title: "Rename the conversation", class: "quiet", content: rename }, icon("pencil")),
    deleteButton(conversation, shownTitle, unsent),
  ];
}
