// Suggests fields and values from a JSON Schema. A document that is being typed is rarely valid YAML, so the place of the
// cursor is found from indentation and brackets instead of from a parse.

/** @typedef {{label: string, apply?: string, info?: string}} Option */

const keyLine = /^([ -]*)([\w.*$-]+|"[^"]*"):(?:\s+(.*))?$/;

/**
 * Returns the keys of the blocks around the last line, the outermost first. It returns null within a long text.
 * @param {string[]} lines
 */
function blockKeys(lines) {
  /** @type {string[]} */
  const keys = [];
  let indent = /^[ -]*/.exec(lines[lines.length - 1])?.[0].length ?? 0;
  for (const line of lines.slice(0, -1).toReversed()) {
    const [, prefix, key, value = ""] = keyLine.exec(line) ?? [];
    if (key === undefined || prefix.length >= indent) continue;
    if (value && !value.startsWith("#")) return null;
    keys.unshift(key);
    indent = prefix.length;
  }
  return keys;
}

/**
 * Reads the last line up to the cursor, as in `model: {model: x, temp`. It returns the keys that lead to the cursor, and
 * whether a value is expected there.
 * @param {string} line
 */
function inlineKeys(line) {
  /** @type {{key?: string, isList?: boolean}[]} */
  const open = [{}];
  let word = "";
  for (const token of line.replace(/^[ -]*/, "").match(/"[^"]*"?|'[^']*'?|: |[{}[\],]|[^\s{}[\],:"']+/g) ?? []) {
    const level = open[open.length - 1];
    if (token === ": ") level.key ??= word;
    else if (token === "{" || token === "[") open.push({ isList: token === "[" });
    else if ((token === "}" || token === "]") && open.length > 1) open.pop();
    else if (token === "," && open.length > 1) level.key = undefined;
    word = token;
  }
  const innermost = open[open.length - 1];
  return { keys: open.flatMap(({ key }) => key ?? []), isValue: innermost.key !== undefined || Boolean(innermost.isList) };
}

/**
 * Returns a schema with its alternatives, and those of its items.
 * @param {Schema} root @param {Schema | boolean | undefined} schema @returns {Schema[]}
 */
function forms(root, schema, depth = 0) {
  const maxDepth = 8;
  if (typeof schema !== "object" || depth > maxDepth) return [];
  const referenced = schema.$ref?.split("/").slice(1).reduce((/** @type {any} */ found, name) => found?.[name], root);
  const related = [referenced, schema.items, ...schema.anyOf ?? [], ...schema.oneOf ?? [], ...schema.allOf ?? []];
  return [schema, ...related.flatMap((one) => forms(root, one, depth + 1))];
}

/**
 * @param {Schema} root @param {string} before The text up to the cursor.
 * @returns {{typed: string, options: Option[]}} typed is the part of a word that an option replaces.
 */
export function suggest(root, before) {
  const lines = before.split("\n");
  const line = lines[lines.length - 1];
  const typed = /[\w@-]*$/.exec(line)?.[0].replace(/^-+/, "") ?? "";
  const outer = blockKeys(lines);
  if (!outer || /(^|\s)#/.test(line)) return { typed, options: [] };
  const { keys, isValue } = inlineKeys(line);
  let found = forms(root, root);
  for (const key of [...outer, ...keys]) found = found.flatMap((one) => forms(root, one.properties?.[key] ?? one.additionalProperties));
  const values = found.flatMap((one) => one.enum ?? ([one.type].flat().includes("boolean") ? [true, false] : []));
  const fields = isValue ? [] : found.flatMap((one) => Object.entries(one.properties ?? {}));
  /** @type {Option[]} */
  const options = [
    ...values.filter((value) => value !== null && value !== "").map((value) => ({ label: String(value) })),
    ...fields.map(([label, field]) => ({ label, apply: label + ": ", info: field.description })),
  ];
  return { typed, options: [...new Map(options.map((option) => [option.label, option])).values()] };
}
