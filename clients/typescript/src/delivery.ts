import type { Schemas } from "./transport.js";

/**
 * What a reader who can only append has received of a Run's text. After a reconnect the current response arrives again
 * from its start, and after a retry it may also have other words.
 */
export class Delivery {
  readonly #isWhole: boolean;
  #hasText = false;
  /** The delivered part of the response that is in progress. */
  #current = "";
  /** The last recorded response. */
  #previous = "";

  constructor(public after: number) {
    this.#isWhole = after === 0;
  }

  /** Returns what to append after an event. text is that of the current response, and withdrawn is the notice. */
  advance(event: Schemas["Event"], text: string, withdrawn: string): string {
    if ("seq" in event) this.after = event.seq;
    if (event.type === "text_delta" && !this.#current.startsWith(text)) return this.#extend(text, withdrawn);
    if (event.type === "model_call_finished") {
      const chunk = this.#extend(event.text, withdrawn);
      this.#previous = event.text;
      this.#current = "";
      return chunk;
    }
    if (event.type === "output_rejected" && this.#previous) return withdrawn;
    if (event.type === "run_finished" && event.state === "completed") {
      const hasOnlyFinalText = this.#isWhole && !this.#hasText;
      return this.#extend(hasOnlyFinalText ? event.text : "", withdrawn);
    }
    return "";
  }

  #extend(text: string, withdrawn: string): string {
    let notice = "";
    if (!text.startsWith(this.#current)) {
      notice = withdrawn;
      this.#current = "";
    }
    const startsAnother = this.#hasText && text !== "" && this.#current === "";
    const chunk = notice + (startsAnother ? "\n\n" : "") + text.slice(this.#current.length);
    this.#current = text;
    this.#hasText ||= text !== "";
    return chunk;
  }
}
