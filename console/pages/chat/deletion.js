// Deletes a conversation. The runtime deletes only finished Runs, so the page offers to stop the others.
import { APIError, path, request, sleep } from "../api.js";
import { refresh } from "../hooks.js";
import { h } from "../lib/preact.js";
import { link } from "../router.js";
import { DialogButton, Form } from "../ui/controls.js";
import { icon } from "../ui/layout.js";
import { isFinished } from "../ui/status.js";
import { text } from "../ui/text.js";
import { withdrawAll } from "./outbox.js";
import { stopAll } from "./thread.js";

/** @import { Conversation } from "../run/branches.js" */

// After Stop, a write may take 5 seconds to finish.
const pollMS = 500;
const maxPolls = 60;

const maxQuoted = 60;

/**
 * Returns false if the conversation has an unfinished Run.
 * @param {string} id
 */
async function tryToDelete(id) {
  try {
    await request("DELETE", path`/conversations/${id}`);
    return true;
  } catch (error) {
    if (error instanceof APIError && error.code === "run_unfinished") return false;
    throw error;
  }
}

/** @param {Conversation} conversation */
async function stopAndDelete(conversation) {
  await stopAll(conversation);
  for (let polls = 0; polls < maxPolls; polls++) {
    if (await tryToDelete(conversation.id)) return true;
    await sleep(pollMS, new AbortController().signal);
  }
  return false;
}

/** @param {Conversation} conversation @param {string} title @param {import("../unsaved.js").Unsent} unsent */
export function deleteButton(conversation, title, unsent) {
  const isWorking = !conversation.runs.every(isFinished);
  async function remove() {
    const from = location.hash;
    withdrawAll(unsent);
    const isDeleted = isWorking ? await stopAndDelete(conversation) : await tryToDelete(conversation.id);
    if (!isDeleted) {
      refresh(); // the dialog then offers to stop the agent
      throw new Error("Nothing was deleted, because the agent has not finished.");
    }
    unsent.take();
    if (location.hash === from) location.assign(link("/chat"));
    refresh();
  }
  const characters = Array.from(title);
  const name = characters.length > maxQuoted ? characters.slice(0, maxQuoted).join("") + "…" : title;
  const stopping = isWorking ? "The agent has not finished, so it is stopped first. " : "";
  const consequence = `${stopping}The messages and files of “${name}” are deleted. What the agent has done is not undone.`;
  /** @param {() => void} close */
  const content = (close) => h(Form, {
    label: isWorking ? "Stop and delete" : "Delete",
    danger: true,
    extra: h("button", { type: "button", autofocus: true, onClick: close }, "Cancel"),
    submit: () => remove().then(close),
  }, h("p", null, text(consequence)));
  return h(DialogButton, { title: "Delete the conversation", class: "quiet", content }, icon("trash"));
}
