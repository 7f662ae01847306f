// What needs attention, followed by charts of recent Runs.
import { isAdmin, seesOthers } from "../admin/shared.js";
import { get, listConnections, query } from "../api.js";
import { compact, cost, duration, failureRate, none, number, plural, ranges, shortMoney, sum } from "../format.js";
import { useQuery } from "../hooks.js";
import { h } from "../lib/preact.js";
import { link, runLink, setParams } from "../router.js";
import { chartPanel } from "../ui/chart.js";
import { select } from "../ui/controls.js";
import { Page, Panel, allClear, empty, loaded, table } from "../ui/layout.js";
import { person } from "../ui/person.js";
import { badge, failingFor, failingServers, lastTried, problemOf } from "../ui/status.js";
import { RelativeTime, facts, text, time } from "../ui/text.js";
import { Problems } from "./problems.js";

const previewSize = 3;

/** @param {ViewProps} props */
export function Overview({ caller, params, waiting }) {
  const { tenant } = params;
  const range = ranges.find(({ id }) => id === params.range) ?? ranges[2];
  const connections = useQuery((signal) => listConnections({ tenant }, signal), [tenant], 10_000);
  /** @type {Query<{buckets: Bucket[]}>} */
  const stats = useQuery((signal) => {
    const until = Math.ceil(Date.now() / 1000 / range.step) * range.step;
    return get("/stats" + query({ tenant, since: isoTime(until - range.seconds), until: isoTime(until), step: `${range.step}s` }), signal);
  }, [tenant, range.id], range.seconds <= 3600 ? 5000 : 30_000);
  const actions = select("Time range", range.id, ranges.map(({ id, label }) => [id, label]), (id) => setParams({ range: id }));
  const isOwnOnly = !seesOthers(caller);
  const subtitle = isOwnOnly && (isAdmin(caller)
    ? "The charts count all of the tenant's users. The lists show only your own Runs and connections, because those of others need the approver role."
    : "This page shows only your own Runs and connections.");
  return h(Page, { title: "Overview", subtitle, actions },
    h("div", { class: "columns" },
      h(Panel, { title: isOwnOnly ? "Servers failing for you" : "Failing servers", aside: h("a", { href: link("/servers") }, "All servers") },
        loaded(connections, (all) => preview(failingItems(all), isOwnOnly ? "None of your own connections is failing." : "No server is known to be failing."))),
      h(Panel, { title: isOwnOnly ? "Your waiting approvals" : "Waiting approvals", aside: h("a", { href: link("/waiting") }, "Review all") },
        loaded(waiting, (runs) => preview(waitingItems(runs), isOwnOnly ? "None of your own Runs waits for a decision." : "Nothing waits for a decision.")))),
    h(Problems, { filter: { tenant }, range: range.id, caller }),
    loaded(stats, ({ buckets }) => (buckets.some((bucket) => bucket.runs > 0) ? [charts(buckets, range.step), chartData(buckets, range.step)]
      : empty("No Runs started in this period.", "Choose a longer time range, or start a Run."))));
}

/** @param {number} seconds */
const isoTime = (seconds) => new Date(seconds * 1000).toISOString();

/**
 * Returns a link to the Runs that a bucket counts, or only to its failures.
 * @param {Bucket} bucket @param {number} step @param {boolean} [failed]
 */
function bucketLink({ start }, step, failed) {
  return link("/runs", { since: start, until: isoTime(Date.parse(start) / 1000 + step), failed: failed ? "true" : "" });
}

/** @param {Children[]} items @param {string} whenEmpty */
function preview(items, whenEmpty) {
  if (items.length === 0) return allClear(whenEmpty);
  return h("ul", { class: "list" }, items.slice(0, previewSize),
    items.length > previewSize && h("li", { class: "muted" }, `and ${number(items.length - previewSize)} more`));
}

/** @param {Connection[]} connections */
function failingItems(connections) {
  return [...failingServers(connections)].map(([id, group]) => h("li", { key: id },
    h("div", { class: "row spread" },
      h("a", { class: "truncate", href: link("/supervision", { q: group[0].url }) }, text(group[0].server || group[0].url)), badge(plural(group.length, "connection"), "bad")),
    facts(failingFor(group), lastTried(group[0])),
    h("p", { class: "muted" }, text(problemOf(group[0])))));
}

/** @param {RunRow[]} runs */
function waitingItems(runs) {
  return runs.map((run) => h("li", { key: run.run_id },
    h("a", { class: "truncate", href: runLink(run.run_id) }, text(run.input_preview || run.run_id)),
    facts(person(run.scope), `waiting for ${run.reason}`, h(RelativeTime, { at: run.changed_at }))));
}

/** @param {Bucket[]} buckets @param {number} step */
function charts(buckets, step) {
  const times = buckets.map((bucket) => Date.parse(bucket.start) / 1000);
  /** @typedef {Exclude<keyof Bucket, "start">} Metric */
  /** @param {Metric} metric */
  const total = (metric) => sum(buckets, (bucket) => bucket[metric]);
  /** @param {string} label @param {string} color @param {Metric} metric */
  const series = (label, color, metric) => ({ label, color, values: buckets.map((bucket) => bucket[metric] || null) });
  /** @param {boolean} [failed] */
  const intervals = (failed) => ({ times, step, open: (/** @type {number} */ i) => location.assign(bucketLink(buckets[i], step, failed)) });
  const latest = buckets.findLast((bucket) => bucket.p50_ms > 0);
  const rate = failureRate({ failed: total("failed"), finished: total("finished") });
  const counted = "including drafts, sub-agents and gateway calls";
  return h("div", { class: "columns" },
    chartPanel("Runs", number(total("runs")), counted,
      { ...intervals(), series: [series("Runs", "blue", "runs")], format: compact, integers: true }),
    chartPanel("Failures", number(total("failed")), `${rate} of finished Runs, ${counted}`,
      { ...intervals(true), series: [series("Failed or refused", "red", "failed")], format: compact, integers: true }),
    chartPanel("Latency", latest ? duration(latest.p50_ms) : none, "latest median, including waits",
      { ...intervals(), series: [series("p50", "blue", "p50_ms"), series("p95", "violet", "p95_ms")], format: duration, lines: true }),
    chartPanel("Spend", cost(total("cost")), `${compact(total("tokens"))} tokens${total("tokens") && !total("cost") ? ", without configured prices" : ""}`,
      { ...intervals(), series: [series("Cost", "teal", "cost")], format: shortMoney }));
}

/** @param {Bucket[]} buckets @param {number} step */
function chartData(buckets, step) {
  return h("details", { class: "panel" }, h("summary", null, "Chart data"),
    table("Chart data", buckets.filter((bucket) => bucket.runs > 0), (bucket) => bucket.start, [
      ["Interval", (bucket) => h("a", { href: bucketLink(bucket, step) }, time(bucket.start)), "main"],
      ["Runs", (bucket) => number(bucket.runs), "number"],
      ["Failed", (bucket) => (bucket.failed ? h("a", { href: bucketLink(bucket, step, true) }, number(bucket.failed)) : "0"), "number"],
      ["p50", (bucket) => duration(bucket.p50_ms), "number"],
      ["p95", (bucket) => duration(bucket.p95_ms), "number"],
      ["Tokens", (bucket) => number(bucket.tokens), "number"],
      ["Cost", (bucket) => cost(bucket.cost), "number"],
    ]));
}
