// The API returns a Spec with its keys sorted. This module restores the order in which Specs are written.

import { fields } from "./specfields.js";

/**
 * Returns a copy with known fields first. Free-form values, such as schemas, are left alone.
 * @template T
 * @param {T} value @returns {T}
 */
export function inNaturalOrder(value, kind = "Spec") {
  if (!Object.hasOwn(fields, kind) || value === null || typeof value !== "object") return value;
  if (Array.isArray(value)) return /** @type {T} */ (value.map((item) => inNaturalOrder(item, kind)));
  const order = Object.keys(fields[kind]);
  /** @param {string} key */
  const rank = (key) => (order.includes(key) ? order.indexOf(key) : order.length);
  const entries = Object.entries(value).toSorted(([a], [b]) => rank(a) - rank(b));
  return /** @type {T} */ (Object.fromEntries(entries.map(([key, member]) => [key, inNaturalOrder(member, fields[kind][key] ?? "")])));
}
