// One Run in a chat: the user's message, the agent's response, and what the user can do with them.
import { getRun, path, request } from "../api.js";
import { refresh, useAction, useEvent, useQuery } from "../hooks.js";
import { Fragment, h, useLayoutEffect, useRef, useState } from "../lib/preact.js";
import { runLink } from "../router.js";
import { briefingPollMS } from "../run/briefing.js";
import { Rating } from "../run/feedback.js";
import { answers, firstMessage, responses } from "../run/messages.js";
import { nameOf } from "../run/parts.js";
import { useLiveRun, useRefreshOnChange } from "../run/stream.js";
import { callsIn, isWrite } from "../run/trace.js";
import { waitCards } from "../run/wait.js";
import { Button, Form, copyButton } from "../ui/controls.js";
import { ignoreRepeatedClick } from "../ui/guard.js";
import { errorBox, icon } from "../ui/layout.js";
import { isFinished } from "../ui/status.js";
import { useUnsavedEdits } from "../unsaved.js";
import { fileChips, submitOnEnter } from "./composer.js";
import { encode } from "./files.js";
import { problemsOf } from "./problems.js";
import { loadWrites, useRepeats, writeList } from "./writes.js";

/** @import { Files } from "../run/parts.js" */
/** @import { Span } from "../run/trace.js" */
/** @import { Message } from "./delivery.js" */
/** @import { Upload } from "./files.js" */

/**
 * @typedef {object} Props
 * @property {Run} run @property {Caller} caller @property {Files} files @property {boolean} [isDraft]
 * @property {boolean} detailed Whether to load the Run's steps, instead of showing only its answer.
 * @property {(message: Message) => Promise<unknown>} [replace] Sends a message in place of this one.
 * @property {() => Promise<unknown>} [retry] Continues the Run from its last good turn.
 * @property {() => Promise<unknown>} [proceed] Asks the agent for the rest of an answer that was too long.
 * @property {Run[]} attempts The Run that this message has started, and its retries.
 * @property {() => Run[]} replaced Returns the Runs of all versions of this message, and those that follow them.
 * @property {Run[]} otherVersions The earlier Runs on other branches.
 * @property {() => void} onEdit
 * @property {boolean} isIdle Whether all Runs of the conversation have finished.
 * @property {boolean} isRetry Whether the Run retries the one above it, which shows their message.
 * @property {boolean} isLast @property {Children} [versions] The links to the other versions of this message.
 */

/**
 * Returns the message that started a Run and those that steered it. A replacement takes the place of them all.
 * @param {Run} run
 */
export const messagesOf = (run) => [run, ...run.messages ?? []];

/**
 * Reads the user's files of a Run again, to send them with its replacement.
 * @param {Run} run @param {Part[]} parts @returns {Promise<Upload[]>}
 */
export const uploadsOf = (run, parts) => Promise.all(parts.map(async ({ digest, name, media_type }) => {
  const response = await request("GET", path`/runs/${run.run_id}/parts/${digest}`);
  return { ...await encode(await response.blob(), name), media_type };
}));

/**
 * Reports whether the chat offers to try a Run again.
 * @param {Run} run
 */
export const hasFailed = (run) => (run.status === "failed" && !run.reached_length_limit) || run.status === "abandoned";

/** @typedef {{input: string, parts: {run: Run, part: Part}[]}} Said Each file is stored with a Run. */

/**
 * Combines the message that started a Run with those that steered it or one of its retries.
 * @param {Run[]} attempts @returns {Said}
 */
function combine(attempts) {
  const said = attempts.flatMap((run, i) => (i === 0 ? messagesOf(run) : run.messages ?? []).map((message) => ({ run, message })));
  return {
    input: said.map(({ message }) => message.input).join("\n\n"),
    parts: said.flatMap(({ run, message }) => (message.attachments ?? []).map((part) => ({ run, part }))),
  };
}

/** @param {Said["parts"]} parts */
const readAgain = async (parts) => (await Promise.all(parts.map(({ run, part }) => uploadsOf(run, [part])))).flat();

/** @param {Props} props */
export function Exchange(props) {
  const { run, caller, files, isDraft, detailed, replace, retry, proceed, isIdle, isRetry, isLast, versions, attempts, replaced, otherVersions, onEdit } = props;
  // The step that precedes a new version, with the writes that it lists.
  const [step, setStep] = useState(/** @type {{name: "edit" | "regenerate", writes: Span[]} | null} */ (null));
  const opening = useAction();
  const [wasDetailed, setDetailed] = useState(detailed);
  useLayoutEffect(() => void (detailed && setDetailed(true)), [detailed]);
  const editButton = useRef(/** @type {HTMLButtonElement | null} */ (null));
  const [cancelledEdits, setCancelledEdits] = useState(0);
  const exchange = useRef(/** @type {HTMLDivElement | null} */ (null));
  useLayoutEffect(() => {
    // The button is absent if the agent has started to work since the editor opened.
    if (cancelledEdits > 0) (editButton.current ?? exchange.current?.closest(".thread")?.querySelector("textarea"))?.focus();
  }, [cancelledEdits]);
  function cancelEdit() {
    setStep(null);
    setCancelledEdits(cancelledEdits + 1);
  }
  const resend = replace && (async (/** @type {Said} */ { input, parts }) => replace({ input, attachments: await readAgain(parts), replaces: run.run_id }));
  const original = combine(attempts);
  // An open editor stays when the agent starts to work, because it holds the user's text.
  if (step?.name === "edit" && resend) {
    return h(MessageEditor, { original, replaced, listed: step.writes, resend, close: () => setStep(null), cancel: cancelEdit });
  }
  const edit = () => opening.run(async () => {
    setStep({ name: "edit", writes: await loadWrites(replaced()) });
    onEdit();
    refresh(); // another tab may have continued the conversation
  });
  async function regenerate() {
    const writes = await loadWrites(replaced());
    if (writes.length > 0) setStep({ name: "regenerate", writes });
    else await resend?.(original);
  }
  /** @param {Entries["run_started"]} [started] */
  const prompt = (started) => !isRetry && h("div", { class: "prompt" }, firstMessage(run, started),
    resend && isIdle && h("button", { ref: editButton, type: "button", class: "quiet small", "aria-label": "Edit", title: "Edit", onClick: edit }, icon("pencil")));
  // Regenerating starts from the user's message, so the model may repeat calls that have already succeeded. A retry keeps their results.
  const mayRegenerate = resend && isIdle && isLast && !hasFailed(run);
  const answer = run.text || run.incomplete_text;
  return h("div", { ref: exchange, class: "stack exchange" },
    wasDetailed ? h(LiveMessages, { listed: run, caller, files, prompt, otherVersions }) : [prompt(), answers(run, { files })],
    problemsOf(run, isDraft),
    errorBox(opening.error),
    mayRegenerate && step && h(ConfirmRegeneration, { writes: step.writes, submit: () => resend(original), cancel: cancelEdit }),
    h("div", { class: "row exchange-actions" }, versions,
      isFinished(run) && answer && copyButton(answer, "answer"),
      isFinished(run) && h(Rating, { run, caller }),
      mayRegenerate && !step && h(Button, { class: "quiet small", action: regenerate }, icon("refresh-cw"), "Regenerate"),
      proceed && isLast && run.reached_length_limit && h(Button, { class: "small", action: proceed }, icon("chevron-right"), "Continue"),
      retry && isLast && hasFailed(run) && h(Button, { class: "small", action: retry }, icon("refresh-cw"), "Try again"),
      !wasDetailed && isFinished(run) && h("button", { type: "button", class: "quiet small", onClick: () => setDetailed(true) }, "Show the steps"),
      h("a", { class: "button quiet small", href: runLink(run.run_id) }, icon("list"), "Trace")));
}

/** @param {{writes: Span[], submit: () => Promise<unknown>, cancel: () => void}} props */
function ConfirmRegeneration({ writes, submit, cancel }) {
  const cancelButton = useRef(/** @type {HTMLButtonElement | null} */ (null));
  useLayoutEffect(() => cancelButton.current?.focus(), []);
  // The second half of a double click on Regenerate must not confirm.
  return h("div", { onClickCapture: ignoreRepeatedClick },
    h(Form, { label: "Answer again", submit, extra: h("button", { ref: cancelButton, type: "button", onClick: cancel }, "Cancel") }, writeList(writes)));
}

/**
 * @param {{
 *   original: Said, replaced: () => Run[], listed: Span[], resend: (said: Said) => Promise<unknown>, close: () => void, cancel: () => void,
 * }} props listed holds the writes of the replaced Runs when the editor opens.
 */
function MessageEditor({ original, replaced, listed, resend, close, cancel }) {
  const [writes, setWrites] = useState(listed);
  const { markEdited } = useUnsavedEdits();
  const ref = useRef(/** @type {HTMLTextAreaElement | null} */ (null));
  const [parts, setParts] = useState(original.parts);
  useLayoutEffect(() => ref.current?.focus(), []);
  /** @param {number} position */
  function remove(position) {
    markEdited();
    setParts(parts.toSpliced(position, 1));
    ref.current?.focus();
  }
  // An input method editor (IME) uses Escape to discard a word.
  useEvent("keydown", (/** @type {KeyboardEvent} */ event) => {
    const isInside = event.target instanceof Node && ref.current?.form?.contains(event.target);
    if (event.key === "Escape" && isInside && !event.isComposing && event.keyCode !== 229) cancel();
  });
  /** @param {Record<string, string>} values */
  async function submit({ input }) {
    const current = await loadWrites(replaced());
    setWrites(current);
    if (current.length > writes.length) throw new Error("Nothing was sent, because the agent has made further changes. Check them, and send the edit again.");
    await resend({ input, parts });
    close();
  }
  return h(Form, { label: "Send the edit", submit, extra: h("button", { type: "button", onClick: cancel }, "Cancel") },
    fileChips("Attachments of the edited message", parts.map(({ part }) => nameOf(part)), remove),
    h("textarea", {
      ref, name: "input", rows: 3, required: true, dir: "auto", "aria-label": "Edited message", defaultValue: original.input,
      onKeyDown: submitOnEnter, onInput: markEdited,
    }),
    writeList(writes) || h("p", { class: "muted" }, "The agent answers again from here. What it has already done is not undone."));
}

/**
 * Streams one Run, and offers its decisions.
 * @param {{listed: Run, caller: Caller, files: Files, prompt: (started?: Entries["run_started"]) => Children, otherVersions: Run[]}} props
 */
function LiveMessages({ listed, caller, files, prompt, otherVersions }) {
  const id = listed.run_id;
  const live = useLiveRun(id);
  const finished = isFinished(listed);
  // The listed Run's arguments have been through JSON.parse, which rounds numbers. An approver must see the exact ones.
  const { data: exact, error } = useQuery(async (signal) => (finished ? undefined : getRun(id, signal)), [id, finished],
    (run) => (run?.waits.length ? briefingPollMS : 0));
  useRefreshOnChange(live, finished);
  const isRepeat = useRepeats(otherVersions, callsIn(live.trace.spans).some((call) => isWrite(call) || call.child));
  const isLoading = finished && !live.draft && live.trace.records.length === 0;
  return h(Fragment, null,
    prompt(live.trace.started),
    isLoading ? answers(listed, { files }) : responses(exact ?? listed, live, { files, collapsed: true, isRepeat }),
    exact && waitCards(exact, exact.waits, caller, true),
    errorBox(error || live.error));
}
