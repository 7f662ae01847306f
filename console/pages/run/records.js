// Reads a Run's records without a stream.
import { path, request } from "../api.js";
import { parseExact } from "../exact.js";

/**
 * Returns the records of a Run that follow a sequence number.
 * @param {string} id @param {number} after @param {AbortSignal} [signal] @returns {Promise<RunRecord[]>}
 */
export async function readRecords(id, after, signal) {
  const response = await request("GET", path`/runs/${id}/records?after=${after}`, { signal });
  return parseExact(await response.text(), 2).records;
}
