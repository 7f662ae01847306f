// @ts-check

/**
 * The fields that this page reads. Each event type has only some of them.
 * @typedef {object} RunEvent
 * @property {string} type
 * @property {string} run_id
 * @property {number} [seq]
 * @property {string} [text]
 * @property {string} [call_id]
 * @property {string} [name]
 * @property {string} [reason]
 * @property {unknown} [arguments]
 * @property {string} [outcome]
 * @property {{message: string} | null} [error]
 */

/**
 * The fields of a Run that may change an approver's decision.
 * @typedef {object} Briefing
 * @property {{input: string}[]} [later_messages]
 * @property {{tool: string, arguments?: string, outcome: string, times: number, same_as?: string[], uncompared?: number}[]} [earlier_writes]
 * @property {boolean} [later_messages_omitted]
 * @property {boolean} [later_messages_unavailable]
 * @property {boolean} [earlier_writes_unavailable]
 */

const form = /** @type {HTMLFormElement} */ (document.querySelector("form"));
const log = /** @type {HTMLElement} */ (document.querySelector("#log"));

/** @param {string} name */
const field = (name) => /** @type {HTMLInputElement} */ (form.elements.namedItem(name));

/** The conversation's latest Run. */
let lastRun = "";

/** An error response that a retry would not fix. */
class Rejected extends Error {}

/**
 * Sends a GET, or a POST if there is a body.
 * @param {string} path
 * @param {object} [body]
 */
async function api(path, body) {
  const response = await fetch(new URL(`/v1/${path}`, field("api").value), {
    headers: { Authorization: `Bearer ${field("token").value}`, "Content-Type": "application/json" },
    ...(body && { method: "POST", body: JSON.stringify(body) }),
  });
  if (response.ok) return response;
  const message = (await response.json().catch(() => ({}))).error?.message ?? `HTTP ${response.status}`;
  throw response.status >= 500 || response.status === 429 ? new Error(message) : new Rejected(message);
}

/**
 * Parses an event stream. EventSource cannot be used, because it sends no Authorization header.
 * @param {Response} response
 * @returns {AsyncGenerator<RunEvent>}
 */
async function* parseEvents(response) {
  if (!response.body) return;
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let partial = "";
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const lines = (partial + chunk.value).split("\n");
    partial = lines.pop() ?? "";
    for (const line of lines) {
      if (line.startsWith("data: ")) yield JSON.parse(line.slice(6));
    }
  }
}

/**
 * Yields a Run's events until it finishes, and reconnects when the stream breaks.
 * @param {string} run
 */
async function* follow(run) {
  for (let after = 0; ; await new Promise((resolve) => setTimeout(resolve, 1000))) {
    try {
      for await (const event of parseEvents(await api(`runs/${run}/events?after=${after}`))) {
        after = event.seq ?? after;
        yield event;
        if (event.type === "run_finished") return;
      }
    } catch (error) {
      if (error instanceof Rejected) throw error;
    }
  }
}

/**
 * Adds a message. Model and tool output is untrusted, so it is always inserted as text.
 * @param {"user" | "agent" | "note"} className
 */
function add(className, textContent = "") {
  return log.appendChild(Object.assign(document.createElement("p"), { className, textContent }));
}

/** @param {unknown} error */
const showError = (error) => add("note", String(error));

/**
 * Describes the earlier calls of a held call's tool, and what the user has written since.
 * @param {RunEvent} wait
 */
async function readBriefing(wait) {
  /** @type {Briefing} */
  const run = await api(`runs/${wait.run_id}`).then((response) => response.json()).catch(() => ({ later_messages_unavailable: true }));
  let text = "";
  for (const write of run.earlier_writes ?? []) {
    if (write.tool !== wait.name) continue;
    const warning = write.same_as?.includes(wait.call_id ?? "") || write.uncompared ? " This call may repeat that." : "";
    text += `Sent earlier: ${write.times} × ${write.arguments ?? write.tool} (${write.outcome}).${warning}\n`;
  }
  for (const { input } of run.later_messages ?? []) text += `Message since the call: ${JSON.stringify(input)}\n`;
  if (run.later_messages_omitted || run.later_messages_unavailable || run.earlier_writes_unavailable) {
    text += "There may be messages or earlier calls that are not shown.\n";
  }
  return text;
}

/**
 * Sends a decision. A message may have arrived while the prompt was open, so an approval first reads the briefing again.
 * @param {RunEvent} wait
 * @param {string} action
 * @param {HTMLElement} briefing
 */
async function decide(wait, action, briefing) {
  if (action === "approve") {
    const shown = briefing.textContent;
    briefing.textContent = await readBriefing(wait);
    if (briefing.textContent !== shown) throw new Error("Nothing was approved, because the conversation has changed. Decide again.");
  }
  await api(`runs/${wait.run_id}/${action}`, { call_id: wait.call_id, seen: wait.seq });
}

/** @param {RunEvent} wait */
async function showWait(wait) {
  const note = add("note", `${wait.name ?? "A server"} needs ${wait.reason}: ${JSON.stringify(wait.arguments ?? {})}`);
  if (wait.reason !== "approval") return;
  const briefing = Object.assign(document.createElement("strong"), { textContent: await readBriefing(wait) });
  note.prepend(briefing);
  for (const textContent of ["Approve", "Deny"]) {
    const button = note.appendChild(Object.assign(document.createElement("button"), { type: "button", textContent, value: wait.call_id }));
    button.addEventListener("click", (click) => {
      if (click.detail > 1) return; // the second half of a double click must not approve what the first has just shown
      decide(wait, textContent.toLowerCase(), briefing).catch(showError);
    });
  }
}

/** @param {string} run */
async function showRun(run) {
  /** @type {HTMLElement | undefined} */
  let response;
  for await (const event of follow(run)) {
    switch (event.type) {
      case "text_delta":
        response ??= add("agent");
        response.append(event.text ?? "");
        break;
      case "text_reset":
        response?.remove();
        response = undefined;
        break;
      case "model_call_finished":
        response = undefined;
        break;
      case "tool_call_finished":
        add("note", `${event.name}: ${event.outcome}`);
        break;
      case "suspended":
        await showWait(event);
        break;
      case "resumed":
      case "run_finished":
        for (const button of log.querySelectorAll("button")) {
          if (!event.call_id || button.value === event.call_id) button.remove();
        }
        if (event.error) showError(event.error.message);
    }
    field("message").scrollIntoView({ block: "nearest" });
  }
}

async function send() {
  const input = field("message").value;
  const started = await (lastRun ? api(`runs/${lastRun}/follow-up`, { input }) : api("runs", { spec: field("spec").value, input }));
  lastRun = (await started.json()).run_id;
  add("user", input);
  field("message").value = "";
  field("stop").disabled = false;
  await showRun(lastRun);
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  field("send").disabled = true;
  await send().catch(showError);
  field("send").disabled = false;
  field("stop").disabled = true;
});
field("stop").addEventListener("click", () => api(`runs/${lastRun}/cancel`, {}).catch(showError));
