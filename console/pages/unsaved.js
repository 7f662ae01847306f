// Protects the user's edits. A dialog asks before it discards any. A draft is stored in the tab, so it survives
// navigation, a reload and an expired token, and only signing out or closing the tab asks.
import { scopeName } from "./format.js";

/** @type {Set<object>} The open editors that have edits. */
export const editors = new Set();

export const mayDiscardEdits = () => editors.size === 0 || confirm("Discard your edits?");

const prefix = "psych.draft ";

/**
 * @typedef {object} Draft
 * @property {string} owner The tenant that it would be published for. @property {string} id The edited Spec, or "" for a new one.
 * @property {string} [text] Absent until the user edits. @property {string} [base] The Version that the edits started from.
 * @property {string} [conversation]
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
 * Returns the place in the tab where Chat keeps the text that a user has not sent yet.
 * @param {Caller} caller
 */
export function unsentText(caller) {
  const key = prefix + JSON.stringify([scopeName(caller.scope), "unsent"]);
  return {
    /** @returns {string} */
    load: () => JSON.parse(sessionStorage.getItem(key) ?? "{}").unsent ?? "",
    /** @param {string} unsent */
    store(unsent) {
      sessionStorage.removeItem(key);
      try {
        if (unsent) sessionStorage.setItem(key, JSON.stringify({ unsent }));
      } catch {
        // The storage is full, so the text is only in its box.
      }
    },
  };
}

/** Deletes the tab's drafts and unsent text. Returns false if the user wants to keep them. */
export function discardDrafts() {
  if (hasDrafts() && !confirm("Discard your unpublished drafts?")) return false;
  for (const key of keys()) sessionStorage.removeItem(key);
  return true;
}

let returning = false;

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
  if (editors.size > 0 || (hasDrafts() && !returning)) event.preventDefault();
});
