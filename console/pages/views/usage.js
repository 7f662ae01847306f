// Model usage, cost and budgets. These totals include Runs that have been deleted. Days are those of UTC.
import { seesOthers } from "../admin/shared.js";
import { get, listGroups, query } from "../api.js";
import { cacheShare, compact, cost, money, none, number, plural, scopeName, shortMoney, sum } from "../format.js";
import { useQuery } from "../hooks.js";
import { h } from "../lib/preact.js";
import { link, linkWith, setParams } from "../router.js";
import { isOwn } from "../run/held.js";
import { chartPanel } from "../ui/chart.js";
import { select, valueOf } from "../ui/controls.js";
import { Page, Panel, empty, errorBox, loaded, table } from "../ui/layout.js";
import { person } from "../ui/person.js";
import { badge } from "../ui/status.js";
import { plain, text } from "../ui/text.js";
import { Totals } from "./totals.js";

const dimensions = /** @type {const} */ ([["spec", "Spec"], ["tenant", "Tenant"], ["model", "Model"], ["day", "Day (UTC)"]]);

const dayMS = 86_400_000;
const maxDays = 1000;
const maxUsers = 100;

/** @param {number} ms */
const dayOf = (ms) => new Date(ms).toISOString().slice(0, 10);

/** @param {string} day @param {number} count */
const addDays = (day, count) => dayOf(Date.parse(day) + count * dayMS);

/** @param {string} day */
const monthStart = (day) => day.slice(0, 8) + "01";

/** @param {string} today @returns {{label: string, from: string, to: string}[]} */
function presets(today) {
  const lastMonthEnd = addDays(monthStart(today), -1);
  return [
    ...[31, 7, 90].map((count) => ({ label: `Last ${count} days`, from: addDays(today, 1 - count), to: today })),
    { label: "This month", from: monthStart(today), to: today },
    { label: "Last month", from: monthStart(lastMonthEnd), to: lastMonthEnd },
  ];
}

/**
 * Lists the days of an inclusive range, and throws if the range is invalid.
 * @param {string} from @param {string} to
 */
function daysOf(from, to) {
  const invalid = [from, to].find((day) => !Number.isFinite(Date.parse(day)) || dayOf(Date.parse(day)) !== day);
  if (invalid !== undefined) throw new Error(`"${invalid}" is not a date, such as 2026-01-31.`);
  const length = (Date.parse(to) - Date.parse(from)) / dayMS + 1;
  if (length < 1) throw new Error("The first day is after the last day.");
  if (length > maxDays) throw new Error(`Choose a range of at most ${number(maxDays)} days.`);
  return Array.from({ length }, (_, i) => addDays(from, i));
}

/** @type {(params: Params, signal: AbortSignal) => Promise<UsageReport>} */
const getUsage = (params, signal) => get("/usage" + query(params), signal);

/** @param {ViewProps} props */
export function UsageView({ caller, params }) {
  const today = dayOf(Date.now());
  const choices = presets(today);
  const { tenant, by, from = choices[0].from, to = today } = params;
  const [dimension, title] = dimensions.find(([name]) => name === by) ?? dimensions[0];
  const report = useQuery(async (signal) => {
    const days = daysOf(from, to);
    const range = { tenant, since: from, until: addDays(to, 1) };
    const [groups, daily] = await Promise.all([dimension, "day"].map((group_by) => getUsage({ ...range, group_by }, signal)));
    return { ...groups, days, daily: daily.usage };
  }, [tenant, dimension, from, to], 30_000);
  const month = useQuery((signal) => getUsage({ tenant, since: monthStart(today), group_by: "tenant,day" }, signal), [tenant, today], 30_000);
  /** @type {(label: string, name: string, value: string) => Children} */
  const date = (label, name, value) => h("input", {
    type: "date", "aria-label": label, value, onChange: (/** @type {Event} */ event) => valueOf(event) && setParams({ from, to, [name]: valueOf(event) }),
  });
  const preset = choices.find((one) => one.from === from && one.to === to)?.label ?? "Custom range";
  const actions = [
    select("Date range", preset, choices.map(({ label }) => [label]), (label) => {
      const chosen = choices.find((one) => one.label === label);
      setParams({ from: chosen?.from, to: chosen?.to });
    }),
    date("First day", "from", from), date("Last day", "to", to),
  ];
  const groupBy = select("Group by", by === "user" ? by : dimension, [...dimensions.map(([name, label]) => [name, `By ${label}`]), ["user", "By User"]],
    (name) => setParams({ by: name }));
  return h(Page, { title: "Usage", subtitle: "Model usage by UTC day, including deleted Runs.", actions },
    month.data ? budgets(month.data, today) : !report.error && errorBox(month.error),
    h(Totals, { key: tenant, caller, tenant }),
    loaded(report, ({ usage, total, days, daily }) => (usage.length === 0 ? empty("No model usage is recorded in this period.") : [
      charts(days, daily, total),
      h(Panel, { title: "Breakdown", aside: groupBy },
        by === "user" ? h(Users, { caller, range: { tenant, since: from, until: addDays(to, 1) } }) : breakdown(usage, dimension, title)),
    ])));
}

/** @param {UsageRow} total */
function costNote({ cost: priced, unpriced_requests: unpriced }) {
  if (unpriced) return `without ${plural(unpriced, "request")} to models that have no price`;
  return priced ? "" : "no prices are configured";
}

/** @param {string[]} days @param {UsageRow[]} rows @param {UsageRow} total */
function charts(days, rows, total) {
  const byDay = new Map(rows.map((row) => [row.day, row]));
  const shared = {
    // The chart labels local times, so each UTC day is drawn at the local midnight of the same date.
    times: days.map((day) => Date.parse(day + "T00:00") / 1000), step: dayMS / 1000, daily: true,
    open: (/** @type {number} */ i) => location.assign(linkWith({ from: days[i], to: days[i] })),
  };
  /** @param {string} label @param {string} color @param {"cost" | "tokens"} metric */
  const series = (label, color, metric) => [{ label, color, values: days.map((day) => byDay.get(day)?.[metric] || null) }];
  return h("div", { class: "columns" },
    chartPanel("Cost", cost(total.cost), costNote(total), { ...shared, series: series("Cost", "teal", "cost"), format: shortMoney }),
    chartPanel("Tokens", number(total.tokens), `in ${plural(total.requests, "request")}`, { ...shared, series: series("Tokens", "blue", "tokens"), format: compact }));
}

/** @param {UsageRow[]} usage @param {typeof dimensions[number][0]} dimension @param {string} title */
function breakdown(usage, dimension, title) {
  /** @param {UsageRow} row */
  const nameOf = (row) => [row.endpoint, row[dimension]].filter(Boolean).join(" / ") || none;
  return table("Usage", dimension === "day" ? usage : usage.toSorted((a, b) => b.cost - a.cost || b.tokens - a.tokens), nameOf, [
    [title, (row) => text(nameOf(row)), "main"],
    ["Requests", (row) => number(row.requests), "number"],
    ["Uncached input", (row) => number(row.input_tokens), "number"],
    ["Cache reads", (row) => number(row.cache_read_tokens), "number"],
    ["Cache writes", (row) => number(row.cache_write_tokens), "number"],
    ["Input from cache", (row) => cacheShare({ input: row.input_tokens, cache_read: row.cache_read_tokens, cache_write: row.cache_write_tokens }), "number"],
    ["Output tokens", (row) => number(row.output_tokens), "number"],
    ["Cost", (row) => cost(row.cost), "number"],
  ]);
}

/** @param {Group} user */
const userName = ({ tenant = "", principal = "" }) => scopeName({ tenant, principal });

/**
 * Lists the most expensive users. The daily totals identify no user, so this is computed from the stored Runs.
 * @param {{caller: Caller, range: Params}} props
 */
function Users({ caller, range }) {
  const users = useQuery((signal) => listGroups({ ...range, group_by: "principal", limit: maxUsers }, signal), [range], 60_000);
  /** @param {Group} user */
  function userLink({ tenant = "", principal = "" }) {
    const scope = { tenant, principal };
    // The list of Runs cannot select those without a user, and has only their own for a caller who does not see others.
    const isListed = principal !== "" && (seesOthers(caller) || isOwn({ scope }, caller));
    return isListed ? h("a", { href: link("/runs", { ...range, ...scope, kind: "agent" }) }, person(scope)) : person(scope);
  }
  return loaded(users, (rows) => [
    table("Usage by user", rows, userName, [
      ["User", userLink, "main"],
      ["Runs", (user) => number(user.runs), "number"],
      ["Failed", (user) => number(user.failed), "number"],
      ["Tokens", (user) => number(user.tokens), "number"],
      ["Cost", (user) => cost(user.cost), "number"],
    ]),
    h("p", { class: "muted padded" }, rows.length === maxUsers && `These are the ${maxUsers} most expensive users. `,
      "This table counts the stored Runs that started in the period, so it omits deleted Runs.",
      !seesOthers(caller) && " To open the Runs of another user, you need the approver role."),
  ]);
}

/**
 * Shows how much of each limit is used, whatever the selected range. The most used limits come first.
 * @param {UsageReport} month This month's usage by tenant and day. @param {string} today
 */
function budgets({ usage, budgets: all = {} }, today) {
  const byTenant = Map.groupBy(usage, (row) => row.tenant);
  const limits = Object.entries(all).flatMap(([tenant, { daily, monthly }]) => {
    const rows = byTenant.get(tenant) ?? [];
    return [...allowance(tenant, "today", daily, rows.filter((row) => row.day === today)), ...allowance(tenant, "this month", monthly, rows)];
  }).toSorted((a, b) => b.share - a.share);
  const perUser = Object.entries(all).flatMap(([tenant, { per_user: user }]) => [
    ...allowance(tenant, "per day", user?.daily, []), ...allowance(tenant, "per month", user?.monthly, []),
  ]);
  if (limits.length + perUser.length === 0) return h("p", { class: "muted" }, "No budget limits this usage. A tenant's policy can set one.");
  return [limits.length > 0 && tenantBudgets(limits), perUser.length > 0 && userBudgets(perUser)];
}

/** @typedef {ReturnType<typeof allowance>[number]} Limit */

/**
 * Lists the limits that apply to each user separately. The report has no usage per user, so none is shown.
 * @param {Limit[]} limits
 */
function userBudgets(limits) {
  return h(Panel, { title: "Budget per user" }, table("Budget per user", limits, ({ tenant, name }) => `${tenant} ${name}`, [
    ["Tenant", ({ tenant }) => text(tenant)],
    ["Limit", ({ name }) => name, "main"],
    ["Amount", ({ maximum }) => `${maximum} for each user`, "number"],
  ]));
}

/** @param {Limit[]} limits */
function tenantBudgets(limits) {
  return h(Panel, { title: "Budget" }, h("div", { class: "budgets" }, table("Budget", limits, ({ tenant, name }) => `${tenant} ${name}`, [
    ["Tenant", ({ tenant }) => text(tenant)],
    ["Limit", ({ name }) => name],
    ["Used", ({ tenant, name, share }) => h("div", { class: "row" },
      h("meter", { class: "grow", value: share, low: 0.8, high: 0.999, optimum: 0, "aria-label": plain(`${name}, ${tenant}`) }),
      h("span", { class: "share number" }, share < 1 ? `${Math.floor(100 * share)}%` : badge("used up", "bad"))), "main"],
    ["Amount", ({ used, maximum }) => `${used} of ${maximum}`, "number"],
  ])));
}

/** @param {string} tenant @param {string} period @param {Allowance | undefined} limits @param {UsageRow[]} rows */
function allowance(tenant, period, limits, rows) {
  return /** @type {const} */ ([["Cost", "cost", money], ["Tokens", "tokens", number]]).flatMap(([title, metric, format]) => {
    const limit = limits?.[`max_${metric}`];
    if (limit === undefined) return [];
    const used = sum(rows, (row) => row[metric]);
    const share = limit ? used / limit : 1; // a limit of 0 permits no request
    return [{ tenant, name: `${title} ${period}`, share, used: format(used), maximum: format(limit) }];
  });
}
