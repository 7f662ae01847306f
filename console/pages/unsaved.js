// Protects the user's edits. A dialog asks before it discards any. A draft is stored in the tab, so it survives
// navigation, a reload and an expired token, and only signing out or closing the tab asks.
import { scopeName } from "./format.js";
import { useLayoutEffect, useRef } from "./lib/preact.js";

/** @type {Set<object>} The open editors that have edits. */
export const editors = new Set();

export const mayDiscardEdits = () => editors.size === 0 || confirm("Discard your edits?");

/** From markEdited until markSaved, the page asks before the user leaves the component. */
export function useUnsavedEdits() {
  const editor = useRef(null);
  useLayoutEffect(() => () => void editors.delete(editor), []);
  return { markEdited: () => void editors.add(editor), markSaved: () => void editors.delete(editor) };
}

const prefix = "psych.draft ";

/**
 * @typedef {object} Draft
 * @property {string} owner The tenant that it would be published for. @property {string} id The edited Spec, or "" for a new one.
 * @property {string} [text] Absent until the user edits. @property {string} [base] The Version that the edits started from.
 * @property {string} [conversation] @property {string} [visited] The other tenant in which an operator tries it.
 */

/** @param {Caller} caller @param {Draft} draft */
const keyOf = (caller, { owner, id }) => prefix + JSON.stringify([scopeName(caller.scope), owner, id]);

const keys = () => Object.keys(sessionStorage).filter((key) => key.startsWith(prefix));

/** @param {string} key @returns {Draft | null} */
const read = (key) => JSON.parse(sessionStorage.getItem(key) ?? "null");

/** @param {Caller} caller @param {Draft} draft */
export const loadDraft = (caller, draft) => read(keyOf(caller, draft)) ?? draft;

/**
 * Returns false if the tab's storage is full.
 * @param {Caller} caller @param {Draft} draft
 */
export function storeDraft(caller, draft) {
  try {
    sessionStorage.setItem(keyOf(caller, draft), JSON.stringify(draft));
    return true;
  } catch {
    return false;
  }
}

/** @param {Caller} caller */
export const editedDrafts = (caller) => keys().flatMap((key) => {
  const draft = read(key);
  return draft?.text !== undefined && key === keyOf(caller, draft) ? [draft] : [];
});

const hasDrafts = () => keys().some((key) => read(key)?.text !== undefined);

/**
 * Stores a value in the tab, or removes the key if the value is falsy.
 * @param {string} key @param {unknown} value
 */
export function storeOrRemove(key, value) {
  sessionStorage.removeItem(key);
  try {
    if (value) sessionStorage.setItem(key, JSON.stringify(value));
  } catch {
    // The storage is full, so the value is only in the page.
  }
}

/** @param {Caller} caller */
export const outboxKey = (caller) => prefix + JSON.stringify([scopeName(caller.scope), "outbox"]);

/** @type {Set<Unsent>} The unsent messages with files, which are lost when the page is unloaded. */
const withFiles = new Set();

/** @type {Set<object>} The messages in the outbox that have files. */
export const uploads = new Set();

/** @typedef {{text: string, files: File[]}} Typed The content of a composer. */

/** A message that the user has not sent yet. Its text is stored in the tab, and its files only in the page. */
export class Unsent {
  text = "";
  /** @type {File[]} */ files = [];
  /** Whether a composer on the page shows it. */
  isShown = false;

  /** @param {string} [key] Without one, the text is not stored. */
  constructor(key) {
    this.key = key;
    if (key) this.text = JSON.parse(sessionStorage.getItem(key) ?? "{}").unsent ?? "";
  }

  /** @param {Partial<Typed>} changes */
  change(changes) {
    Object.assign(this, changes);
    dispatchEvent(new Event("unsent"));
    if (this.files.length > 0) withFiles.add(this);
    else withFiles.delete(this);
    if (this.key) storeOrRemove(this.key, this.text && { unsent: this.text });
  }

  /** Empties the message, and returns what it had. */
  take() {
    const taken = { text: this.text, files: this.files };
    this.change({ text: "", files: [] });
    return taken;
  }

  /** @param {Typed} earlier */
  prepend({ text, files }) {
    this.change({ text: [text, this.text].filter(Boolean).join("\n"), files: [...files, ...this.files] });
  }
}

/** @type {Map<string, Unsent>} */
const unsentMessages = new Map();

/**
 * Returns the user's unsent message in a conversation, or else in a new chat with an agent.
 * @param {Caller} caller @param {string} conversation @param {string} [agent]
 */
export function unsentIn(caller, conversation, agent = "") {
  return unsentAt(prefix + JSON.stringify([scopeName(caller.scope), "unsent", conversation, conversation ? "" : agent]));
}

/** @param {string} key */
export function unsentAt(key) {
  const unsent = unsentMessages.get(key) ?? new Unsent(key);
  unsentMessages.set(key, unsent);
  return unsent;
}

/** Deletes the tab's drafts and unsent messages. Returns false if the user wants to keep them. */
export function discardDrafts() {
  if (hasDrafts() && !confirm("Discard your unpublished drafts?")) return false;
  for (const key of keys()) sessionStorage.removeItem(key);
  unsentMessages.clear();
  withFiles.clear();
  return true;
}

/** Asks before a login at another site discards attached files. Unlike the browser's own question, this one appears on iOS too. */
export function mayDiscardFiles() {
  if (withFiles.size === 0 && uploads.size === 0) return true;
  if (!confirm("Logging in leaves this page, and removes the files that you have attached but not sent. Continue?")) return false;
  for (const unsent of withFiles) unsent.change({ files: [] });
  uploads.clear();
  return true;
}

let returning = false;

/** Reports whether the tab is leaving for a page that sends the user back. */
export const willReturn = () => returning;

/**
 * Opens a page that sends the user back to this tab, where the drafts still are.
 * @param {string} url
 */
export function leaveAndReturn(url) {
  returning = true;
  location.assign(url);
}

addEventListener("pageshow", () => (returning = false));
addEventListener("beforeunload", (event) => {
  if (editors.size > 0 || withFiles.size > 0 || uploads.size > 0 || (hasDrafts() && !returning)) event.preventDefault();
});
