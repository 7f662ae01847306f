// Forms for the input that an MCP server requests during a call. The runtime validates the answer.
import { h } from "../lib/preact.js";
import { Button, Form, field } from "../ui/controls.js";
import { exactJSON } from "../ui/json.js";
import { errorBox } from "../ui/layout.js";
import { block, plain, text } from "../ui/text.js";
import { useUnsavedEdits } from "../unsaved.js";
import { isForClient } from "./trace.js";

/** @typedef {{view: Children, read: (data: FormData) => unknown}} Control */

/** @param {{wait: Wait, decide: import("./wait.js").Decide}} props */
export function AnswerForm({ wait, decide }) {
  const { markEdited, markSaved } = useUnsavedEdits();
  const requests = Object.entries(wait.input?.requests ?? {}).map(([key, { params }], i) => ({ key, control: request(params, String(i), wait.kind === "question") }));
  const decline = () => decide({ operation: "answer", fields: { decline: true } }, "Request declined.").then(markSaved);
  return h(Form, {
    label: "Send",
    isGuarded: true,
    submit(_, data) {
      const answer = Object.fromEntries(requests.map(({ key, control }) => [key, { action: "accept", content: control.read(data) }]));
      return decide({ operation: "answer", fields: { answer } }, "Answer sent.").then(markSaved);
    },
    extra: h(Button, { isGuarded: true, action: decline }, "Decline"),
  },
  purpose(wait), h("div", { class: "stack", onInput: markEdited }, requests.map(({ control }) => control.view)));
}

/** @param {Wait} wait */
function purpose(wait) {
  if (wait.kind === "elicitation") return h("p", { class: "muted" }, text(wait.server ?? ""), " requests this input. Your answer is sent to that server.");
  if (!isForClient(wait)) return h("p", { class: "muted" }, "The agent asks this. Your answer is sent to its model.");
  return [
    h("p", { class: "muted" }, "The application that started this Run executes this tool and returns its result. If it cannot, you can enter a result for the model."),
    wait.arguments && [h("h3", { class: "label" }, "Arguments"), block(wait.arguments, `Arguments of ${wait.name}`, exactJSON)],
  ];
}

/** @param {InputRequest} params @param {string} prefix @param {boolean} isQuestion @returns {Control} */
function request(params, prefix, isQuestion) {
  const message = text(params.message || "Input requested");
  if (params.mode === "url") return { view: [h("p", null, message), externalLink(params.url)], read: () => undefined };
  const { required = [], properties = {} } = params.requestedSchema;
  const fields = Object.entries(properties).map(([key, schema], i) => {
    const name = `${prefix}-${i}`;
    return { key, control: isQuestion && schema.examples ? openChoice(schema.examples.map(String), name) : input(schema.title || key, schema, required.includes(key), name) };
  });
  return {
    view: h("fieldset", { class: "stack" }, h("legend", { class: "verbatim" }, message), fields.map(({ control }) => control.view)),
    read: (data) => Object.fromEntries(fields.map(({ key, control }) => [key, control.read(data)])),
  };
}

/**
 * Shows the full URL before the user opens it. The runtime accepts only HTTPS and loopback URLs.
 * @param {string} url
 */
function externalLink(url) {
  const { hostname, href } = new URL(url);
  return [
    h("a", { href, target: "_blank", rel: "noopener noreferrer" }, text(href)),
    /(^|\.)xn--/.test(hostname) && errorBox("This host name contains international characters and may imitate a familiar one."),
  ];
}

/** @type {(event: Event, key: string) => any} */
const element = (event, key) => /** @type {HTMLInputElement} */ (event.target).form?.elements.namedItem(key);

/**
 * Offers the options of ask_user, and a field for any other answer. Typing in that field selects it.
 * @param {string[]} options @param {string} name @returns {Control}
 */
function openChoice(options, name) {
  const ownName = `${name}-own`;
  /** @type {(value: string, caption: Children) => Children} */
  const radio = (value, caption) => h("label", { class: "check" }, h("input", { type: "radio", name, value, required: true, onChange }), caption);
  /** @param {Event} event */
  function onChange(event) {
    element(event, ownName).required = element(event, name).value === "own";
  }
  /** @param {Event} event */
  function onInput(event) {
    element(event, name).value = "own";
    onChange(event);
  }
  return {
    view: h("fieldset", null, h("legend", null, "Answer"), options.map((option, i) => radio(String(i), text(option))), radio("own", "Something else"),
      field("Your own answer", h("input", { type: "text", name: ownName, dir: "auto", onInput }))),
    read: (data) => (data.get(name) === "own" ? String(data.get(ownName)) : options[Number(data.get(name))]),
  };
}

/** @param {Schema} schema */
function choices(schema) {
  if (schema.enum) return schema.enum.map((value, i) => ({ value, title: schema.enumNames?.[i] ?? String(value) }));
  return (schema.oneOf ?? schema.anyOf ?? []).map((one) => ({ value: one.const, title: one.title ?? String(one.const) }));
}

// A required choice shows all of its options, up to this many.
const maxRadios = 10;

/** @type {Record<string, string>} */
const inputTypes = { email: "email", uri: "url", date: "date" };

/** @param {string} title @param {Schema} schema @param {boolean} required @param {string} name @returns {Control} */
function input(title, schema, required, name) {
  const label = [text(title), !required && h("span", { class: "muted" }, " (optional)")];
  const hint = schema.description && text(schema.description);
  const options = choices(schema.items ?? schema);
  /** @type {(caption: Children, value: number, checked: boolean) => Children} */
  const checkbox = (caption, value, defaultChecked) => h("label", { class: "check" }, h("input", { type: "checkbox", name, value, defaultChecked }), caption);
  /** @type {(control: Children, parse: (value: string) => unknown) => Control} */
  const single = (control, parse) => ({
    view: field(label, control, hint),
    read: (data) => (data.get(name) ? parse(String(data.get(name))) : undefined),
  });
  if (schema.type === "boolean") {
    return { view: h("div", null, checkbox(label, 1, schema.default === true), h("p", { class: "muted" }, hint)), read: (data) => data.has(name) };
  }
  if (schema.type === "array") {
    return {
      view: h("fieldset", null, h("legend", null, label), h("p", { class: "muted" }, hint),
        options.map((option, i) => checkbox(text(option.title), i, [schema.default].flat().includes(option.value)))),
      read(data) {
        const chosen = data.getAll(name).map((i) => options[Number(i)].value);
        // An empty list would violate minItems. Without minItems it is an answer, which overrides a default.
        return chosen.length === 0 && !required && schema.minItems ? undefined : chosen;
      },
    };
  }
  if (options.length > 0 && options.length <= maxRadios && required) {
    return {
      view: h("fieldset", null, h("legend", null, label), h("p", { class: "muted" }, hint), options.map((option, i) => h("label", { class: "check" },
        h("input", { type: "radio", name, value: i, required, defaultChecked: option.value === schema.default }), text(option.title)))),
      read: (data) => options[Number(data.get(name))].value,
    };
  }
  if (options.length > 0) {
    return single(h("select", { name, required }, h("option", { value: "" }, required ? "Choose" : "None"),
      options.map((option, i) => h("option", { value: i, selected: option.value === schema.default }, plain(option.title)))),
    (i) => options[Number(i)].value);
  }
  const common = { name, required, defaultValue: String(schema.default ?? "") };
  if (schema.type === "string") {
    return single(h("input", {
      ...common, type: inputTypes[schema.format ?? ""] ?? "text", dir: "auto", minLength: schema.minLength, maxLength: schema.maxLength,
      placeholder: schema.format === "date-time" ? "2026-12-31T12:00:00Z" : undefined,
    }), String);
  }
  return single(h("input", { ...common, type: "number", min: schema.minimum, max: schema.maximum, step: schema.type === "integer" ? 1 : "any" }), Number);
}
