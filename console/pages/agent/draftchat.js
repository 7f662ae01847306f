// The chat beside a draft. Each message sends the definition as it is then.
import { messageOf } from "../api.js";
import { Thread, useConversation } from "../chat/thread.js";
import { h, useState } from "../lib/preact.js";
import { Panel, empty } from "../ui/layout.js";
import { code } from "../ui/text.js";

/**
 * @param {{
 *   route: string, definition: string, caller: Caller, conversation?: string, setConversation: (id?: string) => void,
 *   children?: Children,
 * }} props The children are shown above the conversation.
 */
export function DraftChat({ route, definition, caller, conversation, setConversation, children }) {
  const loaded = useConversation(conversation);
  // An operator confirms each URL at which a tenant's draft may use the operator's own grant or identity.
  const [consent, setConsent] = useState({ urls: /** @type {string[]} */ ([]), given: false });
  const target = () => ({ conversation, draft: { route, definition, grants: consent.given ? consent.urls : undefined } });
  /** @param {Run} run */
  const onDelivered = (run) => setConversation(run.conversation);
  /** @param {unknown} failure */
  function onRejected(failure) {
    const listed = /^this draft would act with your own OAuth grants.*?"grants": (\[.*\])$/.exec(messageOf(failure));
    if (listed) setConsent({ urls: JSON.parse(listed[1]), given: false });
  }
  const aside = conversation && h("button", { type: "button", class: "small", onClick: () => setConversation() }, "New chat");
  const welcome = empty("Send a message to try the draft.", "It runs as you, with real tools, rules and budgets. Its memory lasts only for this chat.");
  return h(Panel, { title: "Try it", aside }, children, h(Thread, { conversation: loaded, caller, target, onDelivered, onRejected, welcome, isDraft: true },
    consent.urls.length > 0 && h("label", { class: "check" },
      h("input", { type: "checkbox", checked: consent.given, onChange: () => setConsent({ ...consent, given: !consent.given }) }),
      h("span", null, "Let this draft use my OAuth grants or identity for ", consent.urls.map((url) => [code(url), " "])))));
}
