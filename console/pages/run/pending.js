// Counts the calls that wait for a decision. A list of Runs does not have that number, so each Run is read once per change.
import { getRun, statusOf } from "../api.js";
import { useQuery } from "../hooks.js";
import { useRef } from "../lib/preact.js";
import { canDecide } from "./wait.js";

const pollMS = 5000;

/**
 * Reports whether a Run's waits may change while its row does not, as when a call of a running Run is decided.
 * @param {RunRow} row
 */
const isVolatile = (row) => row.status !== "suspended";

/** @param {RunRow} row */
const versionOf = (row) => `${row.run_id} ${row.changed_at}`;

/**
 * Returns the reason of each wait of a Run that the caller can decide.
 * @param {string} id @param {Caller} caller @param {AbortSignal} signal
 */
async function readReasons(id, caller, signal) {
  try {
    const run = await getRun(id, signal);
    return run.waits.map((wait) => wait.reason).filter((reason) => canDecide(run, reason, caller));
  } catch (error) {
    if (statusOf(error) !== 404) throw error;
    return [];
  }
}

/**
 * Returns the number of calls in waiting Runs that the caller can decide, and their Runs. It stops counting at limit.
 * @param {RunRow[]} rows @param {Caller} caller @param {number} limit
 */
export function usePendingCalls(rows, caller, limit) {
  const reasonsByVersion = useRef(/** @type {Map<string, Wait["reason"][]>} */ (new Map()));
  const shown = useRef(0);
  const versions = rows.map(versionOf);
  const { data } = useQuery(async (signal) => {
    const known = new Map([...reasonsByVersion.current].filter(([version]) => versions.includes(version)));
    reasonsByVersion.current = known;
    let total = 0;
    // The Runs are read one at a time, so that a long queue does not use up the tenant's rate limit.
    for (const row of rows) {
      if (total >= limit) break;
      const cached = isVolatile(row) ? undefined : known.get(versionOf(row));
      const reasons = cached ?? await readReasons(row.run_id, caller, signal);
      known.set(versionOf(row), reasons);
      total += reasons.length;
    }
    return total;
  }, versions, () => (rows.some(isVolatile) ? pollMS : 0)); // with a function as its interval, a failed load is retried
  shown.current = data ?? shown.current;
  // A row has only the reason of its first wait, which may be a login that precedes an approval.
  const described = rows.map((row) => ({ ...row, reason: reasonsByVersion.current.get(versionOf(row))?.[0] ?? row.reason }));
  return { pendingCalls: shown.current, pendingRuns: described.filter((row) => canDecide(row, row.reason, caller)) };
}
