// Formats numbers, times and names.

const compactFormat = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const relativeFormat = new Intl.RelativeTimeFormat("en");
const timeFormat = new Intl.DateTimeFormat("en", {
  month: "short", day: "numeric", hour: "2-digit", minute: "2-digit", second: "2-digit", hourCycle: "h23",
});
const timeWithYearFormat = new Intl.DateTimeFormat("en", { dateStyle: "medium", timeStyle: "medium", hourCycle: "h23" });

/** Stands for a value that is absent. */
export const none = "–";

/** @param {number} n */
export const number = (n) => n.toLocaleString("en");

/** @param {number} n */
export const compact = (n) => compactFormat.format(n);

/** @param {number} n @param {string} noun */
export const plural = (n, noun) => `${number(n)} ${noun}${n === 1 ? "" : "s"}`;

/** @param {string} currency */
function moneyFormats(currency) {
  /** @param {Intl.NumberFormatOptions} options */
  const format = (options) => new Intl.NumberFormat("en", { style: "currency", currency, ...options });
  return {
    usual: format({}), small: format({ maximumFractionDigits: 4 }), padded: format({ minimumFractionDigits: 4 }),
    short: format({ notation: "compact", maximumSignificantDigits: 3 }),
  };
}

let formats = moneyFormats("USD");

/** @param {string} currency The ISO 4217 code of the deployment's prices. */
export function setCurrency(currency) {
  formats = moneyFormats(currency);
}

const smallestAmount = 0.0001;

/** @param {number} amount */
export function money(amount) {
  if (amount > 0 && amount < smallestAmount) return "<" + formats.small.format(smallestAmount);
  if (amount >= 1) return formats.usual.format(amount);
  // Fractions of a cent get all four digits, so that a column of them lines up.
  return (Math.round(amount / smallestAmount) % 100 ? formats.padded : formats.small).format(amount);
}

/** @param {number} amount */
export const shortMoney = (amount) => (amount >= smallestAmount && amount < 1 ? formats.small : formats.short).format(amount);

/**
 * Formats a cost, which is 0 or absent for a model without a price.
 * @param {number} [amount]
 */
export const cost = (amount) => (amount ? money(amount) : none);

/** @param {number} ms */
export function duration(ms) {
  if (ms < 1000) return `${Math.max(0, Math.round(ms))} ms`;
  const seconds = Math.round(ms / 1000);
  if (seconds < 60) return `${Number((ms / 1000).toFixed(1))} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)}m ${seconds % 60}s`;
  return `${Math.floor(seconds / 3600)}h ${Math.floor(seconds / 60) % 60}m`;
}

/**
 * Omits the current year.
 * @param {string | number} time
 */
export function timestamp(time) {
  const date = new Date(time);
  return (date.getFullYear() === new Date().getFullYear() ? timeFormat : timeWithYearFormat).format(date);
}

/** Returns the browser's IANA zone, or undefined if the browser could not determine it. */
export function browserZone() {
  const { timeZone } = Intl.DateTimeFormat().resolvedOptions();
  return timeZone === "Etc/Unknown" ? undefined : timeZone;
}

/**
 * Formats a time in an IANA zone, by default the browser's, and names that zone.
 * @param {string} time @param {string} [zone]
 */
export function zonedTimestamp(time, zone) {
  const timeZone = zone || Intl.DateTimeFormat().resolvedOptions().timeZone;
  try {
    return `${new Date(time).toLocaleString("en", { dateStyle: "medium", timeStyle: "short", hourCycle: "h23", timeZone })} ${timeZone}`;
  } catch {
    return time; // the browser does not know the zone
  }
}

const percentFormat = new Intl.NumberFormat("en", { style: "percent", maximumFractionDigits: 1 });

/**
 * Formats the share of failures among finished Runs. An unfinished one may still go either way.
 * @param {{failed: number, finished: number}} counts
 */
export const failureRate = ({ failed, finished }) => (finished > 0 ? percentFormat.format(failed / finished) : none);

/** @type {{name: Intl.RelativeTimeFormatUnit, ms: number, perNext: number, limit: number}[]} From limit on, the next unit is used. */
const units = [
  { name: "second", ms: 1000, perNext: 60, limit: 90 },
  { name: "minute", ms: 60_000, perNext: 60, limit: 90 },
  { name: "hour", ms: 3_600_000, perNext: 24, limit: 48 },
  { name: "day", ms: 86_400_000, perNext: Infinity, limit: Infinity },
];

/**
 * Rounds a time to the nearest unit. "1 hour" would be far off for 80 minutes, so those stay minutes, unlike exactly 60.
 * @param {number} ms The time from now, negative for the past.
 */
export function relative(ms) {
  if (Math.abs(ms) < 1000) return "now";
  for (const unit of units) {
    const count = Math.round(Math.abs(ms) / unit.ms);
    if (count < unit.limit && count !== unit.perNext) return relativeFormat.format(Math.sign(ms) * count, unit.name);
  }
  return none; // the time is invalid
}

/** @param {Usage} [usage] */
export const totalTokens = ({ input = 0, output = 0, cache_read = 0, cache_write = 0 } = {}) => input + output + cache_read + cache_write;

/**
 * Formats the share of all input that was read from the provider's cache. The field input excludes reads and writes.
 * @param {Usage} usage
 */
export function cacheShare({ input = 0, cache_read = 0, cache_write = 0 }) {
  const all = input + cache_read + cache_write;
  return all > 0 ? percentFormat.format(cache_read / all) : none;
}

/** @type {<T>(items: T[], value: (item: T) => number) => number} */
export const sum = (items, value) => items.reduce((total, item) => total + value(item), 0);

/** @param {Scope} scope */
export const scopeName = ({ tenant, principal }) => (principal ? `${tenant}/${principal}` : tenant);

/** The selectable time ranges, each with its chart interval. */
export const ranges = [
  { id: "15m", label: "Last 15 minutes", seconds: 900, step: 30 },
  { id: "1h", label: "Last hour", seconds: 3600, step: 120 },
  { id: "24h", label: "Last 24 hours", seconds: 86_400, step: 3600 },
  { id: "7d", label: "Last 7 days", seconds: 604_800, step: 21_600 },
  { id: "30d", label: "Last 30 days", seconds: 2_592_000, step: 86_400 },
];
