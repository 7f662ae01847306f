// The sign-in page.
import { useAction } from "./hooks.js";
import { h } from "./lib/preact.js";
import { offersSSO, startSSO } from "./session.js";
import { Form, field } from "./ui/controls.js";
import { errorBox, logo } from "./ui/layout.js";

/**
 * A token that is copied from a chat or a document may bring invisible characters along, which cannot be sent in a header.
 * @param {string} pasted
 */
function cleanToken(pasted) {
  const token = pasted.replace(/[\p{Cc}\p{Cf}\p{Default_Ignorable_Code_Point}]/gu, "").trim();
  const [foreign] = /[^ -~\xa0-\xff]/u.exec(token) ?? [];
  if (foreign) throw new Error(`This is not a token, because it contains "${foreign}". Copy the token again.`);
  return token;
}

/** @param {{submitToken: (token: string) => Promise<void>, error?: string}} props */
export function SignIn({ submitToken, error }) {
  const sso = useAction();
  const tokenForm = h(Form, { submit: async ({ token }) => submitToken(cleanToken(token)), label: "Sign in" },
    field("Token", h("input", { name: "token", type: "password", autocomplete: "off", required: true }),
      ["The token is kept until you close this tab. Create one with ", h("code", null, "runtime token"), "."]));
  return h("main", { class: "panel stack sign-in" }, h("h1", { class: "brand" }, logo(), "Sign in to Psych"),
    errorBox(sso.error || error),
    offersSSO ? [
      h("button", { class: "primary", "aria-disabled": sso.busy, onClick: () => sso.run(startSSO) }, "Sign in with SSO"),
      h("details", null, h("summary", { class: "muted" }, "Use an API token"), tokenForm),
    ] : tokenForm);
}

/**
 * Explains the rejection of a token that the user has pasted. The runtime gives a specific reason only for a JWT.
 * @param {string} token @param {string} reason
 */
export function whyPastedFailed(token, reason) {
  const advice = "This token is not accepted. It may be incomplete, revoked or expired. Paste it again, or ask an admin for a new one.";
  return claimsOf(token) ? `${advice}\nThe runtime's error: ${reason}` : advice;
}

/**
 * Explains why the runtime may have rejected a token that the identity provider has just issued.
 * @param {string} token
 */
export function whyRejected(token) {
  const start = "You signed in, but the runtime rejected the identity provider's token.";
  const claims = claimsOf(token);
  if (!claims) return `${start} It is not a JWT. An administrator must request the API's audience in http.oidc.console.parameters, or set http.oidc.console.id_token.`;
  return `${start} An administrator must check that http.oidc matches it.\n\n` +
    `Issuer: ${claims.iss}\nAudience: ${[claims.aud].flat().join(", ") || "none"}\nClaims: ${Object.keys(claims).toSorted().join(", ")}`;
}

/** @param {string} token @returns {Record<string, unknown> | undefined} */
function claimsOf(token) {
  try {
    return JSON.parse(atob(token.split(".")[1].replaceAll("-", "+").replaceAll("_", "/")));
  } catch {
    return undefined;
  }
}
