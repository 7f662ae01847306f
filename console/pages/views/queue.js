// Selects the Runs for a page of Approvals, by the age of their waits.
//
// The API lists waiting Runs by their start, and a row does not say when its oldest open wait started. That time lies between the
// row's started_at and changed_at. It equals changed_at unless the Run was suspended again, as after a decision on another of its
// calls. So a row counts as changed_at until its Run has been read, and only those are read that may belong on the page.
import { getRun, listWaiting, statusOf } from "../api.js";
import { briefingPollMS } from "../run/briefing.js";
import { keyOfRequest } from "../run/held.js";
import { isFinished } from "../ui/status.js";

const pageSize = 20;

/** The number of Runs that are sorted together. */
export const maxSorted = 200;

// If many Runs have started together, any of them may have the oldest wait. Reading them all would use up the tenant's rate
// limit, so each poll reads only this many beside those of the page.
const maxChecksPerPoll = 40;

/**
 * Reads a Run. It is absent if it has been deleted, or if the caller may not see it.
 * @param {string} id @param {AbortSignal} signal @returns {Promise<{run?: Run}>}
 */
export async function findRun(id, signal) {
  try {
    return { run: await getRun(id, signal) };
  } catch (error) {
    if (statusOf(error) !== 404) throw error;
    return {};
  }
}

/** @param {Run} run */
const stillWaits = (run) => run.waits.length > 0 && run.status !== "cancelling" && !isFinished(run);

/**
 * Returns a text that sorts by time, and then by the Run's ID. It is also the cursor of a page.
 * @param {string} time @param {Summary} run
 */
const positionAt = (time, run) => `${new Date(time).toISOString()}_${run.run_id}`;

/**
 * Returns the position of a Run's oldest open wait.
 * @param {Run} run
 */
const positionOf = (run) => run.waits.map((wait) => positionAt(wait.requested_at ?? run.changed_at, run)).toSorted()[0];

/** @param {{position: string}} a @param {{position: string}} b */
const byPosition = (a, b) => Number(a.position > b.position) - Number(a.position < b.position);

/** @param {Run} earlier @param {Run} later */
function sharesRequest(earlier, later) {
  const keys = new Set(earlier.waits.map((wait) => keyOfRequest(earlier, wait)));
  return later.waits.some((wait) => keys.has(keyOfRequest(later, wait)));
}

/**
 * @typedef {object} Reading
 * @property {Run} [run] It is absent if the Run no longer waits. @property {number} readAt
 * @property {string} [changed] The time that the Run's row had.
 */

export class QueuePage {
  /** @type {Map<string, Reading>} */
  #readings = new Map();
  /** @type {Run[]} */
  #shown = [];
  #filter;
  #cursor;

  /** @param {{tenant?: string, since?: string}} filter @param {string} [cursor] The position at which the page starts. */
  constructor(filter, cursor = "") {
    this.#filter = filter;
    this.#cursor = cursor;
  }

  /**
   * Returns the page's Runs, and the cursor of the next page. If more than maxSorted Runs wait, later is the start of the first one left out.
   * @param {AbortSignal} signal @returns {Promise<{runs: Run[], next?: string, later?: string}>}
   */
  async load(signal) {
    const listed = await listWaiting(this.#filter, maxSorted + 1, signal);
    const rows = new Map(listed.slice(0, maxSorted).map((row) => [row.run_id, row]));
    const shown = new Map(this.#shown.map((run) => [run.run_id, run]));
    this.#readings = new Map([...this.#readings].filter(([id]) => rows.has(id) || shown.has(id)));

    const checked = this.#unread([...rows.values()]).slice(0, maxChecksPerPoll).map((row) => row.run_id);
    await Promise.all(checked.map((id) => this.#read(id, rows.get(id), signal)));
    const oldest = this.#rank([...rows.values()]).slice(0, pageSize).map(({ id }) => id);
    // The list is no evidence that a shown Run has stopped waiting, because older Runs may have pushed it out.
    const wanted = [...new Set([...oldest, ...shown.keys()])];
    const stale = wanted.filter((id) => !checked.includes(id) && !this.#isFresh(rows.get(id)));
    await Promise.all(stale.map((id) => this.#read(id, rows.get(id), signal)));
    signal.throwIfAborted();

    const ranked = this.#rank([...rows.values()]);
    const onPage = new Set(ranked.slice(0, pageSize).map(({ id }) => id));
    /** @param {Run} run A card that the approver may be reading stays, even if older waits have filled the page. */
    function isShown(run) {
      const earlier = shown.get(run.run_id);
      return onPage.has(run.run_id) || (earlier !== undefined && sharesRequest(earlier, run));
    }
    const runs = wanted.flatMap((id) => this.#readings.get(id)?.run ?? []).filter(isShown);
    this.#shown = runs.map((run) => ({ run, position: positionOf(run) })).toSorted(byPosition).map(({ run }) => run);
    return { runs: this.#shown, next: ranked[pageSize]?.position, later: listed[maxSorted]?.started_at };
  }

  /** @param {string} id @param {RunRow | undefined} row @param {AbortSignal} signal */
  async #read(id, row, signal) {
    const { run } = await findRun(id, signal);
    this.#readings.set(id, { run: run && stillWaits(run) ? run : undefined, readAt: Date.now(), changed: row?.changed_at });
  }

  /**
   * Returns what has been read of a Run since its row last changed.
   * @param {RunRow} row
   */
  #readingOf(row) {
    const reading = this.#readings.get(row.run_id);
    return reading?.changed === row.changed_at ? reading : undefined;
  }

  /**
   * A decision on a call of a running Run does not change its row, so only the reading of a suspended one can be reused.
   * @param {RunRow | undefined} row
   */
  #isFresh(row) {
    const reading = row?.status === "suspended" ? this.#readingOf(row) : undefined;
    return reading !== undefined && Date.now() - reading.readAt < briefingPollMS;
  }

  /**
   * Returns the Runs of this page and the later ones, the longest wait first.
   * @param {RunRow[]} rows
   */
  #rank(rows) {
    const positions = rows.flatMap((row) => {
      const reading = this.#readingOf(row);
      if (!reading) return { id: row.run_id, position: positionAt(row.changed_at, row) };
      return reading.run ? { id: row.run_id, position: positionOf(reading.run) } : [];
    });
    return positions.filter(({ position }) => position >= this.#cursor).toSorted(byPosition);
  }

  /**
   * Returns the rows whose Runs have not been read, and may belong on this page.
   * @param {RunRow[]} rows
   */
  #unread(rows) {
    const next = this.#rank(rows).at(pageSize)?.position;
    return rows.filter((row) => {
      const isOnEarlierPage = positionAt(row.changed_at, row) < this.#cursor;
      const isOnLaterPage = next !== undefined && positionAt(row.started_at, row) >= next;
      return !this.#readingOf(row)?.run && !isOnEarlierPage && !isOnLaterPage;
    });
  }
}
