// Tracks the position in a listing of Runs or conversations, whose items the caller may delete.

/** How many cursors a listing remembers: twice the largest page. */
const maxCursors = 2000;

/** A Run or a conversation. Only the latter has an id. */
export type Dated = { id?: string; started_at: string; changed_at: string };

/**
 * A page starts before a Run that must still exist. If it has been deleted, the listing continues from the latest item that
 * remains, or from its start. No Run repeats, because all that followed that one have been deleted. But a conversation
 * outlives its last Run, so the position remembers the conversations that it has passed.
 */
export class Position<Item extends Dated> {
  readonly #cursorOf: (item: Item) => string;
  readonly #conversations = new Set<string>();
  #cursors: (string | undefined)[];
  #newest?: number;
  #hasRestarted = false;

  constructor(cursorOf: (item: Item) => string, before?: string) {
    this.#cursorOf = cursorOf;
    this.#cursors = [before];
  }

  get before(): string | undefined {
    return this.#cursors.at(-1);
  }

  /** Moves past a page that is not empty, and returns the items to yield. */
  advance(page: Item[]): Item[] {
    this.#cursors = [...this.#cursors, ...page.map(this.#cursorOf)].slice(-maxCursors);
    this.#newest ??= Date.parse(page[0].changed_at);
    const unseen = page.filter(({ id }) => !id || !this.#conversations.has(id));
    for (const { id } of unseen) {
      if (id) this.#conversations.add(id);
    }
    if (!this.#hasRestarted) return unseen;
    // The start of the listing may have new items by now. A loop that replaces each item would never finish if it got those.
    const newest = this.#newest;
    return unseen.filter((item) => Date.parse(item.started_at) <= newest);
  }

  /** Discards the cursor of a deleted Run, and reports whether there is an earlier one. */
  stepBack(): boolean {
    this.#cursors.pop();
    if (this.#cursors.length === 0) return false;
    if (!this.before) this.#hasRestarted = true;
    return true;
  }
}
