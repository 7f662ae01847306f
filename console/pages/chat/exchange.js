// One Run in a chat: the user's message, the agent's response, and what the user can do with them.
import { getRun, path, post, request } from "../api.js";
import { refresh, useQuery } from "../hooks.js";
import { Fragment, h, useEffect, useLayoutEffect, useRef, useState } from "../lib/preact.js";
import { runLink } from "../router.js";
import { Rating } from "../run/feedback.js";
import { firstMessage, otherRun, responses } from "../run/messages.js";
import { useLiveRun } from "../run/stream.js";
import { waitCard } from "../run/wait.js";
import { Button, Form, copyButton } from "../ui/controls.js";
import { errorBox, icon, notice } from "../ui/layout.js";
import { isFinished } from "../ui/status.js";
import { text } from "../ui/text.js";
import { encode, submitOnEnter } from "./composer.js";

/** @import { Message, Upload } from "./composer.js" */

/**
 * @typedef {object} Props
 * @property {Run} run @property {Caller} caller
 * @property {boolean} detailed Whether to load the Run's steps, instead of showing only its answer.
 * @property {(message: Message) => Promise<unknown>} [replace] Sends a message in place of this one.
 * @property {boolean} isIdle Whether all Runs of the branch have finished.
 * @property {boolean} isLast @property {Children} [versions] The links to the other versions of this message.
 */

/**
 * Returns the message that started a Run and those that steered it. A replacement takes the place of them all.
 * @param {Run} run
 */
const messagesOf = (run) => [run, ...run.messages ?? []];

/**
 * Reads the user's files of a Run again, to send them with its replacement.
 * @param {Run} run @returns {Promise<Upload[]>}
 */
const uploadsOf = (run) => Promise.all(messagesOf(run).flatMap((one) => one.attachments ?? []).map(async ({ digest, name, media_type }) => {
  const response = await request("GET", path`/runs/${run.run_id}/parts/${digest}`);
  return { ...await encode(await response.blob(), name), media_type };
}));

/** @param {Props} props */
export function Exchange({ run, caller, detailed, replace, isIdle, isLast, versions }) {
  const [editing, setEditing] = useState(false);
  const [wasDetailed, setDetailed] = useState(detailed);
  useLayoutEffect(() => void (detailed && setDetailed(true)), [detailed]);
  const resend = replace && (async (/** @type {string} */ input) => replace({ input, attachments: await uploadsOf(run), replaces: run.run_id }));
  const original = messagesOf(run).map((one) => one.input).join("\n\n");
  // An open editor stays when the agent starts to work, because it holds the user's text.
  if (editing && resend) return h(MessageEditor, { original, resend, close: () => setEditing(false) });
  const canRetry = isLast && run.status === "failed";
  return h("div", { class: "stack exchange" },
    wasDetailed ? h(LiveMessages, { listed: run, caller }) : otherRun(run, false, false),
    h("div", { class: "row exchange-actions" }, versions,
      isFinished(run) && run.text && copyButton(run.text, "answer"),
      isFinished(run) && h(Rating, { run, caller }),
      resend && isIdle && h("button", { type: "button", class: "quiet small", onClick: () => setEditing(true) }, icon("pencil"), "Edit"),
      resend && isIdle && isLast && h(Button, { class: "quiet small", action: () => resend(original) }, icon("refresh-cw"), "Regenerate"),
      canRetry && h(Button, { class: "quiet small", action: () => post(path`/runs/${run.run_id}/retry`).finally(refresh) }, "Retry"),
      !wasDetailed && isFinished(run) && h("button", { type: "button", class: "quiet small", onClick: () => setDetailed(true) }, "Show the steps"),
      h("a", { class: "button quiet small", href: runLink(run.run_id) }, icon("list"), "Trace")));
}

/** @param {{original: string, resend: (input: string) => Promise<unknown>, close: () => void}} props */
function MessageEditor({ original, resend, close }) {
  const ref = useRef(/** @type {HTMLTextAreaElement | null} */ (null));
  useLayoutEffect(() => ref.current?.focus(), []);
  return h(Form, {
    label: "Send the edit", submit: ({ input }) => resend(input).then(close), extra: h("button", { type: "button", onClick: close }, "Cancel"),
  },
  h("textarea", { ref, name: "input", rows: 3, required: true, dir: "auto", "aria-label": "Edited message", defaultValue: original, onKeyDown: submitOnEnter }),
  h("p", { class: "muted" }, "The agent answers again from here. What it has already done is not undone."));
}

/**
 * Streams one Run, and offers its decisions.
 * @param {{listed: Run, caller: Caller}} props
 */
function LiveMessages({ listed, caller }) {
  const id = listed.run_id;
  const live = useLiveRun(id);
  const finished = isFinished(listed);
  // The listed Run's arguments have been through JSON.parse, which rounds numbers. An approver must see the exact ones.
  const { data: exact, error } = useQuery(async (signal) => (finished ? undefined : getRun(id, signal)), [id, finished],
    () => 0); // with a function as its interval, a failed load is retried
  useEffect(() => {
    if (live.statusChanges > 0 && !finished) refresh();
  }, [live.statusChanges]);
  if (finished && !live.trace.finished && !live.draft && live.trace.records.length === 0) return h(Fragment, null, otherRun(listed, false, false));
  const run = exact ?? listed;
  return h(Fragment, null,
    firstMessage(listed, live.trace.started),
    responses(run, live, null, true),
    exact?.waits.map((wait) => waitCard(exact, wait, caller, true)),
    run.warning_details?.map((warning) => notice(text(warning.text))),
    live.disconnected && notice("The connection is lost. Reconnecting…"),
    errorBox(error || live.error || (run.status === "aborted" ? "" : run.error?.message)));
}
