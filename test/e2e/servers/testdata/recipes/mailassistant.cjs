// The console's part of mailassistant.py. The arguments are the runtime's URL, and a Plan for each of two users.
const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const { buffer } = require("node:stream/consumers");
const { chromium } = require("playwright-core");

/** @import { Browser, Page } from "playwright-core" */
/** @typedef {{token: string, upload: string, message: string}} Plan */

const url = process.argv[2];
/** @type {Plan[]} */
const plans = JSON.parse(process.argv[3]);

/** @param {Plan} plan @param {string} route @param {RequestInit} [options] */
const request = (plan, route, options) =>
  fetch(`${url}/v1${route}`, { headers: { Authorization: `Bearer ${plan.token}`, "Content-Type": "application/json" }, ...options });

/**
 * Signs in, asks for a reply with an upload, and checks the file on the card.
 * @param {Browser} browser @param {Plan} plan @returns {Promise<Page>}
 */
async function draft(browser, plan) {
  const page = await browser.newPage({ locale: "en-US" });
  page.setDefaultTimeout(240_000);
  await page.goto(`${url}/console/#/chat?agent=assistant`);
  await page.getByLabel("Token").fill(plan.token);
  await page.keyboard.press("Enter");
  await page.locator(".welcome").waitFor();
  await page.locator(".composer [type=file]").setInputFiles(plan.upload);
  await page.getByRole("textbox", { name: "Message", exact: true }).fill(plan.message);
  await page.getByRole("button", { name: "Send the message" }).click();

  const card = page.getByRole("article", { name: "mail__send_email" });
  await card.getByText("1,500,000 bytes").waitFor();
  const [download] = await Promise.all([page.waitForEvent("download"), card.getByRole("button", { name: `Download ${plan.upload}` }).click()]);
  assert.ok(readFileSync(plan.upload).equals(await buffer(await download.createReadStream())));
  return page;
}

/** @param {Plan} owner @param {Plan} other */
async function checkHidden(owner, other) {
  /** @type {{runs: {run_id: string}[]}} */
  const { runs } = await (await request(owner, "/runs")).json();
  assert.equal(runs.length, 1);
  const run = `/runs/${runs[0].run_id}`;
  for (const route of [run, `${run}/files/${owner.upload}`]) {
    assert.equal((await request(other, route)).status, 404, route);
  }
  assert.equal((await request(other, `${run}/approve`, { method: "POST", body: "{}" })).status, 404);
}

async function main() {
  const browser = await chromium.launch({ executablePath: "/usr/lib/chromium/chromium" });
  try {
    const pages = await Promise.all(plans.map((plan) => draft(browser, plan)));
    await checkHidden(plans[0], plans[1]);
    await checkHidden(plans[1], plans[0]);
    for (const page of pages) {
      await page.getByRole("button", { name: "Approve", exact: true }).click();
      await page.getByRole("button", { name: "Regenerate" }).waitFor();
    }
  } finally {
    await browser.close();
  }
}

main();
