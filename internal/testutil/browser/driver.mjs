// Runs pieces of stories in a browser. Each comes as a request: a script, what it is given,
// and the page that it is about.
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { text } from "node:stream/consumers";
import { chromium } from "playwright-core";
import * as assertions from "./waiting.mjs";

const axe = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");
const root = process.getuid?.() === 0; // whose processes Chromium does not shut in
// A machine without a GPU emulates one, and each new window would load two pages for its address bar. This list of
// features replaces Playwright's, so it repeats those that affect navigation.
const lean = ["--disable-gpu", "--disable-features=" + [
  "WebUIOmniboxPopup", "WebUIOmniboxAimPopup", "WebUIOmniboxFullPopup", "PreloadTopChromeWebUI", "SpareRendererForSitePerProcess",
  "AvoidUnnecessaryBeforeUnloadCheckSync", "AvoidCorsURLLoaderRestartOnRedirect", "DestroyProfileOnBrowserClose", "HttpsUpgrades",
  "HttpsFirstBalancedModeAutoEnable", "PaintHolding", "ThirdPartyStoragePartitioning", "LensOverlay", "MediaRouter", "OptimizationHints",
  "NetworkTimeServiceQuerying", "AimEnabled", "PreconnectToSearch",
].join(",")];
const browser = await chromium.launch({ executablePath: process.argv[2], args: root ? [...lean, "--no-sandbox"] : lean });
const pages = [];

async function open({ width, dark }) {
  const context = await browser.newContext({
    viewport: { width, height: 800 }, colorScheme: dark ? "dark" : "light", reducedMotion: "reduce",
  });
  const page = await context.newPage();
  page.setDefaultTimeout(30_000);
  const faults = [];
  page.on("pageerror", (error) => faults.push(String(error)));
  page.on("console", (message) => {
    if (message.type() === "error" && !message.text().startsWith("Failed to load resource")) faults.push(message.text());
  });
  const pending = new Set();
  page.on("request", (request) => pending.add(request));
  page.on("requestfinished", (request) => pending.delete(request));
  page.on("requestfailed", (request) => pending.delete(request));
  return pages.push({ page, context, faults, pending, axe }) - 1;
}

async function carryOut({ of, script, given }) {
  if (script === undefined) return open(given);
  const names = { ...assertions, ...pages[of], given };
  const story = new (async () => {}).constructor(...Object.keys(names), script);
  try {
    return await story(...Object.values(names));
  } catch (error) {
    const seen = await names.page.locator("body").innerText({ timeout: 10_000 }).catch(() => "nothing, because it does not respond");
    const awaited = [...names.pending].map((request) => new URL(request.url()).pathname).join(", ") || "no response";
    throw new Error(`${error.message}\nat ${names.page.url()}, which waits for ${awaited} and shows:\n${seen}`);
  }
}

createServer(async (request, response) => {
  try {
    response.end(JSON.stringify({ value: (await carryOut(JSON.parse(await text(request)))) ?? null }));
  } catch (error) {
    response.end(JSON.stringify({ error: error.message }));
  }
}).listen(0);
