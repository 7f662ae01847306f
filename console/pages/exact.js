// JSON.parse rounds large numbers and drops duplicate keys, but an approver must see exactly
// what will be sent. This module keeps such values as text.

const tokenPattern = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:"]+/g;

// Below this depth of a response, a key named "arguments" is user data.
const maxDepth = 3;

/**
 * Parses a Run or a record. Call arguments and structured output become indented JSON text.
 * @param {string} text @param {number} [wrappers] How many objects and arrays enclose each record, if the text has several.
 */
export function parseExact(text, wrappers = 0) {
  if (!/"(arguments|output)"/.test(text)) return JSON.parse(text);
  const tokens = text.match(tokenPattern) ?? [];
  const result = [];
  let depth = -wrappers;
  for (let i = 0; i < tokens.length; i++) {
    result.push(tokens[i]);
    depth += nesting(tokens[i]);
    if (tokens[i + 1] !== ":") continue;
    const isArguments = depth <= maxDepth && tokens[i] === '"arguments"' && !tokens[i + 2].startsWith('"');
    const isOutput = depth === 1 && tokens[i] === '"output"';
    if (!isArguments && !isOutput) continue;
    const end = endOfValue(tokens, i + 2);
    result.push(":", JSON.stringify(indent(tokens.slice(i + 2, end))));
    i = end - 1;
  }
  return JSON.parse(result.join(""));
}

/**
 * Parses a response with Specs or tenants. Beside each definition or policy, it adds its text as the member "json".
 * @param {string} text
 */
export function parseDocuments(text) {
  const tokens = text.match(tokenPattern) ?? [];
  const result = [];
  let depth = 0;
  for (let i = 0; i < tokens.length; i++) {
    result.push(tokens[i]);
    depth += nesting(tokens[i]);
    if (depth > maxDepth || tokens[i + 1] !== ":" || !['"definition"', '"policy"'].includes(tokens[i])) continue;
    const end = endOfValue(tokens, i + 2);
    const json = tokens.slice(i + 2, end).join("");
    result.push(`:${json},"json":${JSON.stringify(json)}`);
    i = end - 1;
  }
  return JSON.parse(result.join(""));
}

/**
 * Parses valid JSON, and keeps the order of members and the digits of numbers.
 * @param {string} json
 */
export function parseOrdered(json) {
  const tokens = (json.match(tokenPattern) ?? []).filter((token) => token !== "," && token !== ":");
  let at = 0;
  /** @returns {Ordered} */
  function next() {
    const token = tokens[at++];
    if (nesting(token) === 0) return token.startsWith('"') ? JSON.parse(token) : { literal: token };
    const items = [];
    /** @type {Map<string, Ordered>} */
    const members = new Map();
    while (nesting(tokens[at]) >= 0) {
      if (token === "[") items.push(next());
      else members.set(JSON.parse(tokens[at++]), next());
    }
    at++;
    return token === "[" ? items : members;
  }
  return next();
}

/** @param {string} text */
export function isJSON(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/**
 * Indents JSON without changing its values. Other text is returned unchanged.
 * @param {string} text
 */
export const prettyJSON = (text) => (isJSON(text) ? indent(text.match(tokenPattern) ?? []) : text);

/**
 * Joins the lines of indented JSON.
 * @param {string} json
 */
export const oneLine = (json) => json.replace(/,\n */g, ", ").replace(/\n */g, "");

/**
 * Returns a key for comparing JSON values. It ignores spaces, escapes, the order of members, and zeros after a decimal
 * point, as in 15.0.
 * @param {string} json
 */
export function comparisonKey(json) {
  /** @type {string[][]} The members or elements of each value that is still open. */
  const open = [[""]];
  for (const token of json.match(tokenPattern) ?? []) {
    if (nesting(token) > 0) {
      open.push([""]);
      continue;
    }
    let key = token.replace(/^(-?\d+)(?:\.0+|(\.\d*[1-9])0+)$/, "$1$2");
    if (token.startsWith('"')) key = JSON.stringify(JSON.parse(token));
    if (token === "}") key = `{${open.pop()?.toSorted()}}`;
    if (token === "]") key = `[${open.pop()}]`;
    const items = open[open.length - 1];
    if (token === ",") items.push("");
    else items[items.length - 1] += key;
  }
  return open[0][0];
}

/**
 * Returns the text of each member of a JSON object, such as '"id":7'. It returns none for any other value, and for an object
 * that repeats a name, because the meaning of that one depends on the order of its members.
 * @param {string} json
 */
export function splitMembers(json) {
  const tokens = json.match(tokenPattern) ?? [];
  if (tokens[0] !== "{") return [];
  const members = [];
  const names = new Set();
  let start = 1;
  while (start < tokens.length - 1) {
    const end = endOfValue(tokens, start + 2);
    names.add(JSON.parse(tokens[start]));
    members.push(tokens.slice(start, end).join(""));
    start = end + 1;
  }
  return names.size === members.length ? members : [];
}

/**
 * Returns the indented JSON of an object with members from splitMembers.
 * @param {string[]} members
 */
export const joinMembers = (members) => prettyJSON(`{${members.join(",")}}`);

const maxTexts = 20;

/**
 * Takes the strings that have several lines out of JSON text, each with the name of the nearest member. It leaves a
 * reference without quotes, which no value can imitate: {"body": ‹text 1›}.
 * @param {string} source
 */
export function extractTexts(source) {
  /** @type {[name: string, value: string][]} */
  const texts = [];
  let name = "";
  const json = source.replace(/("[^"\\]*(?:\\.[^"\\]*)*")(:?)/g, (token, quoted, colon) => {
    const value = JSON.parse(quoted);
    if (colon) name = value;
    return colon || !value.includes("\n") || texts.length === maxTexts ? token : `‹text ${texts.push([name, value])}›`;
  });
  return { json, texts };
}

/** @param {string} token */
const nesting = (token) => Number(token === "{" || token === "[") - Number(token === "}" || token === "]");

/** @param {string[]} tokens @param {number} start */
function endOfValue(tokens, start) {
  let depth = 0;
  let end = start;
  do {
    depth += nesting(tokens[end++]);
  } while (depth > 0 && end < tokens.length);
  return end;
}

// Without a limit, the indentation of deeply nested JSON grows quadratically.
const maxIndent = 20;

/** @param {string[]} tokens */
function indent(tokens) {
  let text = "";
  let depth = 0;
  const newline = () => "\n" + "  ".repeat(Math.min(depth, maxIndent));
  tokens.forEach((token, i) => {
    const change = nesting(token);
    depth += change;
    if (change < 0 && nesting(tokens[i - 1]) <= 0) text += newline();
    text += token === ":" ? ": " : unescapeHTML(token);
    if (token === "," || (change > 0 && nesting(tokens[i + 1]) >= 0)) text += newline();
  });
  return text;
}

/**
 * Reverses encoding/json's escaping of <, > and &.
 * @param {string} token
 */
function unescapeHTML(token) {
  return token.replace(/\\(?:u00(3c|3e|26)|.)/g, (match, code) => (code ? String.fromCharCode(parseInt(code, 16)) : match));
}
