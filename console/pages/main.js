// The entry point: signs the user in and renders the console.
import { claimAddress, forgetAddress, rememberAddress } from "./address.js";
import { get, messageOf, statusOf } from "./api.js";
import { closeOutbox, mayDiscardOutbox, openOutbox, takeBackUploads } from "./chat/outbox.js";
import { completeAuthorization, receiveAuthorization } from "./consent.js";
import { setCurrency } from "./format.js";
import { useEvent, useQuery } from "./hooks.js";
import { Fragment, h, render, useRef, useState } from "./lib/preact.js";
import { clearResult } from "./result.js";
import { askForAccount, clearToken, endSession, finishSSO, isSSOCallback, storePastedToken, storedToken, usesSSO } from "./session.js";
import { Shell } from "./shell.js";
import { SignIn, whyPastedFailed, whyRejected } from "./signin.js";
import { ConnectionBanner } from "./ui/connection.js";
import { Notification, notify, warn } from "./ui/controls.js";
import { resetNames } from "./ui/person.js";
import { discardDrafts } from "./unsaved.js";

/** @param {Children} content */
function show(content) {
  render(h(Fragment, null, content, h(Notification, null)), /** @type {Element} */ (document.querySelector("#app")));
}

/** @param {string} token */
function submitToken(token) {
  storePastedToken(token);
  return enter();
}

/** @param {string} [error] */
function showSignIn(error) {
  document.title = "Sign in – Psych";
  closeOutbox();
  clearResult();
  show(h(SignIn, { submitToken, error }));
  /** @type {HTMLElement | null} */ (document.querySelector(".sign-in :is(input, button)"))?.focus();
}

function signOut() {
  if (!mayDiscardOutbox() || !discardDrafts()) return;
  endSession().catch(() => warn("You are signed out here, but the identity provider has not confirmed the end of your session. " +
    "On a shared computer, sign out there too."));
  forgetAddress();
  showSignIn();
}

/** @param {string} reason */
function onUnauthorized(reason) {
  const token = storedToken();
  if (token === null) return; // another request has reported it, or the user has signed out
  const message = usesSSO() ? "Your session has expired. Sign in again to continue." : whyPastedFailed(token, reason);
  clearToken();
  rememberAddress();
  takeBackUploads();
  showSignIn(message);
}

/**
 * A renewed token may have other roles, so this loads the caller again after each renewal.
 * @param {{initial: Caller}} props
 */
function SignedIn({ initial }) {
  const [renewals, setRenewals] = useState(0);
  useEvent("renewed", () => setRenewals((count) => count + 1));
  const caller = useRef(initial);
  /** @type {Query<Caller>} */
  const { data } = useQuery(async (signal) => (renewals > 0 ? get("/caller", signal) : initial), [renewals],
    () => 0); // with a function as its interval, a failed load is retried
  caller.current = data ?? caller.current;
  return h(Fragment, null, h(Shell, { caller: caller.current, signOut }), h(ConnectionBanner, null));
}

/** @param {string} [rejection] The message to show if the runtime rejects a token that SSO has just obtained. */
async function enter(rejection) {
  try {
    /** @type {Caller} */
    const caller = await get("/caller");
    if (caller.currency) setCurrency(caller.currency);
    resetNames(caller);
    claimAddress(caller);
    const result = await completeAuthorization();
    if (storedToken() === null) return; // the token has been rejected in the meantime
    show(h(SignedIn, { initial: caller }));
    clearResult();
    notify(result);
    openOutbox(caller);
  } catch (error) {
    if (statusOf(error) !== 401) {
      showSignIn(messageOf(error));
    } else if (rejection) {
      askForAccount(); // the user may have signed in with the wrong one
      showSignIn(`${rejection}\nThe runtime's error: ${messageOf(error)}`);
    }
  }
}

async function start() {
  // A callback's query contains an authorization code, so it must not stay in the history.
  const search = location.search.slice(1);
  if (search) history.replaceState(null, "", location.pathname + location.hash);
  const callback = new URLSearchParams(search);
  if (isSSOCallback(callback)) {
    await finishSSO(callback);
    return enter(whyRejected(storedToken() ?? ""));
  }
  if (search) receiveAuthorization(search);
  return storedToken() === null ? showSignIn() : enter();
}

addEventListener("unauthorized", (event) => onUnauthorized(/** @type {CustomEvent<string>} */ (event).detail));

await start().catch((error) => showSignIn(messageOf(error)));
