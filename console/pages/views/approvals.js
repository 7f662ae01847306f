// The queue of approvals, input requests and authorizations.
import { getRun, listWaiting, statusOf } from "../api.js";
import { plural } from "../format.js";
import { useQuery } from "../hooks.js";
import { h, useRef } from "../lib/preact.js";
import { link, linkWith, runLink } from "../router.js";
import { briefingPollMS } from "../run/briefing.js";
import { canDecide, waitCards } from "../run/wait.js";
import { Page, empty, loaded, pager } from "../ui/layout.js";
import { isFinished } from "../ui/status.js";
import { Totals } from "./totals.js";

const pageSize = 20;

/** @param {ViewProps} props */
export const Approvals = (props) => h(props.id ? WaitsOfRun : Queue, props);

/**
 * The page to which a webhook's console_url leads. The parameter call selects one of the Run's waits.
 * @param {ViewProps} props
 */
function WaitsOfRun({ id, caller, params: { call } }) {
  const found = useQuery((signal) => getRun(id, signal), [id], (run) => (isFinished(run) ? 0 : 3000));
  return h(Page, { title: "Approval", actions: h("a", { class: "button", href: link("/waiting") }, "All approvals") }, loaded(found, (run) => {
    const waits = run.waits.filter((wait) => !call || wait.call_id === call);
    return [
      waitCards(run, waits, caller),
      waits.length === 0 && empty("This request no longer waits for a decision.", h("a", { href: runLink(id) }, "See what happened")),
      run.waits.length > waits.length && h("a", { href: linkWith({ call: "" }) }, `This Run has ${plural(run.waits.length - waits.length, "other request")}.`),
    ];
  }));
}

/** @param {ViewProps} props */
function Queue({ caller, params: { tenant, before } }) {
  // Runs keep their position, so that a new card never moves another one under the pointer.
  const shown = useRef(/** @type {Map<string, {changed: string, readAt: number, run: Run}>} */ (new Map()));
  const queue = useQuery(async (signal) => {
    const rows = await listWaiting({ tenant, before }, pageSize, signal);
    const next = new Map([...shown.current].filter(([id]) => rows.some((row) => row.run_id === id)));
    /** @param {RunRow} row */
    function isStale(row) {
      const known = next.get(row.run_id);
      return known?.changed !== row.changed_at || Date.now() - known.readAt >= briefingPollMS;
    }
    const stale = rows.filter(isStale).toReversed();
    const runs = await Promise.all(stale.map((row) => getRun(row.run_id, signal).catch((error) => {
      if (statusOf(error) !== 404) throw error;
    })));
    runs.forEach((run, i) => run && next.set(run.run_id, { changed: stale[i].changed_at, readAt: Date.now(), run }));
    shown.current = next;
    return { runs: [...next.values()].map(({ run }) => run), older: rows[pageSize - 1]?.run_id };
  }, [tenant, before], 3000);
  const hasUsagePage = caller.roles.includes("admin") || caller.roles.includes("operator");
  return h(Page, { title: "Approvals", subtitle: "Calls that wait for approval, input or authorization." }, loaded(queue, ({ runs, older }) => {
    const cards = runs.flatMap((run) => waitCards(run, run.waits.filter((wait) => canDecide(run, wait.reason, caller)), caller));
    return [cards, cards.length === 0 && empty("No pending requests.", "New requests appear here automatically."), pager(before, older)];
  }), !hasUsagePage && h(Totals, { caller }));
}
