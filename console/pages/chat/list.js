// The user's conversations in Chat, grouped by date, with their search.
import { get, listWaiting, query } from "../api.js";
import { scopeName } from "../format.js";
import { refresh, useQuery } from "../hooks.js";
import { Fragment, h, useEffect, useLayoutEffect, useRef, useState } from "../lib/preact.js";
import { chatLink } from "../router.js";
import { Search } from "../ui/controls.js";
import { errorBox } from "../ui/layout.js";
import { badge } from "../ui/status.js";
import { plain, text } from "../ui/text.js";

const pageSize = 100;
const maxPerRequest = 1000;

/** @typedef {{rows: ConversationRow[], waiting: (string | undefined)[], hasMore: boolean, search: string}} Listing waiting has IDs of conversations. */

/** @param {string} user */
const initialView = (user) => ({ user, search: "", limit: pageSize, scrollTop: 0, listing: /** @type {Listing | undefined} */ (undefined) });

// What the list showed last. It outlives the page, so that the user returns to the same place, as after a visit to Trace.
let view = initialView("");

/** @param {Caller} caller @param {string} search @param {number} limit @param {AbortSignal} signal @returns {Promise<Listing>} */
async function load(caller, search, limit, signal) {
  /** @type {ConversationRow[]} */
  const rows = [];
  let hasMore = true;
  while (hasMore && rows.length < limit) {
    const size = Math.min(limit - rows.length, maxPerRequest);
    /** @type {{conversations: ConversationRow[]}} */
    const page = await get("/conversations" + query({ ...caller.scope, search, limit: size, before: rows.at(-1)?.last_run_id }), signal);
    rows.push(...page.conversations);
    hasMore = page.conversations.length === size;
  }
  // A row has the status of its newest Run, which may be a message that is queued behind the waiting one.
  const suspended = await listWaiting({ ...caller.scope }, maxPerRequest, signal);
  return { rows: rows.filter((row) => !row.draft), waiting: suspended.map((run) => run.conversation), hasMore, search };
}

const monthFormat = new Intl.DateTimeFormat("en", { month: "long", year: "numeric" });

/** @param {ConversationRow} row */
function periodOf({ changed_at: at }) {
  // Rounding allows for the days on which the clocks change.
  const days = Math.round((new Date().setHours(0, 0, 0, 0) - new Date(at).setHours(0, 0, 0, 0)) / 86_400_000);
  if (days <= 0) return "Today";
  if (days === 1) return "Yesterday";
  if (days <= 7) return "Previous 7 days";
  return days <= 30 ? "Previous 30 days" : monthFormat.format(new Date(at));
}

/** @param {{caller: Caller, current: string, isOpen: boolean}} props On a narrow screen, the list is hidden unless isOpen is set. */
export function ConversationList({ caller, current, isOpen }) {
  if (view.user !== scopeName(caller.scope)) view = initialView(scopeName(caller.scope));
  const [search, setSearch] = useState(view.search);
  const [limit, setLimit] = useState(view.limit);
  const { data, error } = useQuery((signal) => load(caller, search.trim(), limit, signal), [search.trim(), limit], 30_000);
  const listing = data ?? view.listing;
  Object.assign(view, { search, limit, listing });
  const scroller = useRef(/** @type {HTMLElement | null} */ (null));
  useLayoutEffect(() => scroller.current?.scrollTo(0, view.scrollTop), [isOpen]);
  /** @param {string} next */
  function startSearch(next) {
    setSearch(next);
    setLimit(pageSize);
    scroller.current?.scrollTo(0, 0);
  }
  function onScroll() {
    // Hiding the list resets its position.
    if (scroller.current?.checkVisibility()) view.scrollTop = scroller.current.scrollTop;
  }
  const rows = listing?.rows.toSorted((a, b) => Date.parse(b.changed_at) - Date.parse(a.changed_at)) ?? [];
  return h(Fragment, null,
    h(Search, { label: "Search your conversations", value: search, change: startSearch }),
    h("nav", { ref: scroller, class: "chat-list", "aria-label": "Your conversations", onScroll },
      errorBox(error, h("button", { type: "button", class: "small", onClick: refresh }, "Try again")),
      listing && rows.length === 0 && !listing.hasMore &&
        h("p", { class: "muted", role: "status" }, listing.search ? "No title or first message matches." : "Your conversations appear here."),
      [...Map.groupBy(rows, periodOf)].map(([period, group]) => h(Fragment, { key: period },
        h("h2", { class: "label" }, period), h("ul", null, group.map((row) => entry(row, current, listing?.waiting.includes(row.id)))))),
      data?.hasMore && h(Older, { key: limit, show: () => setLimit(limit + pageSize) })));
}

/** @param {ConversationRow} row @param {string} current @param {boolean} [isWaiting] */
function entry(row, current, isWaiting) {
  const title = row.title || row.input_preview || row.id;
  return h("li", { key: row.id },
    h("a", { href: chatLink(row.id), title: plain(`${title} (${row.spec})`), "aria-current": row.id === current ? "page" : undefined },
      h("span", { class: "truncate" }, text(title)), isWaiting && badge("waiting", "warn")));
}

/**
 * The end of the list. It loads more as soon as it is scrolled into view.
 * @param {{show: () => void}} props
 */
function Older({ show }) {
  const ref = useRef(/** @type {HTMLButtonElement | null} */ (null));
  useEffect(() => {
    const observer = new IntersectionObserver((entries) => entries.some((one) => one.isIntersecting) && show());
    if (ref.current) observer.observe(ref.current);
    return () => observer.disconnect();
  }, []);
  return h("button", { ref, type: "button", class: "quiet", onClick: show }, "Show older ones");
}
