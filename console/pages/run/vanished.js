// A card vanishes when its wait ends, as when a colleague decides the call. If the user was filling it in, the page says why.
import { useEvent } from "../hooks.js";
import { useLayoutEffect, useRef } from "../lib/preact.js";
import { warn } from "../ui/controls.js";
import { argumentsNote } from "./calls.js";
import { describeEnd, findEnd } from "./decide.js";
import { keyOfRequest } from "./held.js";

/** @import { Props } from "./wait.js" */

/** @param {Props} props */
async function explain({ run, wait, caller, inChat }) {
  const route = location.hash;
  // An approver of a group may not read the Run's records.
  const end = run.only_waits ? undefined : await findEnd(run, wait).catch(() => undefined);
  const hasEnded = end !== undefined || run.only_waits;
  if (!hasEnded || location.hash !== route) return;
  // In a chat, the user's own Stop or message ends a wait, and the conversation shows that.
  const author = end && "by" in end ? end.by : "";
  if (inChat && (!author || author === caller.scope.principal)) return;
  const cause = describeEnd(end, run, wait) || "The request no longer waits.";
  warn(`${cause} What you had entered for ${wait.name ?? wait.server} was not sent.${argumentsNote(wait.arguments)}`);
}

/**
 * Returns a function that a card calls when the user starts to fill it in.
 * @param {Props} props
 */
export function useVanishingNotice(props) {
  const card = useRef({ props, route: "", isInUse: false }).current;
  card.props = props;
  // A decision from this page reports its own result.
  useEvent("deciding", (/** @type {CustomEvent<string>} */ { detail: key }) => {
    if (key === keyOfRequest(props.run, props.wait)) card.isInUse = false;
  });
  useLayoutEffect(() => () => {
    if (card.isInUse && card.route === location.hash) void explain(card.props);
  }, []);
  return () => void Object.assign(card, { isInUse: true, route: location.hash });
}
