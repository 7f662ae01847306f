import type { components } from "./schema.js";

/** Returns the texts of the messages that the server has marked as unread, in order. */
export function unreadOf(run: components["schemas"]["Run"]): string[] {
  return [run, ...(run.messages ?? [])].filter((message) => message.unread).map((message) => message.input);
}
