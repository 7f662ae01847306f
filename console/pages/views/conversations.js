// The table of conversations, the most recently continued first. Filters apply to a conversation's latest Run.
import { ownOnlyNote } from "../admin/shared.js";
import { get, listSpecs, query } from "../api.js";
import { cost, none, number } from "../format.js";
import { useQuery } from "../hooks.js";
import { h } from "../lib/preact.js";
import { link, runLink, setParams } from "../router.js";
import { Search, select } from "../ui/controls.js";
import { Page, empty, loaded, pager, table } from "../ui/layout.js";
import { person } from "../ui/person.js";
import { badge, statusBadge } from "../ui/status.js";
import { plain, text, time } from "../ui/text.js";
import { byIDOnly, search } from "./search.js";

const pageSize = 50;

/** @type {(params: Params, signal: AbortSignal) => Promise<ConversationRow[]>} */
const listConversations = (params, signal) => get("/conversations" + query(params), signal).then((body) => body.conversations);

/** @param {ViewProps} props */
export function Conversations({ caller, params: { tenant, spec, q, before } }) {
  const specs = useQuery(listSpecs, []).data ?? [];
  const found = useQuery((signal) =>
    search(caller, listConversations, { tenant, spec, q: q?.trim(), before, limit: pageSize + 1 }, signal), [tenant, spec, q, before], 15_000);
  return h(Page, { title: "Conversations", subtitle: ownOnlyNote(caller, "conversations") },
    h("div", { class: "row toolbar" },
      h(Search, { label: caller.encrypted ? byIDOnly.label : "Search the latest message and answer", value: q }),
      select("Agent", spec, [["", "Any agent"], ...specs.map(({ name }) => [name])], (name) => setParams({ spec: name }))),
    loaded(found, (rows) => [
      rows.length > 0 && conversationTable(rows.slice(0, pageSize)),
      rows.length === 0 && (q || spec ? empty("No conversations match.", caller.encrypted && q ? byIDOnly.advice : "The Runs page searches earlier messages too.")
        : empty("There are no conversations yet.", "Start one under Chat, or with POST /v1/runs.")),
      pager(before, rows[pageSize] && rows[pageSize - 1].last_run_id),
    ]));
}

/** @param {ConversationRow[]} rows */
function conversationTable(rows) {
  return table("Conversations", rows, (row) => row.id, [
    ["First message", (row) => h("a", { class: "truncate", href: runLink(row.last_run_id), title: plain(row.input_preview) },
      row.draft && [badge("draft", "warn"), " "], text(row.input_preview || row.id)), "main"],
    ["Status", (row) => (row.status === "suspended" ? badge("waiting", "warn") : statusBadge(row.status))],
    ["Agent", (row) => text(row.spec)],
    ["User", (row) => person(row.scope)],
    ["Last activity", (row) => time(row.changed_at)],
    ["Runs", (row) => h("a", { class: "scores", href: link("/runs", { conversation: row.id, kind: "agent" }) }, number(row.run_count)), "number"],
    ["Tokens", (row) => (row.tokens ? number(row.tokens) : none), "number"],
    ["Cost", (row) => cost(row.cost), "number"],
  ]);
}
