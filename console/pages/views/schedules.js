// The schedules that the signed-in user may read, or those of the user whom a delegate names.
import { diffBlock } from "../admin/diff.js";
import { useEditableList } from "../admin/shared.js";
import { actingFor, listSpecs, path, query, request, statusOf } from "../api.js";
import { none, scopeName } from "../format.js";
import { newIdempotencyKey, refresh, useIdempotency, useQuery } from "../hooks.js";
import { h, useRef, useState } from "../lib/preact.js";
import { runLink, setParams } from "../router.js";
import { confirmation } from "../ui/confirmation.js";
import { Button, DialogButton, Form, confirmButton, field, notify } from "../ui/controls.js";
import { Page, empty, loaded, noSpecs, notice, pager, table } from "../ui/layout.js";
import { person } from "../ui/person.js";
import { badge, statusBadge } from "../ui/status.js";
import { block, code, plain, text, time, zonedTime } from "../ui/text.js";

/** @typedef {{time: string, run_id?: string, status: string, reason?: string, warning_codes?: string[]}} ScheduledTime */
/**
 * @typedef {{id: string, scope: Scope, spec: string, input: string, metadata?: object, cron?: string, at?: string, time_zone: string,
 *   overlap: string, catch_up: string, status: string, paused_reason?: string, cannot_run?: string, delegate?: string,
 *   expires_at?: string, next: string[], recent: ScheduledTime[]}} Schedule
 */

const pollMS = 5000;

/** @param {ScheduledTime} one */
const outcome = ({ run_id: id, status }) => (id && status !== "starting" ? h("a", { href: runLink(id) }, statusBadge(status)) : badge(status));

/**
 * The table does not show a schedule's ID, so a confirmation names what it does show.
 * @param {Schedule} schedule
 */
const describe = ({ spec, scope, input }) => `the schedule of ${spec} for ${scopeName(scope)}, “${input.slice(0, 80)}”`;

/** @param {Schedule} schedule */
function stateOf({ status, paused_reason: reason, cannot_run: obstacle, expires_at: expiry }) {
  if (obstacle) return [badge("cannot run", "bad"), h("p", { class: "muted" }, text(obstacle))];
  return [
    badge(status, status === "paused" ? "warn" : "neutral"),
    reason ? h("p", { class: "muted" }, text(reason)) : expiry && h("p", { class: "muted" }, "expires ", time(expiry)),
  ];
}

/** @param {ViewProps} props */
export function Schedules({ caller, params: { user, tenant, before } }) {
  const isDelegate = caller.roles.includes("delegate");
  const actsFor = isDelegate ? user : undefined;
  const headers = actingFor(actsFor);
  const ownScope = { tenant: caller.scope.tenant, principal: actsFor || caller.scope.principal };
  const listed = tenant || (caller.roles.includes("operator") && !actsFor ? "*" : undefined);
  const list = useEditableList(async (signal) => {
    /** @type {(owner?: string) => Promise<{schedules: Schedule[], next?: string, isOwnTenantOnly?: boolean}>} */
    const load = async (owner) => (await request("GET", "/schedules" + query({ tenant: owner, after: before }), { headers, signal })).json();
    try {
      return await load(listed);
    } catch (error) {
      if (listed !== "*" || statusOf(error) !== 400) throw error;
      return { ...await load(), isOwnTenantOnly: true }; // a custom store lists one tenant at a time
    }
  }, [actsFor, tenant, before], pollMS);

  /** @param {Schedule} schedule */
  function actions(schedule) {
    const route = path`/schedules/${schedule.id}`;
    const owns = schedule.scope.tenant === ownScope.tenant && schedule.scope.principal === ownScope.principal;
    const mayStop = owns || caller.roles.includes("admin");
    /** @param {string} label @param {string} verb @param {string} done */
    const button = (label, verb, done) => h(Button, {
      key: verb, class: "small", "aria-label": `${label} ${schedule.id}`, singleClick: true,
      action: () => request("POST", `${route}/${verb}`, { headers }).then(() => notify(`${done} ${describe(schedule)}.`)).finally(refresh),
    }, label);
    return [
      h(DialogButton, { title: `History of ${schedule.id}`, class: "small", content: () => history(schedule) }, "History"),
      owns && h(RunNow, { key: "run", schedule, headers }),
      mayStop && schedule.status === "active" && button("Pause", "pause", "Paused"),
      owns && schedule.status === "paused" && button("Resume", "resume", "Resumed"),
      owns && schedule.status === "active" && (schedule.expires_at || schedule.cannot_run) && button("Renew", "resume", "Renewed"),
      owns && h(DialogButton, { title: `Edit ${schedule.id}`, class: "small", content: (close) => h(Editor, { schedule, headers, close }) }, "Edit"),
      mayStop && confirmButton("Delete", schedule.id, `This deletes ${describe(schedule)}. It will start no more Runs. Its Runs are kept.`,
        () => request("DELETE", route, { headers }).then(() => `Deleted ${describe(schedule)}.`)),
    ];
  }

  /** @param {() => void} close */
  const newEditor = (close) => h("div", { class: "stack" },
    h("p", null, "This schedule is for the tenant ", h("strong", null, text(ownScope.tenant)), ". Its Runs start as ", text(scopeName(ownScope)), "."),
    tenant && tenant !== ownScope.tenant && notice("It will not be a schedule of ", text(tenant), ". To create one, sign in as a user of that tenant."),
    h(Editor, { headers, close }));
  const create = h(DialogButton, { title: "New schedule", class: "primary", content: newEditor }, "New schedule");
  return h(Page, { title: "Schedules", subtitle: "Runs that start at set times.", actions: create },
    isDelegate && h(Form, { label: "Show", submit: async (values) => setParams({ user: values.user.trim() }) },
      field("User", h("input", { name: "user", autocomplete: "off", defaultValue: user }))),
    list.data?.isOwnTenantOnly && notice("Only the schedules of ", text(ownScope.tenant), " are shown, because this store lists one tenant at a time."),
    loaded(list, ({ schedules, next }) => [schedules.length === 0 ? empty("There are no schedules.") : table("Schedules", schedules, ({ id }) => id, [
      ["Spec", ({ spec, input }) => [text(spec), h("p", { class: "muted" }, text(input.slice(0, 80)))], "main"],
      ["Owner", ({ scope }) => person(scope, listed === "*" ? undefined : "bare")],
      ["When", ({ cron, at = "", time_zone: zone }) => (cron ? [code(cron), " ", text(zone)] : at && zonedTime(at, zone))],
      ["Status", stateOf],
      ["Next", (schedule) => (schedule.next.length > 0 && !schedule.cannot_run ? zonedTime(schedule.next[0], schedule.time_zone) : none)],
      ["Latest", ({ recent }) => (recent.length > 0 ? outcome(recent[0]) : none)],
      ["Actions", actions, "actions"],
    ]), pager(before, next)]));
}

// How long after a Run has started another click on "Run now" still means that Run.
const repeatMS = 3000;

/**
 * Starts a schedule's Run. A second click, or a retry after a lost response, has the same idempotency key.
 * @param {{schedule: Schedule, headers: Record<string, string>}} props
 */
function RunNow({ schedule: { id, spec }, headers }) {
  const last = useRef({ key: newIdempotencyKey(), expiresAt: Infinity });
  async function action() {
    if (performance.now() >= last.current.expiresAt) last.current = { key: newIdempotencyKey(), expiresAt: Infinity };
    const isRepeat = last.current.expiresAt !== Infinity;
    await request("POST", path`/schedules/${id}/run`, { headers: { ...headers, "Idempotency-Key": last.current.key } });
    if (!isRepeat) last.current.expiresAt = performance.now() + repeatMS;
    notify(isRepeat ? "The Run has already started." : `Started a Run of ${spec}.`);
    refresh();
  }
  return h(Button, { class: "small", "aria-label": `Run now ${id}`, action }, "Run now");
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
 * Returns what the editor can change, with a line for each setting.
 * @param {Schedule} schedule
 */
const settingsOf = ({ spec, input, cron = "", at = "", time_zone: zone, overlap, catch_up: catchUp }) =>
  `Spec: ${spec}\nInput: ${input}\nCron: ${cron}\nSingle time: ${at}\nTime zone: ${zone}\nOverlap: ${overlap}\nCatch up: ${catchUp}\n`;

/**
 * Creates a schedule, or replaces the settings of one and keeps its metadata. If the settings have changed since the editor opened,
 * the user must first accept the loss of that change.
 * @param {{schedule?: Schedule, headers: Record<string, string>, close: () => void}} props
 */
function Editor({ schedule: listed, headers, close }) {
  const [schedule] = useState(listed); // a poll must not change the fields
  const opened = schedule ? settingsOf(schedule) : "";
  const [replaced, setReplaced] = useState(opened);
  const specs = useQuery(listSpecs, []);
  const onlyOnce = useIdempotency();
  return loaded(specs, (published) => (published.length === 0 ? noSpecs() : h(Form, {
    label: "Save",
    async submit(values) {
      if (schedule) {
        const route = path`/schedules/${schedule.id}`;
        /** @type {Schedule} */
        const current = await (await request("GET", route, { headers })).json();
        setReplaced(settingsOf(current));
        if (![opened, replaced].includes(settingsOf(current))) return;
        await request("PUT", route, { body: { ...values, metadata: current.metadata }, headers });
      } else {
        await request("POST", "/schedules", { body: values, headers: { ...headers, ...onlyOnce(values) } });
      }
      notify(`Saved the schedule of ${values.spec}.`);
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
  field("Catch up", line("catch_up", schedule?.catch_up ?? "1h"), "How late a Run may start after downtime."),
  replaced !== opened && confirmation(replaced, "This schedule has changed since you opened it. Saving undoes the changes below, unless you make them here too.",
    "Replace the changed schedule", diffBlock(opened, replaced, "Changes since you opened it")))));
}
