// Offers to send the messages again that the agent has not read, as after Stop.
import { h } from "../lib/preact.js";
import { Button } from "../ui/controls.js";
import { text } from "../ui/text.js";
import { hasFailed, messagesOf, uploadsOf } from "./exchange.js";

/** @import { Message } from "./delivery.js" */

const maxPreview = 200;

/**
 * Returns the messages that their Runs report as unread. A Run inherits the unread messages of the one before it, so the
 * search goes back only to the last Run whose model has read something.
 * @param {Run[]} branch
 */
function unreadOf(branch) {
  const first = Math.max(branch.findLastIndex((run) => !run.unread), 0);
  return branch.slice(first).flatMap((run) => messagesOf(run).filter((message) => message.unread).map((message) => ({ run, message })));
}

/** @param {Run[]} branch Its Runs have finished. @param {(message: Message) => Promise<unknown>} send */
export function unreadMessages(branch, send) {
  const unread = unreadOf(branch);
  if (unread.length === 0 || hasFailed(branch[branch.length - 1])) return null; // Try again continues with those messages
  async function sendAgain() {
    const uploads = await Promise.all(unread.map(({ run, message }) => uploadsOf(run, message.attachments ?? [])));
    await send({ input: unread.map(({ message }) => message.input).join("\n\n"), attachments: uploads.flat() });
  }
  return h("div", { class: "stack still-waiting unread" },
    h("p", { role: "status" }, h("strong", null, `The agent has not read ${unread.length > 1 ? "these messages" : "this message"}.`)),
    unread.map(({ message }) => h("p", { class: "truncate muted" }, text(message.input.slice(0, maxPreview)))),
    h(Button, { action: sendAgain }, "Send again"));
}
