// The walk's seeded choices, and a network between the page and the runtime that delays and loses requests and responses.
import { setTimeout } from "node:timers/promises";

/** @import { Page, Request, Route } from "playwright-core" */

export class Random {
  #state;

  /** @param {number} seed */
  constructor(seed) {
    this.#state = seed;
  }

  /**
   * Returns an integer from 0 to limit - 1, from a linear congruential generator's high bits.
   * @param {number} limit
   */
  below(limit) {
    this.#state = (Math.imul(this.#state, 1664525) + 1013904223) >>> 0;
    return Math.floor(this.#state / 2 ** 32 * limit);
  }

  /** @template T @param {readonly T[]} options */
  pick(options) {
    return options[this.below(options.length)];
  }

  /** @template T @param {readonly T[]} items */
  shuffle(items) {
    const rest = [...items];
    return items.flatMap(() => rest.splice(this.below(rest.length), 1));
  }
}

/**
 * A held request or response never arrives, and does not fail either.
 * @typedef {"none" | "delay" | "lose request" | "lose response" | "hold request" | "hold response"} Fault
 */

const maxDelayMS = 400;

/**
 * An event stream never ends, so it cannot be fetched first. Without /caller, a reload would end at the sign-in page.
 * @param {URL} url
 */
const isAffected = ({ pathname }) => pathname.startsWith("/v1/") && !/\/(events|caller)$/.test(pathname);

export class Network {
  /** @type {Fault[]} What happens to the page's next writes, in order. Later ones are only delayed. */
  plan = [];
  /** @type {Request[]} The page's writes. */
  writes = [];
  /** The number of requests and responses that have been held. */
  held = 0;
  /** @type {Random | undefined} Without it, the network works. */
  random;

  /** @param {Page} page */
  async attach(page) {
    await page.route(isAffected, (route) => this.#carry(route).catch(() => {})); // a reload or the page itself may end a request
  }

  /** @param {Route} route */
  async #carry(route) {
    const isWrite = route.request().method() !== "GET";
    if (isWrite) this.writes.push(route.request());
    const { random } = this;
    if (!random) return route.continue();
    const readFault = random.below(40) === 0 ? "lose response" : random.pick(/** @type {const} */ (["none", "delay"]));
    const fault = isWrite ? this.plan.shift() ?? "delay" : readFault;
    if (fault === "none") return route.continue();
    if (fault === "lose request") return route.abort();
    if (fault === "hold request") return void this.held++;
    if (isWrite) await setTimeout(random.below(maxDelayMS)); // a later request could overtake it
    const response = await route.fetch();
    if (fault === "hold response") return void this.held++;
    await setTimeout(random.below(maxDelayMS));
    return fault === "lose response" ? route.abort() : route.fulfill({ response });
  }
}
