// The writes of the Runs that Edit or Regenerate replaces. They are not undone, and the new version may repeat them.
import { statusOf } from "../api.js";
import { comparisonKey, isJSON } from "../exact.js";
import { plural } from "../format.js";
import { useQuery } from "../hooks.js";
import { h, useMemo } from "../lib/preact.js";
import { Call } from "../run/calls.js";
import { readRecords } from "../run/records.js";
import { Trace, callsIn, isWrite } from "../run/trace.js";
import { notice } from "../ui/layout.js";

/** @import { Span } from "../run/trace.js" */

// A write is compared with those of this many Runs of other versions.
const maxComparedRuns = 20;

/** @param {Run} run */
const mayHaveWritten = (run) => Boolean(run.write_count || run.children?.length);

/**
 * Returns the writes of a Run, of its programs and of its sub-agents.
 * @param {string} id @param {AbortSignal} [signal] @returns {Promise<Span[]>}
 */
async function writesOf(id, signal) {
  const records = await readRecords(id, 0, signal).catch((error) => {
    if (statusOf(error) !== 404) throw error;
    return []; // a sub-agent that was stopped before its Run was created
  });
  const trace = new Trace();
  for (const record of records) trace.add(record);
  const writes = [];
  for (const call of callsIn(trace.spans)) {
    if (isWrite(call)) writes.push(call);
    if (call.child && !call.hasOnlyRead) writes.push(...await writesOf(call.child, signal));
  }
  return writes;
}

/** @param {Run[]} runs @param {AbortSignal} [signal] */
export async function loadWrites(runs, signal) {
  const writes = [];
  for (const run of runs.filter(mayHaveWritten)) writes.push(...await writesOf(run.run_id, signal));
  return writes;
}

/** @param {Span[]} writes */
export const writeList = (writes) => writes.length > 0 && h("div", { class: "stack", role: "group", "aria-label": "Changes already made" },
  notice(h("strong", null, `The agent has already sent ${plural(writes.length, "change")}.`), " A new answer undoes nothing, and may make the same changes again."),
  h("div", { class: "stack made" }, writes.map(({ name, title, outcome, arguments: input }) => h(Call, { name, title, status: outcome ?? "running", input }))));

/** @param {Span} call */
const keyOf = ({ name, arguments: json = "{}" }) => `${name} ${isJSON(json) ? comparisonKey(json) : json}`;

/**
 * Returns a function that reports whether one of some Runs has made the same write, without getting an error.
 * @param {Run[]} others @param {boolean} isNeeded @returns {(call: Span) => boolean}
 */
export function useRepeats(others, isNeeded) {
  const runs = isNeeded ? others.filter(mayHaveWritten).slice(-maxComparedRuns) : [];
  const key = runs.map((run) => `${run.run_id} ${run.seq}`).join();
  const cache = useMemo(() => ({ keys: /** @type {Set<string> | undefined} */ (undefined) }), [key]);
  const { data } = useQuery(async (signal) => {
    cache.keys ??= new Set((await loadWrites(runs, signal)).filter((write) => write.outcome !== "error").map(keyOf));
    return cache.keys;
  }, [key], () => 0); // with a function as its interval, a failed load is retried
  return (call) => Boolean(data?.size && data.has(keyOf(call)));
}
