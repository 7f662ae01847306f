import { checkOptions, schemaOf } from "./definition.js";
import { PsychError } from "./errors.js";
import type { Schemas } from "./transport.js";

/** Throw or return it in a function to report a failure whose text the model may read. */
export class ToolError extends PsychError {}

/** The call that a function executes. The library sets every field. */
export interface ToolCall {
  runId: string;
  callId: string;
  /** A key that no other call has. callId alone is unique only within its Run. */
  idempotencyKey: string;
  /** The tenant of the Run's user. */
  tenant?: string;
  /** The Run's user. */
  principal?: string;
  /**
   * Is aborted if the Run is cancelled or no longer waits for this call. The signal that was passed to events() or result()
   * aborts it only for a read-only function, so a write needs its own timeout.
   */
  signal?: AbortSignal;
}

type Validated<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly { readonly message: string; readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] }[] };

/** The part of https://standardschema.dev that a tool uses. Zod, Valibot and ArkType implement it. */
export interface StandardSchema<Output = unknown> {
  readonly "~standard": {
    readonly vendor?: string;
    readonly validate: (value: unknown) => Validated<Output> | Promise<Validated<Output>>;
    readonly types?: { readonly output: Output };
    readonly jsonSchema?: {
      readonly input: (options: { readonly target: "draft-2020-12"; readonly libraryOptions?: Record<string, unknown> }) => Record<string, unknown>;
    };
  };
}

type Scalars = { string: string; number: number; integer: number; boolean: boolean; null: null; object: Record<string, unknown>; array: unknown[] };

type ObjectOf<Properties, Required> = { -readonly [Name in keyof Properties as Name extends Required ? Name : never]: ValueOf<Properties[Name]> } &
  { -readonly [Name in keyof Properties as Name extends Required ? never : Name]?: ValueOf<Properties[Name]> };

/** The type of the values that match a JSON Schema. It is unknown where the schema uses other keywords, such as $ref. */
type ValueOf<Schema> = Schema extends { const: infer Value } ? Value
  : Schema extends { enum: readonly (infer Value)[] } ? Value
  : Schema extends { anyOf: readonly (infer Option)[] } ? ValueOf<Option>
  : Schema extends { type: "array"; items: infer Item } ? ValueOf<Item>[]
  : Schema extends { type: "object"; properties: infer Properties }
    ? ObjectOf<Properties, Schema extends { required: readonly (infer Name)[] } ? (string extends Name ? never : Name) : never>
  : Schema extends { type: infer Type extends keyof Scalars } ? Scalars[Type]
  : Schema extends { type: readonly (infer Type extends keyof Scalars)[] } ? Scalars[Type]
  : unknown;

type ArgumentsOf<Schema> = Schema extends { "~standard": { types?: { output: infer Output } } } ? Output : ValueOf<Schema>;

export interface ToolOptions<Schema> {
  name: string;
  description?: string;
  /** A JSON Schema, or a Standard Schema such as Zod's. Without it, the tool has no arguments. */
  inputSchema?: Schema;
  /** What the model sees of a Standard Schema. It is needed only if that cannot convert itself to a JSON Schema. */
  jsonSchema?: object;
  /** A tool is a write unless this is set. */
  readOnly?: boolean;
  /** The time after which a process that has stopped renewing its claim on a call counts as dead. The default is 30. */
  leaseSeconds?: number;
  /** Returns a string, or a value that is sent as JSON. */
  execute(input: ArgumentsOf<Schema>, call: Required<ToolCall>): unknown;
}

/** A function that a Run can call. Create it with tool(). */
export interface Tool {
  readonly definition: Schemas["FunctionTool"];
  readonly leaseSeconds: number;
  /** Replaces the function in a copy, as in { ...refund, execute: dryRun }. */
  execute?(input: unknown, call: Required<ToolCall>): unknown;
  /** Validates the arguments and calls the function. */
  call(input: unknown, call: ToolCall): Promise<unknown>;
}

/** The options that a tool was made from, by its method call, which a copy of the tool has too. */
const originals = new WeakMap<object, object>();

/** The options that tool() has turned into the definition, so that they have no effect in a copy. */
const fixedOptions = ["name", "description", "inputSchema", "jsonSchema", "readOnly"];

/** Makes a tool of a function. Pass it to runs.start, conversations.send or runs.get. */
export function tool<const Schema extends object = { type: "object" }>(options: ToolOptions<Schema>): Tool {
  const { name, description, inputSchema, readOnly = false, leaseSeconds = 30 } = options;
  if (!/^[\w-]{1,56}$/.test(name ?? "")) throw new TypeError(`a tool's name needs 1 to 56 letters, digits, hyphens or underscores, unlike ${JSON.stringify(name)}`);
  checkOptions(name, options);
  if (!Number.isInteger(leaseSeconds) || leaseSeconds < 1 || leaseSeconds > 3600) throw new TypeError("leaseSeconds must be a whole number from 1 to 3600");
  const standard = (inputSchema as Partial<StandardSchema> | undefined)?.["~standard"];
  const made: Tool = {
    definition: { name, description, input_schema: schemaOf(name, inputSchema, options.jsonSchema), read_only: readOnly },
    leaseSeconds,
    async call(input, call) {
      const checked: Validated<unknown> = standard ? await standard.validate(input) : { value: input };
      if (checked.issues) {
        const problems = checked.issues.map(({ path = [], message }) => `${path.map((one) => String(typeof one === "object" ? one.key : one)).join(".")}: ${message}`);
        throw new ToolError(`invalid arguments: ${problems.join("; ")}`);
      }
      // In { ...options, ...tool(options) }, execute is no replacement, and may read its own object.
      if (this?.execute !== undefined && this.execute !== options.execute) return this.execute(checked.value, call as Required<ToolCall>);
      return options.execute(checked.value as ArgumentsOf<Schema>, call as Required<ToolCall>);
    },
  };
  originals.set(made.call, { name, description, inputSchema, jsonSchema: options.jsonSchema, readOnly });
  return made;
}

export function checkTools(tools: readonly Tool[]): void {
  if (!Array.isArray(tools) || tools.some((one) => !one?.definition)) throw new TypeError("tools must be an array, and each of them must be created with tool()");
  const repeated = tools.find((one, index) => tools.findIndex((other) => other.definition.name === one.definition.name) < index);
  if (repeated) throw new TypeError(`two tools have the name ${repeated.definition.name}`);
  for (const one of tools) checkCopy(one);
}

/** Throws a TypeError if a tool is a copy with a change that would be ignored, as in { ...find, readOnly: false }. */
function checkCopy(copy: Tool): void {
  const original = originals.get(copy.call);
  if (!original) return;
  const { name } = copy.definition;
  if (copy.execute !== undefined && typeof copy.execute !== "function") throw new TypeError(`execute in the copy of the tool ${name} must be a function`);
  // A copy may change its definition too, as in { ...find, name, definition: { ...find.definition, name } }. That takes effect.
  const { description, input_schema: schema, read_only: readOnly } = copy.definition;
  const effective = { name, description, inputSchema: schema, jsonSchema: schema, readOnly };
  const changed = fixedOptions.find((key) => ![undefined, Reflect.get(original, key), Reflect.get(effective, key)].includes(Reflect.get(copy, key)));
  if (changed) throw new TypeError(`the copy of the tool ${name} changes ${changed}, which would be ignored; copy its options instead, as in tool({ ...options, ${changed} })`);
}

/** Returns the value of a message's field "tools". */
export function definitionsOf(tools: readonly Tool[] = []): Schemas["FunctionTool"][] | undefined {
  checkTools(tools);
  return tools.length > 0 ? tools.map((one) => one.definition) : undefined;
}
