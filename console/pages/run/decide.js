// Sends a decision, and finds out whether it has applied. A card, the list of calls and a chat's buttons all decide through this.
import { getRun, messageOf, path, post, sleep, statusOf } from "../api.js";
import { scopeName } from "../format.js";
import { warn } from "../ui/controls.js";
import { callerOn, keyOfRequest } from "./held.js";
import { readRecords } from "./records.js";

const retryMS = 2000;

/** @typedef {"approve" | "deny" | "answer"} Operation */
/** @typedef {{seen?: number, why?: string, answer?: object, decline?: boolean, series?: {calls: number}}} DecisionFields */
/** @typedef {{operation: Operation, fields?: DecisionFields, edited?: string}} Decision edited is the JSON of new arguments. */

/** The error for a decision on a wait that had already ended. Its message is a sentence about what ended it. */
export class TooLate extends Error {}

/**
 * Returns the record that has ended a wait of a Run, if there is one yet.
 * @param {Run} run @param {Wait} wait
 */
export async function findEnd(run, wait) {
  const records = await readRecords(run.run_id, run.seq);
  return records.find((record) => {
    if (record.type === "resumed" || record.type === "tool_call_finished") return record.call_id === wait.call_id;
    return record.type === "cancel_requested" || record.type === "run_finished";
  });
}

/**
 * Reports whether a wait is still open. It is for a group's member, who cannot read how it has ended.
 * @param {Run} run @param {Wait} wait
 */
async function stillWaits(run, wait) {
  try {
    const current = await getRun(run.run_id);
    return current.waits.some((open) => keyOfRequest(current, open) === keyOfRequest(run, wait));
  } catch (error) {
    if (statusOf(error) === 404) return false;
    throw error;
  }
}

/**
 * Returns the result of a check after a request without a response. It waits until the runtime responds again. It does not
 * repeat the decision, because the approver may have changed their mind by then.
 * @template T
 * @param {Wait} wait @param {() => Promise<T>} check
 */
async function awaitCheck(wait, check) {
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (!isInconclusive(error)) throw error;
    }
    warn(`It is not known yet whether your decision on ${subjectOf(wait)} has applied. Checking…`);
    await sleep(retryMS, new AbortController().signal);
  }
}

/**
 * Reports whether a request may have taken effect although it has failed.
 * @param {unknown} error
 */
const isInconclusive = (error) => statusOf(error) === 0 || statusOf(error) >= 500;

/** @param {Wait} wait */
const subjectOf = (wait) => wait.name ?? wait.server;

/** @param {RunRecord | undefined} end @param {Caller} caller @param {Decision} decision */
function isSameDecision(end, { scope }, { operation, fields }) {
  if (end?.type !== "resumed") return false;
  const isOwn = end.by === (scope.principal || scope.tenant) && end.by_tenant === scope.tenant;
  return isOwn && end.approved === (operation !== "deny" && !fields?.decline);
}

/**
 * Says who has ended a wait, and how. It returns "" if no user has.
 * @param {RunRecord | undefined} end @param {Run} run @param {Wait} wait
 */
export function describeEnd(end, run, wait) {
  if ((end?.type !== "resumed" && end?.type !== "cancel_requested") || !end.by) return "";
  const isForeign = end.by_tenant && end.by_tenant !== run.scope.tenant;
  const by = isForeign ? scopeName({ tenant: String(end.by_tenant), principal: end.by }) : end.by;
  if (end.type === "cancel_requested") return `${by} has cancelled the Run.`;
  const [yes, no] = end.reason === "input" ? ["answered", "declined"] : ["approved", "denied"];
  const who = end.decided_by ? `${end.decided_by} (according to ${by})` : by;
  const details = (end.arguments ? " with edited arguments" : "") + (end.why ? ` ("${end.why}")` : "");
  return `${who} has already ${end.approved ? yes : no} ${subjectOf(wait)}${details}.`;
}

/**
 * Sends a decision on a wait, and fails unless it has applied. It returns a notice if an approved call was put off, or if
 * a group's member cannot learn whose decision has applied, and otherwise "".
 * @param {Run} run A state of the Run in which the wait was open. @param {Wait} wait @param {Caller} caller @param {Decision} decision
 */
export async function sendDecision(run, wait, caller, decision) {
  dispatchEvent(new CustomEvent("deciding", { detail: keyOfRequest(run, wait) }));
  const json = JSON.stringify({ call_id: wait.call_id, seen: run.seq, ...decision.fields });
  // Edited arguments are sent as typed, because parsing them would round large numbers.
  const body = decision.edited ? `${json.slice(0, -1)},"arguments":${decision.edited}}` : json;
  try {
    const { put_off: putOff } = await post(path`/runs/${run.run_id}/${decision.operation}`, body);
    return putOff ? `Your approval is recorded, but ${putOff}.` : "";
  } catch (error) {
    if ([404, 409].includes(statusOf(error))) {
      const end = run.only_waits ? undefined : await findEnd(run, wait).catch(() => undefined);
      throw new TooLate(describeEnd(end, run, wait) || `${messageOf(error)}.`, { cause: error });
    }
    if (!isInconclusive(error)) throw error;
    if (run.only_waits) {
      if (await awaitCheck(wait, () => stillWaits(run, wait))) throw notRecorded(wait, error);
      return `${subjectOf(wait)} no longer waits. The response was lost, so it is not known whether your decision or a colleague's has applied.`;
    }
    const end = await awaitCheck(wait, () => findEnd(run, wait));
    if (isSameDecision(end, callerOn(run, caller), decision)) return "";
    if (end) throw new TooLate(describeEnd(end, run, wait) || "The request no longer waits.", { cause: error });
    throw notRecorded(wait, error);
  }
}

/** @param {Wait} wait @param {unknown} cause */
const notRecorded = (wait, cause) => new Error(`Your decision on ${subjectOf(wait)} has not been recorded. Decide again. ${messageOf(cause)}`, { cause });

/**
 * Reports a decision that came too late, and throws any other error. It uses a notification, because the card is about to vanish.
 * @param {unknown} error
 */
export function reportTooLate(error) {
  if (!(error instanceof TooLate)) throw error;
  warn(`Your decision did not apply: ${error.message}`);
}
