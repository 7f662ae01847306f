// The messages that the user has sent, and that the runtime has not confirmed. Every message of a chat goes through here.
//
// The messages of one composer are sent one at a time, in order. Each has an idempotency key, and stays until the runtime has
// accepted or rejected it, or the user has withdrawn it. The outbox is stored in the tab, so a reload repeats the same request.
// One case changes the order: while the agent works, a message without files may be "stop", so it overtakes an upload.
// The runtime decides what a message does to a Run that works or waits.
import { messageOf, sleep, statusOf } from "../api.js";
import { browserZone } from "../format.js";
import { newIdempotencyKey, refresh } from "../hooks.js";
import { showResult } from "../result.js";
import { awaitStops } from "../run/stop.js";
import { outboxKey, storeOrRemove, unsentAt, unsentIn, uploads, willReturn } from "../unsaved.js";
import { expectNews } from "./announcer.js";
import { deliver, explain, isRetryable, preferWorkingRun } from "./delivery.js";
import { encode } from "./files.js";
import { inputOf, separate } from "./separate.js";
import { storeTitle } from "./title.js";

/** @import { Typed, Unsent } from "../unsaved.js" */
/** @import { Delivery, Message, Target } from "./delivery.js" */

/**
 * @typedef {object} Submission
 * @property {Unsent} place Its composer. @property {Message} message @property {Target} target
 * @property {Typed} [typed] What returns to the composer if the message is not sent.
 * @property {PromiseWithResolvers<void>} [outcome] It is set instead of typed if a button or an editor waits for the message.
 * @property {(run: Run) => void} [onDelivered] @property {(error: unknown) => void} [onRejected]
 */

/**
 * @typedef {object} Progress
 * @property {string[]} fileNames @property {number} queuedAt
 * @property {boolean} mayHaveArrived Whether an attempt has ended without a verdict. From then on, the request must not change.
 * @property {boolean} [isPosting] @property {boolean} [isPaused] A paused message waits for the user.
 * @property {boolean} [isUrgent] Whether it overtakes the uploads before it.
 * @property {string} [problem] Why the last attempt has failed.
 * @property {number} fraction The part that has left the browser, from 0 to 1. @property {number} movedAt When it last grew.
 * @property {AbortController} [sender] It is set while the message is being sent.
 */

/** @typedef {Submission & Delivery & Progress} Entry */

const maxMessages = 32;
const minBackoffMS = 500;
const maxBackoffMS = 8000;

// The request for a message without files is repeated after this time without progress or a response.
const silenceMS = 30_000;

// A message that arrives much later may no longer be wanted. After this time, only the user can send it.
const autoRetryMS = 5 * 60_000;

const doubt = "The runtime has not confirmed the message, so it may have arrived. If it does not appear, send it again.";
const earlierDoubt = "An earlier attempt was not confirmed, so the message may have arrived. Check that before you send it again.";

/** @type {Entry[]} */
let entries = [];

/** @type {Caller | undefined} The user whose messages these are. */
let owner;

/** @type {WeakMap<Unsent, Entry[]>} The messages that have returned to each composer although they may have arrived. */
const doubtful = new WeakMap();

/** @type {WeakSet<Unsent>} The composers whose agent was working when the page last showed them. */
const working = new WeakSet();

/** The outbox's key of a user whose upload has returned to its composer although it may have arrived, and who has not been told. */
let untold = "";

/** @param {Unsent} place */
export const messagesAt = (place) => entries.filter((entry) => entry.place === place);

const queues = () => [...Map.groupBy(entries, (entry) => entry.place).values()];

/** @param {Entry} entry */
const hasFiles = (entry) => entry.fileNames.length > 0;

/** @param {Entry} entry */
const isExpired = (entry) => Date.now() - entry.queuedAt > autoRetryMS;

/** @param {Entry} entry */
const contentOf = ({ message: { input, mode, replaces }, fileNames, target }) => JSON.stringify([input, mode, replaces, fileNames, target.draft]);

const announce = () => dispatchEvent(new Event("outbox"));

/** @param {Entry} entry */
function storedForm(entry) {
  const { place, key, message, target, timeZone, fileNames, queuedAt } = entry;
  return {
    place: place.key ?? "",
    key,
    message: { ...message, attachments: undefined },
    target,
    timeZone,
    fileNames,
    queuedAt,
    isUrgent: entry.isUrgent,
    mayHaveArrived: entry.mayHaveArrived || Boolean(entry.isPosting),
  };
}

function store() {
  const stored = entries.filter((entry) => entry.place.key).map(storedForm);
  if (owner) storeOrRemove(outboxKey(owner), stored.length > 0 && stored);
}

/**
 * Returns the messages of one composer that may be in flight.
 * @param {Entry[]} queue
 */
function dueIn(queue) {
  const [first] = queue;
  const urgent = queue.find((entry) => entry.isUrgent);
  return hasFiles(first) && urgent ? [first, urgent] : [first];
}

/**
 * Returns a message, and the later ones that must not overtake it.
 * @param {Entry} entry
 */
function withFollowers(entry) {
  const queue = messagesAt(entry.place);
  return queue.slice(queue.indexOf(entry)).filter((later) => entry.isUrgent || !later.isUrgent);
}

/** @param {Unsent} place @param {boolean} isWorking Whether the agent of its conversation has an unfinished Run. */
export function noteWorking(place, isWorking) {
  if (isWorking) working.add(place);
  else working.delete(place);
  if (isWorking && messagesAt(place).length > 0) update();
}

/** Stores and shows a change, and starts to send the messages that are due. */
function update() {
  // The user wants a queued message to be read later, so it keeps its position.
  for (const entry of entries) entry.isUrgent ||= working.has(entry.place) && !hasFiles(entry) && entry.message.mode !== "queue";
  store();
  uploads.clear();
  for (const entry of entries.filter(hasFiles)) uploads.add(entry);
  announce();
  for (const entry of queues().flatMap(dueIn)) {
    if (!entry.sender && !entry.isPaused) void send(entry);
  }
}

/** @param {Submission} submission @returns {Entry} */
function newEntry(submission) {
  const files = submission.typed?.files ?? submission.message.attachments ?? [];
  return {
    ...submission,
    key: newIdempotencyKey(),
    timeZone: browserZone(),
    fileNames: files.map(({ name }) => name || "A file"),
    queuedAt: Date.now(),
    mayHaveArrived: false,
    fraction: 0,
    movedAt: Date.now(),
  };
}

/**
 * Returns the messages of a submission. There are several if the composer has a returned message beside other text or files.
 * @param {Submission} submission @param {Entry[]} returned @returns {Submission[]}
 */
function messagesOf(submission, returned) {
  if (!submission.typed) return [submission];
  const draft = JSON.stringify(submission.target.draft);
  const repeatable = returned.filter((entry) => entry.typed && entry.mayHaveArrived && JSON.stringify(entry.target.draft) === draft);
  const pieces = separate(submission.typed, repeatable);
  return pieces.map(({ typed, repeats }) => {
    // The mode that the user has just chosen is for the new text, if there is any.
    const { mode } = repeats && pieces.length > 1 ? repeats.message : submission.message;
    return { ...submission, typed, message: { input: inputOf(typed), mode } };
  });
}

/** @param {Submission} submission */
export function enqueue(submission) {
  const { place } = submission;
  if (messagesAt(place).length >= maxMessages) throw new Error(`${maxMessages} messages are still being sent. Wait for them, or cancel some.`);
  let returned = (doubtful.get(place) ?? []).filter((entry) => !isExpired(entry));
  for (const entry of messagesOf(submission, returned).map(newEntry)) {
    // The user has followed the advice to send a withdrawn message again. If it did arrive, its key prevents a second copy.
    const earlier = returned.find((other) => contentOf(other) === contentOf(entry));
    if (earlier) Object.assign(entry, { key: earlier.key, target: earlier.target, timeZone: earlier.timeZone, mayHaveArrived: earlier.mayHaveArrived });
    returned = returned.filter((other) => other !== earlier);
    entries.push(entry);
  }
  // The message of a button or an editor leaves the returned messages in the composer.
  doubtful.set(place, submission.typed ? [] : returned.filter((entry) => entry.typed));
  update();
}

/**
 * Sends a message until it leaves the outbox or is paused.
 * @param {Entry} entry
 */
async function send(entry) {
  entry.sender = new AbortController();
  const { signal } = entry.sender;
  try {
    const files = entry.typed?.files ?? [];
    if (files.length > 0) entry.message.attachments ??= await Promise.all(files.map((file) => encode(file, file.name)));
  } catch (error) {
    if (!signal.aborted) reject(entry, error, messageOf(error));
    return;
  }
  for (let backoffMS = minBackoffMS; !signal.aborted && !entry.isPaused; backoffMS = Math.min(2 * backoffMS, maxBackoffMS)) {
    const { run, error } = await attempt(entry, signal).then((value) => ({ run: value, error: null }), (cause) => ({ run: null, error: cause }));
    if (signal.aborted) return;
    if (run) {
      accept(entry, run);
      return;
    }
    entry.problem = explain(error, hasFiles(entry));
    if (!isRetryable(error, entry.mayHaveArrived)) {
      reject(entry, error, entry.problem);
      return;
    }
    entry.mayHaveArrived ||= Boolean(entry.isPosting) && statusOf(error) !== 429;
    entry.isPosting = false;
    entry.isPaused = hasFiles(entry) || isExpired(entry); // uploading files again may cost the user time and money
    announce();
    if (!entry.isPaused) await sleep(backoffMS, signal);
  }
  if (signal.aborted) return;
  entry.sender = undefined;
  update();
}

/** @param {Entry} entry @param {AbortSignal} withdrawn */
async function attempt(entry, withdrawn) {
  await awaitStops(entry.target.conversation);
  if (isExpired(entry)) throw new Error("The message has waited too long."); // as after the computer has slept
  const silence = new AbortController();
  const signal = AbortSignal.any([withdrawn, silence.signal]);
  let timer = 0;
  /** @param {number} fraction */
  function onProgress(fraction) {
    entry.fraction = fraction;
    entry.movedAt = Date.now();
    clearTimeout(timer);
    if (!hasFiles(entry)) timer = window.setTimeout(() => silence.abort(), silenceMS);
    announce();
  }
  onProgress(0);
  try {
    if (!entry.mayHaveArrived) entry.target = await preferWorkingRun(entry.target, signal);
    signal.throwIfAborted();
    entry.isPosting = true;
    store();
    announce();
    return await deliver(entry, { signal, onProgress });
  } finally {
    clearTimeout(timer);
  }
}

/** @param {Entry} entry @param {Run} run */
function accept(entry, run) {
  entries = entries.filter((other) => other !== entry);
  const { conversation, draft, after } = entry.target;
  const startsChat = !conversation && !draft;
  // The later messages were typed before this one had created its conversation or its version, and belong there too.
  for (const later of messagesAt(entry.place)) {
    if (later.target.conversation !== conversation || later.mayHaveArrived || later.isPosting) continue;
    later.target = { draft: later.target.draft, conversation: run.conversation, after: later.target.after === after ? undefined : later.target.after };
    if (hasFiles(entry)) later.queuedAt = Date.now(); // the user expects an upload to take long
    if (startsChat && owner) later.place = unsentIn(owner, run.conversation);
  }
  update();
  expectNews(run.run_id);
  if (entry.message.title) void storeTitle(run.conversation, entry.message.title);
  if (startsChat) dispatchEvent(new CustomEvent("conversationstarted", { detail: run }));
  entry.onDelivered?.(run);
  entry.outcome?.resolve();
  refresh();
}

/**
 * The later messages may depend on a rejected one, and must not overtake it. So they return to the composer with it.
 *
 * A rejection says nothing about an earlier attempt whose response was lost: a proxy or a changed policy may reject the
 * repeat before the runtime looks at its key.
 * @param {Entry} entry @param {unknown} error @param {string} reason
 */
function reject(entry, error, reason) {
  entry.isPosting = false;
  entry.onRejected?.(error);
  takeBack(withFollowers(entry), entry.mayHaveArrived ? `${earlierDoubt} The last attempt failed: ${reason}` : reason);
  if (entry.mayHaveArrived || statusOf(error) === 404) refresh(); // the conversation may have been deleted
}

/**
 * Removes messages from the outbox, and returns them to where the user wrote them.
 * @param {Entry[]} some @param {string} reason It is empty if the user needs no explanation.
 */
function takeBack(some, reason) {
  entries = entries.filter((entry) => !some.includes(entry));
  for (const entry of some.toReversed()) {
    entry.sender?.abort();
    const mayHaveArrived = mayHaveLeft(entry);
    if (mayHaveArrived || entry.isPosting) {
      doubtful.set(entry.place, [{ ...entry, mayHaveArrived, queuedAt: Date.now() }, ...doubtful.get(entry.place) ?? []]);
    }
    if (entry.typed) entry.place.prepend(entry.typed);
    entry.outcome?.reject(new Error(reason));
  }
  update();
  const place = some.find((entry) => entry.typed)?.place;
  if (!place || !reason) return;
  if (place.isShown) showResult({ kind: "failure", message: reason, place });
  else if (some.some((entry) => entry.mayHaveArrived)) showResult({ kind: "failure", message: `Your message is back in its conversation. ${reason}` });
  else showResult({ kind: "failure", message: `Your message was not sent, and is back in its conversation. ${reason}` });
}

/**
 * The runtime ignores an incomplete request. But a short one may be complete before the browser reports any progress, and the
 * progress says nothing about an earlier attempt.
 * @param {Entry} entry
 */
function mayHaveLeft(entry) {
  return entry.mayHaveArrived || (Boolean(entry.isPosting) && (!hasFiles(entry) || entry.fraction === 1));
}

/** @param {Entry[]} some They belong to a composer on the page. */
export function withdraw(some) {
  takeBack(some, some.some(mayHaveLeft) ? doubt : "");
  refresh();
}

/** @param {Unsent} place */
export function withdrawAll(place) {
  if (messagesAt(place).length > 0) withdraw(messagesAt(place));
}

/**
 * Sends a paused message again. The user thereby confirms those behind it too.
 * @param {Entry} entry
 */
export function resume(entry) {
  for (const waiting of messagesAt(entry.place)) Object.assign(waiting, { queuedAt: Date.now(), isPaused: false, problem: undefined });
  update();
}

/**
 * Files are not stored, so a message with files cannot continue after a reload or a login. This returns each to its composer,
 * together with the messages that wait for it.
 */
export function takeBackUploads() {
  const taken = queues().flatMap((queue) => queue.filter(hasFiles).slice(0, 1).flatMap(withFollowers));
  takeBack(taken, "");
  if (owner && taken.some((entry) => entry.mayHaveArrived)) untold = outboxKey(owner);
  return taken;
}

/**
 * Continues with the messages that a user had in this tab before a reload or a login.
 * @param {Caller} caller
 */
export function openOutbox(caller) {
  closeOutbox();
  owner = caller;
  /** @type {ReturnType<typeof storedForm>[]} */
  const stored = JSON.parse(sessionStorage.getItem(outboxKey(caller)) ?? "[]");
  entries = stored.map((one) => ({
    ...one,
    place: unsentAt(one.place),
    typed: { text: one.message.input, files: [] },
    fraction: 0,
    movedAt: Date.now(),
  }));
  const incomplete = takeBackUploads();
  const mayHaveArrived = untold === outboxKey(caller);
  untold = "";
  if (incomplete.length > 0) {
    const advice = mayHaveArrived ? "It may have arrived. If it does not appear, attach" : "Attach";
    showResult({ kind: "warning", message: `A message was interrupted, and is back in its conversation without its files. ${advice} them and send it again.` });
  } else if (mayHaveArrived) {
    showResult({ kind: "warning", message: `A message is back in its conversation. ${earlierDoubt}` });
  }
}

/** Stops sending, because the next token may be another user's. The stored messages remain for their owner. */
export function closeOutbox() {
  for (const entry of entries) entry.sender?.abort();
  entries = [];
  owner = undefined;
  uploads.clear();
}

export const mayDiscardOutbox = () => entries.length === 0 || confirm("A message is still being sent. Sign out without it?");

// A browser does not say whether the user reloads the page, which keeps the messages, or closes it.
addEventListener("beforeunload", (event) => entries.length > 0 && !willReturn() && event.preventDefault());
