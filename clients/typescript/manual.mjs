// Tests psych-client/testing, and runs the manual's unit test with it.
// TestFunctions in test/e2e/clients runs it in a project of its own, with the manual's directory in DOCS.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { serve } from "psych-client/testing";

const { DOCS = "", PSYCH_RUNTIME = "" } = process.env;
const spec = { name: "agent", model: "m", memory: true };
const turns = [{ text: "Hello" }];

await assert.rejects(serve({ name: "agent", modle: "m" }, turns), /exited with status 2:[^]*"modle"/);
process.env.PSYCH_RUNTIME = "missing/runtime";
await assert.rejects(serve(spec, turns), /"missing\/runtime" was not found.*PSYCH_RUNTIME/);
process.env.PSYCH_RUNTIME = PSYCH_RUNTIME;

// The configuration can be loaded only if the variable is set.
const config = { store: "sqlite:${OPENAI_API_KEY}.db" };
process.env.OPENAI_API_KEY = "inherited";
await assert.rejects(serve(spec, turns, { config }), /OPENAI_API_KEY/);
const client = await serve({ ...spec, model: { endpoint: "other", model: "m" } }, turns, { endpoints: ["other"], config, env: { OPENAI_API_KEY: "given" } });
assert.equal((await (await client.runs.start("agent", "Hi")).result()).text, "Hello");

const memory = client.forUser("ann").memory("agent");
await memory.write("/memory/MEMORY.md", "Likes tea.");
assert.deepEqual((await memory.files()).map(({ path }) => path), ["MEMORY.md"]);
assert.equal((await memory.read("/memory/MEMORY.md")).text, "Likes tea.");
for (const path of ["/MEMORY.md", "a//b", "/memory/../a", "/memory/"]) await assert.rejects(memory.read(path), /^TypeError: path must/);
await client.close();
await assert.rejects(fetch(client.url));

// A stand-in for the runtime prints the configuration and exits, so a mistake here cannot reach a provider.
writeFileSync("print-config", "#!/bin/sh\ncat runtime.json >&2\n", { mode: 0o700 });
/** @param {import("psych-client/testing").ServeOptions} options */
async function written(options) {
  process.env.PSYCH_RUNTIME = "./print-config";
  const output = await serve(spec, turns, options).then(() => "", String);
  process.env.PSYCH_RUNTIME = PSYCH_RUNTIME;
  return JSON.parse(output.slice(output.indexOf("{")));
}
const prices = { m: { input: 1, output: 2 } };
const free = { api: "scripted", script: "script.json", prices: { "*": { input: 0, output: 0 } } };
const own = { a: { api: "anthropic" }, b: { base_url: "http://127.0.0.1:1" }, c: { credential: "key" }, d: { auth: "aws" } };
const models = { ...own, priced: { prices }, empty: { api: undefined, base_url: "", credential: null, prices: undefined }, none: null };
const merged = await written({ endpoints: ["listed", "priced"], config: { model: { prices }, models } });
assert.deepEqual(merged.model, { ...free, prices });
assert.deepEqual(merged.models, { ...own, listed: free, priced: { ...free, prices }, empty: free, none: free });
assert.equal((await written({ config: { http: { public_url: "https://own.invalid/" } } })).identity_issuer, "https://own.invalid");

const helper = { name: "helper", description: "Helps.", spec: { name: "research", model: "m" } };
const team = await serve({ ...spec, limits: { max_cost: 1 }, agents: [helper] }, {
  agent: [{ tool_calls: [{ name: "helper", arguments: { task: "Look." } }] }, { expect: "Found.", text: "Done." }],
  helper: [{ text: "Found." }],
});
const first = await team.runs.start("agent", "Hi");
assert.equal((await first.result()).text, "Done.");
assert.equal((await (await team.conversations.send(first.id, "Hello", { replaces: first.id })).result()).text, "Done.");
assert.equal((await (await fetch(`${team.url}/.well-known/openid-configuration`)).json()).issuer, team.issuer);
assert.equal((await (await fetch(team.jwksUrl)).json()).keys.length, 1);
await team.close();

const page = readFileSync(`${DOCS}/guides/testing-agents.md`, "utf8");
writeFileSync("agent.test.mjs", /```js\n([^]*?)```/.exec(page)?.[1] ?? assert.fail("the guide has no example"));
writeFileSync("agent.yaml", "{name: agent, model: gpt-6.2-sol, client_tools: true}");
writeFileSync("shop.mjs", `import { tool } from "psych-client";
export const refunds = [];
export const refund = tool({ name: "refund", execute: ({ order }) => refunds.push(order) && "refunded" });`);
const output = execFileSync(process.execPath, ["--test-reporter=tap", "agent.test.mjs"], { env: { PATH: dirname(PSYCH_RUNTIME) }, encoding: "utf8" });
assert.match(output, /# pass 1\n/);
