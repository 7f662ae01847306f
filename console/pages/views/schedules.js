// The schedules that the signed-in user may read, or those of the user whom a delegate names.
import { listSpecs, path, query, request } from "../api.js";
import { none } from "../format.js";
import { refresh, useQuery } from "../hooks.js";
import { h } from "../lib/preact.js";
import { runLink, setParams } from "../router.js";
import { Button, DialogButton, Form, confirmButton, field, notify } from "../ui/controls.js";
import { Page, empty, loaded, noSpecs, pager, table } from "../ui/layout.js";
import { person } from "../ui/person.js";
import { badge, statusBadge } from "../ui/status.js";
import { block, code, plain, text, time, zonedTime } from "../ui/text.js";

/** @typedef {{time: string, run_id?: string, status: string, reason?: string, warning_codes?: string[]}} ScheduledTime */
/**
 * @typedef {{id: string, scope: Scope, spec: string, input: string, metadata?: object, cron?: string, at?: string, time_zone: string,
 *   overlap: string, catch_up: string, status: string, paused_reason?: string, expires_at?: string, next: string[], recent: ScheduledTime[]}} Schedule
 */

const pollMS = 5000;

/** @param {ScheduledTime} one */
const outcome = ({ run_id: id, status }) => (id && status !== "starting" ? h("a", { href: runLink(id) }, statusBadge(status)) : badge(status));

/** @param {ViewProps} props */
export function Schedules({ caller, params: { user, tenant, before } }) {
  const isDelegate = caller.roles.includes("delegate");
  const actsFor = isDelegate ? user : undefined;
  /** @type {Record<string, string>} */
  const headers = actsFor ? { [caller.principal_header ?? ""]: actsFor } : {};
  const list = useQuery(async (signal) => {
    /** @type {{schedules: Schedule[], next?: string}} */
    const page = await (await request("GET", "/schedules" + query({ tenant, after: before }), { headers, signal })).json();
    return page;
  }, [actsFor, tenant, before], pollMS);

  /** @param {Schedule} schedule */
  function actions(schedule) {
    const route = path`/schedules/${schedule.id}`;
    const owns = schedule.scope.tenant === caller.scope.tenant && schedule.scope.principal === (actsFor || caller.scope.principal);
    const mayStop = owns || caller.roles.includes("admin");
    /** @param {string} label @param {string} verb */
    const button = (label, verb) => h(Button, {
      key: verb, class: "small", "aria-label": `${label} ${schedule.id}`, action: () => request("POST", `${route}/${verb}`, { headers }).then(refresh),
    }, label);
    return [
      h(DialogButton, { title: `History of ${schedule.id}`, class: "small", content: () => history(schedule) }, "History"),
      owns && button("Run now", "run"),
      mayStop && schedule.status === "active" && button("Pause", "pause"),
      owns && schedule.status === "paused" && button("Resume", "resume"),
      owns && schedule.status === "active" && schedule.expires_at && button("Renew", "resume"),
      owns && h(DialogButton, { title: `Edit ${schedule.id}`, class: "small", content: (close) => h(Editor, { schedule, headers, close }) }, "Edit"),
      mayStop && confirmButton("Delete", schedule.id, "It will start no more Runs. Its Runs are kept.", () => request("DELETE", route, { headers })),
    ];
  }

  const create = h(DialogButton, { title: "New schedule", class: "primary", content: (close) => h(Editor, { headers, close }) }, "New schedule");
  return h(Page, { title: "Schedules", subtitle: "Runs that start at set times.", actions: create },
    isDelegate && h(Form, { label: "Show", submit: async (values) => setParams({ user: values.user.trim() }) },
      field("User", h("input", { name: "user", autocomplete: "off", defaultValue: user }))),
    loaded(list, ({ schedules, next }) => [schedules.length === 0 ? empty("There are no schedules.") : table("Schedules", schedules, ({ id }) => id, [
      ["Spec", ({ spec, input }) => [text(spec), h("p", { class: "muted" }, text(input.slice(0, 80)))], "main"],
      ["Owner", ({ scope }) => person(scope, "bare")],
      ["When", ({ cron, at = "", time_zone: zone }) => (cron ? [code(cron), " ", text(zone)] : zonedTime(at, zone))],
      ["Status", ({ status, paused_reason: reason, expires_at: expiry }) => [
        badge(status, status === "paused" ? "warn" : "neutral"),
        reason ? h("p", { class: "muted" }, text(reason)) : expiry && h("p", { class: "muted" }, "expires ", time(expiry)),
      ]],
      ["Next", (schedule) => (schedule.next.length > 0 ? zonedTime(schedule.next[0], schedule.time_zone) : none)],
      ["Latest", ({ recent }) => (recent.length > 0 ? outcome(recent[0]) : none)],
      ["Actions", actions, "actions"],
    ]), pager(before, next)]));
}

/** @param {Schedule} schedule */
function history({ input, recent }) {
  return [block(input, "Input"), recent.length === 0 ? empty("No time has come yet.") : table("Recent times", recent, (one) => one.time, [
    ["Time", (one) => time(one.time)],
    ["Status", outcome],
    ["Warnings", ({ warning_codes: codes }) => codes?.map((one) => [badge(one, "warn"), " "]) ?? none],
    ["Reason", ({ reason }) => (reason ? text(reason) : none)],
  ])];
}

/** @param {string} name @param {string[]} values @param {string} [chosen] */
const choice = (name, values, chosen) => h("select", { name }, values.map((value) => h("option", { value, defaultSelected: value === chosen }, plain(value))));

/** @param {string} name @param {string} [defaultValue] */
const line = (name, defaultValue) => h("input", { name, autocomplete: "off", defaultValue });

/**
 * Creates a schedule, or replaces the settings of one and keeps its metadata.
 * @param {{schedule?: Schedule, headers: Record<string, string>, close: () => void}} props
 */
function Editor({ schedule, headers, close }) {
  const specs = useQuery(listSpecs, []);
  return loaded(specs, (published) => (published.length === 0 ? noSpecs() : h(Form, {
    label: "Save",
    async submit(values) {
      const body = { ...values, metadata: schedule?.metadata };
      await request(schedule ? "PUT" : "POST", schedule ? path`/schedules/${schedule.id}` : "/schedules", { body, headers });
      notify("Saved the schedule.");
      close();
      refresh();
    },
  },
  field("Spec", choice("spec", [...new Set([...(schedule ? [schedule.spec] : []), ...published.map(({ name }) => name)])], schedule?.spec)),
  field("Input", h("textarea", { name: "input", required: true, rows: 4, defaultValue: schedule?.input })),
  field("Cron", line("cron", schedule?.cron), ["For example, ", code("0 8 * * 1-5"), " is every weekday at 8:00."]),
  field("Single time", line("at", schedule?.at), ["Instead of cron, as in ", code("2030-01-31T08:00:00+01:00"), "."]),
  field("Time zone", line("time_zone", schedule?.time_zone ?? Intl.DateTimeFormat().resolvedOptions().timeZone)),
  field("Overlap", choice("overlap", ["queue", "skip", "allow"], schedule?.overlap), "What happens while an earlier Run is unfinished."),
  field("Catch up", line("catch_up", schedule?.catch_up ?? "1h"), "How late a Run may start after downtime."))));
}
