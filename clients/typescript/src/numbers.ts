/** Matches each string and each number of a JSON text. The first group is set for a number. */
const token = /"[^"\\]*(?:\\.[^"\\]*)*"|(-?\d[\d.eE+-]*)/g;

/**
 * Returns the first number in a JSON text that JSON.parse would change to another integer or to Infinity, as it changes
 * 1234567890123456789 to 1234567890123456800. The rounding of a fraction's last digits is normal, and does not count.
 */
export function findRounded(json: string): string | undefined {
  for (const [, text] of json.matchAll(token)) {
    if (text && isRounded(text)) return text;
  }
  return undefined;
}

function isRounded(text: string): boolean {
  const value = Number(text);
  if (Math.abs(value) <= Number.MAX_SAFE_INTEGER) return false;
  if (!Number.isFinite(value) || digitsOf(text) !== digitsOf(String(value))) return true;
  return /^-?\d+$/.test(text) && BigInt(text) !== BigInt(value);
}

/** Returns the significant digits of a number. */
function digitsOf(text: string): string {
  return text.replace(/[eE].*|[-.]/g, "").replace(/^0+|0+$/g, "");
}
