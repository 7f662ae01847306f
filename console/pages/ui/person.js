// Shows a user by the name that the identity provider gave, with the ID beside it. A user may choose any name, so only
// the ID identifies them.
import { get } from "../api.js";
import { scopeName } from "../format.js";
import { h, useEffect, useState } from "../lib/preact.js";
import { plain, text } from "./text.js";

const maxPerRequest = 100;
const shortID = 8;

/** @type {Map<string, Promise<string>>} The names of this sign-in, by scope. */
const names = new Map();

/** @type {Map<string, {principals: string[], found: Promise<Record<string, string>>}>} The next request of each tenant. */
const batches = new Map();

/** @param {Caller} caller */
export function resetNames(caller) {
  names.clear();
  names.set(JSON.stringify([caller.scope.tenant, caller.scope.principal]), Promise.resolve(caller.name ?? ""));
}

/**
 * Stores a name that came with a Run, because the caller may not look it up.
 * @param {Scope} scope @param {string} name
 */
export function rememberName({ tenant, principal }, name) {
  names.set(JSON.stringify([tenant, principal]), Promise.resolve(name));
}

/**
 * The users of one page share a request. If it fails, they keep their IDs.
 * @param {Scope} scope
 */
async function load({ tenant, principal }) {
  let batch = batches.get(tenant);
  if (!batch || batch.principals.length === maxPerRequest) {
    /** @type {string[]} */
    const principals = [];
    const found = new Promise((resolve) => setTimeout(resolve)).then(() => {
      batches.delete(tenant);
      return get("/names?" + new URLSearchParams([["tenant", tenant], ...principals.map((one) => ["principal", one])]));
    }).then((body) => body.names, () => ({}));
    batch = { principals, found };
    batches.set(tenant, batch);
  }
  batch.principals.push(principal);
  const found = await batch.found;
  return Object.hasOwn(found, principal) ? found[principal] : "";
}

/** @param {{scope: Scope, style?: "full" | "bare"}} props */
function Person({ scope, style }) {
  const key = JSON.stringify([scope.tenant, scope.principal]);
  const [known, setKnown] = useState({ key, name: "" });
  useEffect(() => {
    if (!scope.principal) return;
    if (!names.has(key)) names.set(key, load(scope));
    void names.get(key)?.then((name) => name && setKnown({ key, name }));
  }, [key]);
  const name = known.key === key && known.name;
  if (!name) return text(style === "bare" ? scope.principal || scope.tenant : scopeName(scope));
  const isShortened = style !== "full" && scope.principal.length > shortID + 1;
  const id = scopeName({ ...scope, principal: isShortened ? scope.principal.slice(0, shortID) + "…" : scope.principal });
  return h("bdi", { title: plain(`${name} (${scopeName(scope)})`) }, text(name), style !== "bare" && h("span", { class: "person-id" }, " ", text(id)));
}

/**
 * @param {Scope} scope
 * @param {"full" | "bare"} [style] "full" shows the whole ID. "bare" shows it only as a tooltip, and omits the tenant.
 */
export const person = (scope, style) => h(Person, { scope, style });
