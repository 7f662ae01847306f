// The log of administrative changes.
import { none } from "../format.js";
import { h } from "../lib/preact.js";
import { Page, empty, table } from "../ui/layout.js";
import { person } from "../ui/person.js";
import { code, plain, text, time } from "../ui/text.js";
import { useList } from "./shared.js";

const shortenHashes = (detail = "") => detail.replace(/\b([0-9a-f]{12})[0-9a-f]{52}\b/g, "$1");

/** @param {ViewProps} props */
export function Audit({ params: { tenant, before } }) {
  return h(Page, { title: "Audit log", subtitle: "Administrative changes and relabeled tools, newest first." },
    useList("/audit", "records", { tenant, before }, empty("No changes are recorded."), (/** @type {AuditRecord[]} */ records) =>
      table("Audit log", records, (record) => String(record.id), [
        ["Time", (record) => time(record.at)],
        ["Actor", (record) => person(record.actor)],
        ["Action", (record) => code(record.action)],
        ["Tenant", (record) => (record.tenant === "*" ? "all" : text(record.tenant))],
        ["Target", (record) => text(record.target || none)],
        ["Detail", (record) => h("span", { class: "muted", title: plain(record.detail ?? "") }, text(shortenHashes(record.detail))), "main"],
      ])));
}
