// The address of a page can name a user's conversation, their search or a tenant. The tab's next user must not inherit it.
import { scopeName } from "./format.js";
import { currentRoute, linkWith } from "./router.js";

const userKey = "psych.user";
const addressKey = "psych.last-address";

/**
 * Returns to the first page. A link to a request stays, because the runtime sends such links, and the user may be signing
 * out only to open it with the right account.
 */
function leaveAddress() {
  const { view, id } = currentRoute();
  const kept = view === "waiting" && id ? linkWith({ tenant: "" }) : "";
  history.replaceState(null, "", location.pathname + kept);
}

/** Is called when a user signs out. */
export function forgetAddress() {
  sessionStorage.removeItem(userKey);
  leaveAddress();
}

/** Is called when a session expires. Its user may sign in again, and should then continue on the same page. */
export const rememberAddress = () => sessionStorage.setItem(addressKey, location.hash);

/**
 * Is called when a user has signed in. It leaves the page on which another user's session has expired.
 * @param {Caller} caller
 */
export function claimAddress(caller) {
  const user = scopeName(caller.scope);
  const isOtherUser = (sessionStorage.getItem(userKey) ?? user) !== user;
  if (isOtherUser && sessionStorage.getItem(addressKey) === location.hash) leaveAddress();
  sessionStorage.removeItem(addressKey);
  sessionStorage.setItem(userKey, user);
}
