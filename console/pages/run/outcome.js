// The status of a call as a user reads it.

/** @import { Span, Trace } from "./trace.js" */

/**
 * Reports whether a write was not sent because the user had sent a message. That is no failure: the model reads the message,
 * and decides again.
 * @param {Span} call
 */
export const isPutOff = ({ outcome, rule }) => outcome === "refused" && rule === "@message";

const waitStatuses = { authorization: "waits for a login", approval: "waits for approval", input: "waits for an answer" };

/** @param {Span} call @param {Trace} trace */
export function callStatus(call, trace) {
  if (isPutOff(call)) return "put off for the new message";
  if (call.isUnsent) return "not sent";
  if (call.outcome) return call.outcome;
  if (trace.isCancelled) return "stopping…";
  const reason = trace.waitOf(call);
  return reason ? waitStatuses[reason] : "running";
}
