// A scenario for search_test.go.
import assert from "node:assert/strict";
import { post, see, seeRows, visit } from "./helpers.js";

/** @type {import("./helpers.js").Scenario} */
export async function pasteRunIDs(page) {
  const first = await post(page, "ann", "/runs", { spec: "team", input: "explain run_code", wait: true });
  const { run_id: id } = await post(page, "ann", `/conversations/${first.run_id}/messages`, { input: 'shop_agent {"task":"hello"}', wait: true });
  /** @type {(string | null)[]} The texts that were searched for in all conversations. */
  const scans = [];
  page.on("request", (request) => {
    const params = new URL(request.url()).searchParams;
    if (params.has("q") && !params.has("conversation")) scans.push(params.get("q"));
  });
  /** @param {string} pasted @param {number} rows */
  async function find(pasted, rows) {
    await page.getByRole("searchbox").fill("no such text");
    await see(page, /^No \w+ match/);
    await page.getByRole("searchbox").fill(pasted);
    await seeRows(page, rows);
  }
  await find(first.run_id, 1);
  await find(` ${id} `, 2);
  await find(id + "-1", 1);
  await find("run_code", 1);
  await visit(page, "conversations");
  await page.getByRole("heading", { name: "Conversations" }).waitFor();
  await find(id, 1);
  assert.deepEqual([...new Set(scans)], ["no such text", "run_code"]);

  const unknownID = "run_" + "a".repeat(26);
  await post(page, "ann", "/runs", { spec: "team", input: "explain " + unknownID, wait: true });
  await find(unknownID, 1);
  await page.route(`**/v1/runs/${id}`, (request) => request.fulfill({ status: 500, json: { error: { message: "The records are corrupt." } } }));
  await find(id, 1);
}

/** @type {import("./helpers.js").Scenario} */
export async function findEncryptedRuns(page) {
  const { run_id: id } = await post(page, "ann", "/runs", { spec: "team", input: "explain run_code", wait: true });
  await post(page, "ann", "/runs", { spec: "team", input: "explain more", wait: true });
  for (const [route, heading] of [["runs", "Runs"], ["conversations", "Conversations"]]) {
    await visit(page, route);
    await page.getByRole("heading", { name: heading, exact: true }).waitFor();
    const box = page.getByRole("searchbox", { name: "Find by Run ID" });
    await box.fill("run_code");
    await see(page, /^Conversations are encrypted/);
    await box.fill(id);
    await seeRows(page, 1);
  }
  const lead = await post(page, "ann", "/runs", { spec: "team", input: 'shop_agent {"task":"hello"}', wait: true });
  await visit(page, `run/${lead.run_id}`);
  await see(page, /^2 Runs used/);
}
