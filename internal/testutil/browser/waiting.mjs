// Assertions about a page. A single read fails whenever the page has not rendered yet, so those named see… repeat theirs
// until it matches. Those named assert… are for a state that must not occur even briefly, which a repeated read would miss.
import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";

/** @import { Locator } from "playwright-core" */

/**
 * Repeats assertions until they hold.
 * @param {() => Promise<void>} check
 */
export async function eventually(check, timeoutMS = 30_000) {
  const deadline = Date.now() + timeoutMS;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
    await setTimeout(100);
  }
}

/**
 * Waits until a function returns the expected value.
 * @param {() => Promise<unknown>} read @param {unknown} expected @param {string} [message]
 */
export const seeEqual = (read, expected, message) => eventually(async () => {
  const actual = await read();
  if (message) assert.deepEqual(actual, expected, `${message}: got ${JSON.stringify(actual)}`);
  else assert.deepEqual(actual, expected);
});

/**
 * Waits until the text of an element equals a string, or its visible text matches a pattern.
 * @param {Locator} target @param {string | RegExp} expected
 */
export function seeText(target, expected) {
  if (typeof expected === "string") return seeEqual(() => target.textContent(), expected);
  return eventually(async () => assert.match(await target.innerText(), expected));
}

/** @param {Locator} targets @param {string[]} expected */
export const seeTexts = (targets, expected) => seeEqual(() => targets.allTextContents(), expected);

/** @param {Locator} field @param {string} expected @param {string} [message] */
export const seeValue = (field, expected, message) => seeEqual(() => field.inputValue(), expected, message);

/**
 * Waits until elements have appeared or disappeared, so that there are this many.
 * @param {Locator} targets @param {number} count
 */
export const seeCount = (targets, count) => seeEqual(() => targets.count(), count, `want ${count} of ${targets}`);

/**
 * Waits until there are at least this many elements, and then fails immediately if there are more.
 * @param {Locator} targets @param {number} count
 */
export async function assertCount(targets, count, message = `want ${count} of ${targets}`) {
  let actual = 0;
  await eventually(async () => {
    actual = await targets.count();
    assert.ok(actual >= count, `${message}: got ${actual}`);
  });
  assert.equal(actual, count, `${message}: got ${actual}`);
}

/**
 * Fails immediately if an element exists. An empty page passes too, so first wait for something that is rendered with it.
 * @param {Locator} target
 */
export const assertAbsent = (target, message = `the page has ${target}`) => assertCount(target, 0, message);

/**
 * Fails immediately if the visible text of an element matches a pattern. As with assertAbsent, first wait for its content.
 * @param {Locator} target @param {RegExp} pattern
 */
export const assertLacks = async (target, pattern) => assert.doesNotMatch(await target.innerText(), pattern);
