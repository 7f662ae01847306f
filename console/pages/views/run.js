// One Run: its totals, pending decisions, conversation and timeline.
import { getRun, path, post } from "../api.js";
import { cost, duration, none, number, sum } from "../format.js";
import { refresh, useNow, useQuery } from "../hooks.js";
import { h, useEffect } from "../lib/preact.js";
import { link, runLink } from "../router.js";
import { briefingPollMS } from "../run/briefing.js";
import { Conversation } from "../run/conversation.js";
import { FeedbackPanel, downloadCase } from "../run/feedback.js";
import { isOwn } from "../run/held.js";
import { SeriesInForce } from "../run/series.js";
import { seriesEvents } from "../run/seriesends.js";
import { OverdueStop, stopRuns } from "../run/stop.js";
import { useLiveRun } from "../run/stream.js";
import { descendsFrom, treePanel, useTree } from "../run/tree.js";
import { waitCards } from "../run/wait.js";
import { Waterfall } from "../run/waterfall.js";
import { Button, copyButton } from "../ui/controls.js";
import { Page, Panel, definitions, errorBox, focusTitle, loaded, notice } from "../ui/layout.js";
import { person } from "../ui/person.js";
import { badge, isFinished, nextAttempt, runBadge } from "../ui/status.js";
import { code, facts, text, time } from "../ui/text.js";

/** @import { Trace } from "../run/trace.js" */

/** @param {ViewProps} props */
export function RunView({ id, caller }) {
  const live = useLiveRun(id);
  const { trace, progress } = live;
  const details = useQuery((signal) => getRun(id, signal), [id], (run) => (run.waits.length > 0 || run.series ? briefingPollMS : 0));
  useEffect(() => {
    if (live.statusChanges > 0 && !(details.data && isFinished(details.data))) refresh();
  }, [live.statusChanges, live.disconnected]);
  useEffect(() => {
    if (details.data?.only_waits) location.replace(link(path`/waiting/${id}`)); // a group's member sees only the calls that wait
  }, [details.data?.only_waits]);
  // Only the stream tells whether this is a gateway call, and whether that call succeeded.
  const run = trace.started ? details.data : undefined;
  const tree = useTree(caller, trace);
  const client = trace.started?.client;
  const connection = live.disconnected ? badge("Connection lost. Reconnecting…", "warn") : !trace.finished && badge("live", "busy");
  const error = details.error || live.error || (!run && live.disconnected ? "The Run's events cannot be loaded. Reconnecting…" : "");
  return h(Page, {
    title: run?.spec ?? "Run", status: run && [runBadge(run, trace.outcome), run.draft && [" ", badge("draft", "warn")]],
    subtitle: run && summary(run, trace), actions: run && actions(run, caller, trace),
  }, loaded({ data: run, error }, (shown) => [
    h(Totals, { run: shown, trace, tree: tree.data }),
    errorBox(shown.error ? `${shown.error.kind}: ${shown.error.message}` : ""),
    h(OverdueStop, { conversation: shown.conversation }),
    warnings(shown),
    h(SeriesInForce, { run: shown, onEnd: focusTitle }),
    waits(shown, trace, caller),
    errorBox(tree.error), tree.data?.length ? treePanel(tree.data, id) : null,
    h("div", { class: client ? "" : "columns run" },
      !client && h(Conversation, { run: shown, live, caller }),
      h(Panel, { title: "Timeline", aside: h("span", { role: "status" }, connection) },
        h(Waterfall, { trace, progress, events: seriesEvents(shown, trace) }))),
    h(FeedbackPanel, { run: shown }), // above the conversation, it would move the thumb that the user has just pressed
  ]));
}

/** @param {Run} run */
function warnings({ warning_details: details = [], unknown_calls: unknown = [] }) {
  /** @param {RunWarning} warning */
  const calls = (warning) => unknown.filter((call) => warning.code === "write_unknown" && call.name === warning.subject)
    .map((call) => [" ", h("a", { href: runLink(call.run_id) }, code(call.call_id))]);
  return details.map((warning) => notice(code(warning.code), " ", text(warning.text), calls(warning)));
}

/** @param {Run} run @param {Trace} trace @param {Caller} caller */
function waits(run, { started }, caller) {
  if (!started?.parent) return waitCards(run, run.waits, caller);
  return run.waits.length > 0 && notice(`This sub-agent waits for ${run.reason}. `,
    h("a", { href: runLink(started.parent.root) }, "Decide on the root Run"), ".");
}

/** @param {Run} run @param {Trace} trace */
function summary(run, { started }) {
  const { client, parent, delegate } = started ?? {};
  return h("div", { class: "row" },
    facts([code(run.run_id), copyButton(run.run_id, "Run ID")], person(run.scope, "full"), time(run.started_at),
      ["Version ", h("a", { href: link("/runs", { version: run.version }), title: "List the Runs of this Version" }, code(run.version.slice(0, 8)))],
      client && ["gateway call from ", text(client)], nextAttempt(run),
      delegate && ["started by ", text(delegate), " for this user"],
      parent && h("a", { href: runLink(parent.run_id) }, "called by its parent as ", text(parent.agent)),
      run.retries && h("a", { href: runLink(run.retries) }, "retries an earlier Run"),
      run.follows && h("a", { href: runLink(run.follows) }, "follows an earlier Run")),
    Object.entries(run.metadata ?? {}).map(([key, value]) =>
      h("a", { class: "chip", href: link("/runs", { ["metadata." + key]: value }) }, text(`${key}: ${value}`))));
}

/** @param {Run} run @param {Caller} caller @param {Trace} trace */
function actions(run, caller, { started }) {
  if (!isFinished(run)) return h(Button, { key: "cancel", action: () => stopRuns([run]) }, "Cancel Run");
  async function retry() {
    /** @type {Run} */
    const next = await post(path`/runs/${run.run_id}/retry`);
    location.hash = runLink(next.run_id);
  }
  const permitted = isOwn(run, caller) || caller.roles.includes("operator");
  return !started?.client && [
    h(Button, { key: "case", action: () => downloadCase(run.run_id) }, "Download as a case"),
    // This button takes the place of "Cancel Run", so the second half of a double click would start the Run again.
    permitted && !started?.parent && run.status !== "completed" && h(Button, { key: "retry", class: "primary", action: retry, singleClick: true }, "Retry"),
  ];
}

/** @param {{run: Run, trace: Trace, tree?: RunRow[]}} props */
function Totals({ run, trace: { finished, totals, children, childUsage }, tree = [] }) {
  const now = useNow(finished ? 0 : 500);
  // The Run's records have the usage of finished sub-agents only. The tree also has that of running ones, but may lag.
  const descendants = tree.filter((other) => descendsFrom(other, run.run_id));
  /** @param {"tokens" | "cost"} metric */
  const total = (metric) => totals[metric] + Math.max(childUsage[metric], sum(descendants, (other) => other[metric] ?? 0));
  const scope = children > 0 ? " with sub-agents" : "";
  return definitions("totals", [
    ["Duration", duration((finished ? Date.parse(finished.at) : now) - Date.parse(run.started_at))],
    ["Model calls", number(totals.modelCalls)],
    ["Tool calls", number(totals.toolCalls)],
    ["Tokens" + scope, total("tokens") ? number(total("tokens")) : none],
    ["Cost" + scope, cost(total("cost"))],
  ]);
}
