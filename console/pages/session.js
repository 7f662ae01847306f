// The user's token, which is stored in the tab. The user pastes it, or single sign-on (SSO) obtains and renews it.
import { Provider, Rejected } from "./oidc.js";
import { sso } from "./settings.js";
import { leaveAndReturn } from "./unsaved.js";

const tokenKey = "psych.token";
const renewalKey = "psych.renewal";
const flowKey = "psych.sign-in";
// This one is in localStorage, because a sign-out also concerns the next sign-in in another tab.
const signedOutKey = "psych.signed-out";

// The share of a token's lifetime after which it is renewed.
const renewAfter = 0.75;
// How often an idle page checks whether its token is due, and how soon a failed renewal is retried.
const checkMS = 5000;

/** @typedef {{refreshToken?: string, renewAt: number, expiresAt: number}} Renewal Stored beside a token from SSO. Times are Unix milliseconds. */

const provider = sso && new Provider(sso);

export const offersSSO = provider !== null;

/** @param {string} key */
const read = (key) => JSON.parse(sessionStorage.getItem(key) ?? "null");

/** @returns {Renewal | null} */
const readRenewal = () => read(renewalKey);

/** @param {Renewal} renewal */
const storeRenewal = (renewal) => sessionStorage.setItem(renewalKey, JSON.stringify(renewal));

export const storedToken = () => sessionStorage.getItem(tokenKey);

export const usesSSO = () => readRenewal() !== null;

export function clearToken() {
  sessionStorage.removeItem(tokenKey);
  sessionStorage.removeItem(renewalKey);
}

/** @param {string} token */
export function storePastedToken(token) {
  clearToken();
  sessionStorage.setItem(tokenKey, token);
}

/** @param {import("./oidc.js").Tokens} tokens */
function storeTokens({ token, refreshToken, lifetimeMS }) {
  sessionStorage.setItem(tokenKey, token);
  storeRenewal({ refreshToken, renewAt: Date.now() + renewAfter * lifetimeMS, expiresAt: Date.now() + lifetimeMS });
}

/** Leaves for the provider's sign-in page, which returns to the current route. */
export async function startSSO() {
  if (!provider) return;
  if (!isSecureContext) throw new Error("Single sign-on needs HTTPS. Open the console at its https address.");
  const { url, flow } = await provider.start(localStorage.getItem(signedOutKey) !== null);
  sessionStorage.setItem(flowKey, JSON.stringify({ ...flow, from: location.hash }));
  leaveAndReturn(url);
}

/**
 * Reports whether a callback belongs to this tab's sign-in. A server's OAuth consent returns to the same URL.
 * @param {URLSearchParams} callback
 */
export const isSSOCallback = (callback) => callback.has("state") && callback.get("state") === read(flowKey)?.state;

/** @param {URLSearchParams} callback */
export async function finishSSO(callback) {
  if (!provider) return;
  const flow = read(flowKey);
  sessionStorage.removeItem(flowKey);
  history.replaceState(null, "", location.pathname + flow.from);
  storeTokens(await provider.finish(flow, callback));
  localStorage.removeItem(signedOutKey);
}

/** Makes the provider ask who the user is at the next sign-in, although it may still have a session. */
export const askForAccount = () => localStorage.setItem(signedOutKey, "true");

/**
 * Forgets the token and revokes its refresh token. The provider's own session, which other applications share, continues.
 */
export async function endSession() {
  const renewal = readRenewal();
  clearToken();
  if (!renewal) return;
  askForAccount();
  if (renewal.refreshToken) await provider?.revoke(renewal.refreshToken);
}

/** @type {Promise<void> | undefined} */
let renewing;

/** Renews the token if possible. Concurrent callers share one request, because a provider may accept each refresh token only once. */
function renew() {
  renewing ??= requestRenewal().finally(() => (renewing = undefined));
  return renewing;
}

async function requestRenewal() {
  const renewal = readRenewal();
  if (!provider || !renewal?.refreshToken) return;
  const { refreshToken } = renewal;
  const sessionEnded = () => readRenewal()?.refreshToken !== refreshToken;
  try {
    const tokens = await provider.refresh(refreshToken);
    if (!sessionEnded()) {
      storeTokens({ ...tokens, refreshToken: tokens.refreshToken ?? refreshToken });
      dispatchEvent(new Event("renewed"));
    } else if (tokens.refreshToken) {
      await provider.revoke(tokens.refreshToken);
    }
  } catch (error) {
    if (sessionEnded()) return;
    // After a rejection, the session lasts until its token expires. After an outage, it can still be renewed.
    const rejected = error instanceof Rejected;
    storeRenewal({ ...renewal, refreshToken: rejected ? undefined : refreshToken, renewAt: Date.now() + checkMS });
    if (!rejected) throw error;
  }
}

/** Starts a renewal if one is due. A failure matters only once the token has expired, and currentToken reports it then. */
function renewIfDue() {
  const renewal = readRenewal();
  if (renewal && Date.now() >= renewal.renewAt) renew().catch(() => {});
}

/** Returns the token for a request. It waits for a renewal only if the token has expired, as after the computer has slept. */
export async function currentToken() {
  const renewal = readRenewal();
  if (renewal && Date.now() >= renewal.expiresAt) await renew();
  else renewIfDue();
  return storedToken();
}

/**
 * Tries to replace a token that the runtime has rejected, and reports whether there is a new one.
 * @param {string | null} rejected
 */
export async function replaceToken(rejected) {
  if (storedToken() === rejected) await renew();
  return usesSSO() && storedToken() !== rejected;
}

// A hidden tab sends no requests, but a provider may end a session that is not renewed in time.
if (provider) setInterval(renewIfDue, checkMS);
