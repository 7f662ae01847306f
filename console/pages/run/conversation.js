// The branch of a conversation that contains a Run, and links to the other branches.
import { plural } from "../format.js";
import { useQuery } from "../hooks.js";
import { h, useLayoutEffect, useRef } from "../lib/preact.js";
import { chatLink, link, runLink } from "../router.js";
import { useScrollAnchor } from "../ui/fallbacks.js";
import { Panel, errorBox, icon } from "../ui/layout.js";
import { badge, isFinished } from "../ui/status.js";
import { facts, text, time } from "../ui/text.js";
import { branchesOf, loadConversation } from "./branches.js";
import { Rating } from "./feedback.js";
import { isOwn } from "./held.js";
import { firstMessage, otherRun, responses } from "./messages.js";
import { filesOf } from "./parts.js";
import { useLiveRun, useRefreshOnChange } from "./stream.js";

/** @import { LiveRun } from "./stream.js" */

/** @param {{run: Run, live: LiveRun, caller: Caller}} props */
export function Conversation({ run, live, caller }) {
  const id = run.run_id;
  const { started } = live.trace;
  // A sub-agent sees only its task.
  const { data, error } = useQuery(async (signal) => (started?.parent ? { id, runs: [], line: undefined } : loadConversation(id, signal)), [id],
    () => 0); // with a function as its interval, a failed load is retried
  const branches = branchesOf(data?.runs.map((other) => (other.run_id === id ? run : other)) ?? []);
  const shown = branches.find((branch) => branch.includes(run)) ?? [run];
  const position = shown.indexOf(run);
  const later = shown.slice(position + 1);
  const line = shown === branches[0] && data?.line;
  const current = useRef(/** @type {HTMLDivElement | null} */ (null));
  const scroller = useRef(/** @type {HTMLDivElement | null} */ (null));
  useScrollAnchor(scroller);
  const isEarlier = later.length > 0 && isFinished(run);
  useLayoutEffect(() => {
    if (isEarlier) current.current?.closest(".transcript")?.scrollTo(0, current.current.offsetTop - 16);
  }, [data === undefined]);
  /** @param {Run} one */
  const rating = (one) => isFinished(one) && h(Rating, { key: one.run_id, run: one, caller });
  const working = shown.find((one) => !isFinished(one));
  /** @param {Run} one */
  const filesUntil = (one) => filesOf(shown.slice(0, shown.indexOf(one) + 1));
  /** @param {Run} one */
  function neighbor(one) {
    const withdrawn = Boolean(line && one.status !== "completed" && !line.includes(one.run_id));
    return [otherRun(one, withdrawn, filesUntil(one)), !withdrawn && rating(one)];
  }
  const aside = shown.length > 1 && h("a", { href: link("/runs", { conversation: data?.id }) }, `Run ${position + 1} of ${shown.length}`);
  return h(Panel, { title: started?.parent ? "Task" : "Conversation", aside },
    errorBox(error),
    working && working !== run && h(Follower, { key: working.run_id, id: working.run_id }),
    branches.length > 1 && otherBranches(branches, shown),
    h("div", { ref: scroller, class: "transcript", tabIndex: 0, role: "group", "aria-label": "Messages" }, h("div", { class: "stack padded messages" },
      shown.slice(0, position).map(neighbor),
      h("div", { ref: current }, firstMessage(run, started)), responses(run, live, { files: filesUntil(run), note: shown.length > 1 && "this Run" }), rating(run),
      later.map(neighbor))),
    data?.line && !started?.parent && isOwn(run, caller) && h("div", { class: "padded continue" },
      h("a", { class: "button", href: chatLink(data.id, line ? undefined : shown[shown.length - 1].run_id) }, icon("messages-square"), "Continue in Chat")));
}

/**
 * Follows an unfinished Run whose steps the page does not show.
 * @param {{id: string}} props
 */
export function Follower({ id }) {
  useRefreshOnChange(useLiveRun(id), false);
  return null;
}

/**
 * Names each other branch by its first message that the shown branch lacks.
 * @param {Run[][]} branches The line is the first. @param {Run[]} shown
 */
function otherBranches(branches, shown) {
  const isLine = shown === branches[0];
  const count = branches.length - 1;
  return h("details", { class: "branches", open: !isLine },
    h("summary", null, isLine ? `${count} other ${count === 1 ? "branch" : "branches"}, which the model does not see` : "This is not the current branch"),
    h("ul", { class: "list" }, branches.filter((branch) => branch !== shown).map((branch) => {
      const own = branch.filter((run) => !shown.includes(run));
      const last = own[own.length - 1];
      return h("li", { key: last.run_id },
        h("a", { class: "truncate", href: runLink(last.run_id) }, branch === branches[0] && [badge("current", "good"), " "], text(own[0].input || last.run_id)),
        facts(plural(own.length, "Run"), time(last.started_at)));
    })));
}
