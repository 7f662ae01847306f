// Checks the options of tool(). JavaScript has no type checker, and an option of another library would silently have no effect.
import type { StandardSchema } from "./tools.js";

type JSONSchema = Record<string, unknown>;

/** What to write in place of an option that tool() lacks. The keys are in lower case, without underscores. */
const replacements: Record<string, string> = {
  parameters: "inputSchema", schema: "inputSchema", input: "inputSchema", args: "inputSchema", argsschema: "inputSchema", inputschema: "inputSchema",
  jsonschema: "jsonSchema", readonly: "readOnly", readonlyhint: "readOnly", lease: "leaseSeconds", leaseseconds: "leaseSeconds",
};

const approvalAdvice = "approvals are set in the runtime's configuration, and by default a tool needs one unless it is readOnly";

/** The options of other libraries that change how a call is made, with what to do instead. */
const unsupported: Record<string, string> = {
  needsapproval: approvalAdvice,
  requireapproval: approvalAdvice,
  outputschema: "validate the result in execute",
  tomodeloutput: "return the model's text from execute",
  errorfunction: "throw a ToolError from execute",
  isenabled: "leave the tool out of tools",
  timeoutms: "use AbortSignal.timeout in execute",
};

/** Throws a TypeError for an option that would be ignored. Other properties are allowed, because execute may read them from this. */
export function checkOptions(name: string, options: object): void {
  const given = options as Record<string, unknown>;
  if (typeof given.execute !== "function") throw new TypeError(`the tool ${name} needs the function execute`);
  if (Object.prototype.toString.call(given.execute).endsWith("GeneratorFunction]")) {
    throw new TypeError(`the execute of the tool ${name} is a generator; return its result instead`);
  }
  if (typeof (given.readOnly ?? false) !== "boolean") throw new TypeError(`readOnly of the tool ${name} must be true or false`);
  for (const [key, value] of Object.entries(given)) {
    const normal = key.toLowerCase().replaceAll("_", "");
    if (value === undefined || readsProperty(given.execute, key)) continue;
    if (Object.hasOwn(replacements, normal) && given[replacements[normal]] === undefined) {
      throw new TypeError(`the tool ${name} has the option ${key}, which would be ignored; write ${replacements[normal]} instead`);
    }
    const repeatsDefault = unsupported[normal] === approvalAdvice && value === !given.readOnly;
    if (Object.hasOwn(unsupported, normal) && !repeatsDefault) {
      throw new TypeError(`the tool ${name} has the option ${key}, which would be ignored; ${unsupported[normal]}`);
    }
  }
}

/** Reports whether a method reads a property of its own object, as in this.timeoutMs. */
function readsProperty(method: object, key: string): boolean {
  const source = Function.prototype.toString.call(method);
  const reads = source.match(/\bthis\.[\w$]+|\{[^{}]*\}\s*=\s*this\b/g) ?? [];
  return reads.some((read) => read.split(/[^\w$]+/).includes(key));
}

/** Returns the JSON Schema that the model sees, or throws a TypeError if that would not be what the options describe. */
export function schemaOf(name: string, inputSchema: object | undefined, jsonSchema: object | undefined): JSONSchema | undefined {
  const standard = (inputSchema as Partial<StandardSchema> | undefined)?.["~standard"];
  if (inputSchema && !standard && jsonSchema && JSON.stringify(inputSchema) !== JSON.stringify(jsonSchema)) {
    throw new TypeError(`the tool ${name} has a jsonSchema, so its inputSchema must be a Standard Schema; pass only one JSON Schema`);
  }
  const schema = (jsonSchema ?? (standard ? convert(name, standard) : inputSchema)) as JSONSchema | undefined;
  if (schema === undefined || schema === null) return undefined;
  const problem = problemOf(schema);
  if (problem) throw new TypeError(`the schema of the tool ${name} ${problem}`);
  return schema;
}

/** The keywords with which a JSON Schema can describe an object. */
const objectKeywords = ["type", "properties", "additionalProperties", "patternProperties", "$ref", "anyOf", "oneOf", "allOf"];

function problemOf(schema: JSONSchema): string | undefined {
  if (typeof schema !== "object" || Array.isArray(schema)) return "must be an object";
  if (hasCode(schema)) return "is not a JSON Schema, because it contains a validator; make the whole of it one Standard Schema, as in z.object({ ... })";
  const listsProperties = !objectKeywords.some((keyword) => keyword in schema) && Object.values(schema).some((value) => typeof value === "object");
  if (listsProperties || isRecord(schema.type)) return 'lists its properties at the top; write { type: "object", properties: { ... } }';
  if (typeof schema.type === "string" && schema.type !== "object") return `has the type ${schema.type}, but arguments are an object; make it a property of one`;
  return undefined;
}

function isRecord(value: unknown): boolean {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Reports whether a value has a part that JSON would drop. A JSON Schema that Zod has converted is a Standard Schema too, and is plain data. */
function hasCode(value: unknown): boolean {
  if (typeof value === "function" || value instanceof RegExp) return true;
  if (typeof value !== "object" || value === null) return false;
  const isValidator = "~standard" in value && Object.getPrototypeOf(value) !== Object.prototype;
  return isValidator || Object.values(value).some(hasCode);
}

function convert(name: string, standard: StandardSchema["~standard"]): JSONSchema {
  const target = "draft-2020-12";
  if (!standard.jsonSchema) throw new TypeError(`the inputSchema of the tool ${name} cannot convert itself to a JSON Schema; pass that as jsonSchema`);
  try {
    try {
      return standard.jsonSchema.input({ target });
    } catch (error) {
      if (standard.vendor !== "zod") throw error;
      return standard.jsonSchema.input({ target, libraryOptions: { unrepresentable: "any", override: describeCoercion } });
    }
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new TypeError(`the inputSchema of the tool ${name} has no JSON Schema: ${reason}. Use a type that JSON has, or pass jsonSchema`, { cause });
  }
}

/** The JSON from which Zod can coerce a type that JSON lacks. A big integer must be a string, because a number would be rounded. */
const coercions: Record<string, JSONSchema> = {
  date: { anyOf: [{ type: "string", format: "date-time" }, { type: "string", format: "date" }] },
  bigint: { type: "string", pattern: "^-?[0-9]+$" },
};

const notInJSON = ["date", "bigint", "symbol", "undefined", "void", "nan", "map", "set", "custom", "function"];

/** Zod converts a type that JSON lacks to an empty schema. This fills that in, or throws if no JSON value could be valid. */
function describeCoercion({ zodSchema, jsonSchema }: { zodSchema: { def?: { type: string; coerce?: boolean } }; jsonSchema: JSONSchema }): void {
  const { type = "", coerce = false } = zodSchema.def ?? {};
  if (!notInJSON.includes(type)) return;
  if (!coerce) throw new TypeError(type in coercions ? `JSON has no ${type}, so write z.coerce.${type}()` : `JSON has no ${type} type`);
  Object.assign(jsonSchema, structuredClone(coercions[type]));
}
