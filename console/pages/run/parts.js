// The images and files of a message. They are fetched with the token and shown as blob URLs.
import { path } from "../api.js";
import { plural } from "../format.js";
import { h } from "../lib/preact.js";
import { Button, DialogButton } from "../ui/controls.js";
import { icon } from "../ui/layout.js";
import { Picture, Preview, canPreview, download, imageTypes } from "../ui/preview.js";
import { facts, plain, text } from "../ui/text.js";

/** @param {string} run @param {Part} part */
const routeOf = (run, part) => path`/runs/${run}/parts/${part.digest}`;

/** @param {string} route @param {string} name @param {string} type */
export const previewButton = (route, name, type) => canPreview(type) &&
  h(DialogButton, { title: `Preview ${plain(name)}`, class: "quiet small", content: () => h(Preview, { route, name, type }) }, "Preview");

/** @param {Part} part */
export const nameOf = (part) => part.name ?? (part.type === "image" ? "Image" : "File");

/** @param {Part} part */
const isAttachment = (part) => part.type === "image" || part.type === "file";

/** @param {string} run @param {Part[]} [parts] */
export function attachments(run, parts = []) {
  return parts.filter(isAttachment).map((part) => h("figure", null,
    imageTypes.has(part.media_type) && h(Picture, { route: routeOf(run, part), name: part.name ?? "Attachment", type: part.media_type }),
    h("figcaption", { class: "row" }, icon("paperclip"), facts(text(nameOf(part))),
      !imageTypes.has(part.media_type) && previewButton(routeOf(run, part), part.name ?? "attachment", part.media_type),
      h(Button, { class: "quiet small", action: () => download(routeOf(run, part), part.name ?? "attachment") }, "Download"))));
}

/** @param {string} run @param {{path: string}} file */
const fileRoute = (run, file) => path`/runs/${run}` + file.path.split("/").map(encodeURIComponent).join("/");

/**
 * Returns the files that a Run has produced, each with a button that downloads it.
 * @param {Run} run
 */
export const producedFiles = ({ run_id: run, files = [] }) => fileRows(run, files);

/**
 * Returns the files that a waiting call will send to its server. Those of a sub-agent's call are in that agent's Run.
 * A group's member cannot open them.
 * @param {Run} run @param {Wait} wait
 */
export function sentFiles(run, { origin, sent_files: sent = [] }) {
  const files = new Map(sent.map((file) => [file.path, { ...file, media_type: file.media_type ?? "" }]));
  const rows = run.only_waits ? [...files.values()].map(closedFileRow) : fileRows(origin?.run_id ?? run.run_id, [...files.values()]);
  return files.size > 0 && [h("p", { class: "label" }, "Sends ", plural(files.size, "file")), rows];
}

/** @param {{path: string, size: number}} file */
function closedFileRow(file) {
  return h("div", { class: "row", key: file.path }, icon("paperclip"),
    facts(text(file.path.slice("/files/".length)), plural(file.size, "byte"), "its content is private"));
}

/** @param {string} run @param {{path: string, size: number, media_type: string}[]} files */
function fileRows(run, files) {
  return files.map((file) => {
    const name = file.path.slice("/files/".length);
    const action = () => download(fileRoute(run, file), name.slice(name.lastIndexOf("/") + 1));
    return h("div", { class: "row", key: file.path }, icon("paperclip"), facts(text(name), plural(file.size, "byte")),
      previewButton(fileRoute(run, file), name, file.media_type),
      h(Button, { class: "quiet small", "aria-label": `Download ${plain(name)}`, action }, "Download"));
  });
}

/** @typedef {import("../ui/preview.js").Props} LinkedFile */

/**
 * Returns the last image that one of a Run's calls has returned or written to a file, together with that call. It skips a file
 * that a later call has replaced or deleted.
 * @param {string} run @param {RecordOf<"tool_call_finished">[]} calls
 * @returns {{call: RecordOf<"tool_call_finished">, image: LinkedFile} | undefined}
 */
export function lastImage(run, calls) {
  const name = "the latest image";
  const changed = new Set();
  for (const call of calls.toReversed()) {
    const part = call.parts?.findLast((one) => imageTypes.has(one.media_type));
    if (part) return { call, image: { route: routeOf(run, part), name, type: part.media_type } };
    const file = call.files?.findLast((one) => imageTypes.has(one.media_type) && !one.deleted && !changed.has(one.path));
    if (file) return { call, image: { route: fileRoute(run, file), name, type: file.media_type } };
    for (const other of call.files ?? []) changed.add(other.path);
  }
  return undefined;
}

/**
 * @typedef {object} Files The files to which a response can link.
 * @property {(path: string) => LinkedFile | undefined} find
 * @property {string} version It changes whenever find may return something else.
 */

/**
 * Returns what an attachment's name has in common with the name under which it is saved. Saving replaces some punctuation,
 * and adds a number if the name is taken: the second "a:b.png" becomes "a_b-2.png".
 * @param {string} name
 */
const looseName = (name) => name.normalize().replace(/^.*[/\\]/s, "").replace(/(-\d+)+(?=\.[^.]*$|$)/, "").replace(/[^\p{L}\p{N}]/gu, "");

/**
 * Returns the attachments and the produced files of consecutive Runs. A later file replaces an earlier one with its path.
 * Only the runtime knows which of two attachments with one name has which path, so those are downloaded by their path.
 * @param {Run[]} runs @returns {Files}
 */
export function filesOf(runs) {
  /** @type {Map<string, LinkedFile>} */
  const produced = new Map();
  /** @type {LinkedFile[]} */
  const attached = [];
  for (const run of runs) {
    for (const part of [run, ...run.messages ?? []].flatMap((said) => said.attachments ?? [])) {
      if (!part.name) continue;
      attached.push({ route: routeOf(run.run_id, part), name: part.name, type: part.media_type });
      produced.delete("/files/" + part.name); // the agent may have deleted that file, and so freed its path
    }
    for (const file of run.files ?? []) {
      produced.set(file.path, { route: fileRoute(run.run_id, file), name: file.path.slice(file.path.lastIndexOf("/") + 1), type: file.media_type });
    }
  }
  /** @param {string} wanted */
  function findAttachment(wanted) {
    const name = /^\/files\/(?!\.+$)([^/\\]+)$/.exec(wanted)?.[1];
    if (!name) return undefined;
    const namesake = attached.findLast((file) => file.name === name);
    const similar = namesake ?? attached.find((file) => looseName(file.name) === looseName(name));
    // An agent without file tools saves no attachments, but can still mention one by its name.
    return similar && { route: fileRoute(runs[runs.length - 1].run_id, { path: wanted }), fallback: namesake?.route, name, type: similar.type };
  }
  return {
    find: (wanted) => produced.get(wanted) ?? findAttachment(wanted),
    version: [...produced.values(), ...attached].map(({ route }) => route).join(),
  };
}
