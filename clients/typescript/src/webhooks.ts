import { WebhookError } from "./errors.js";
import type { Schemas } from "./transport.js";

const minKeyBytes = 24;

const decode = (base64: string) => Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));

/**
 * Returns the event in a request's raw body, or throws a WebhookError. An event can arrive twice, with one webhook-id.
 * The signature is that of the Standard Webhooks specification.
 */
export async function verifyWebhook(
  secret: string,
  headers: Headers | Record<string, string | string[] | undefined>,
  body: string | Uint8Array,
  { toleranceMs = 300_000 } = {},
): Promise<Schemas["WebhookEvent"]> {
  const raw = decode(secret.trim().replace(/^whsec_/, ""));
  if (raw.length < minKeyBytes) throw new TypeError('the secret must be "whsec_" followed by at least 24 bytes in base64');
  const entries = typeof headers.entries === "function" ? [...headers.entries()] : Object.entries(headers);
  const header = (name: string) => String(entries.find(([given]) => given.toLowerCase() === name)?.[1] ?? "");
  const text = typeof body === "string" ? body : new TextDecoder().decode(body);
  const signed = new TextEncoder().encode(`${header("webhook-id")}.${header("webhook-timestamp")}.${text}`);
  const key = await crypto.subtle.importKey("raw", raw, { name: "HMAC", hash: "SHA-256" }, false, ["verify"]);
  const signatures = [...header("webhook-signature").matchAll(/\bv1,([A-Za-z0-9+/]{43}=)/g)];
  const valid = await Promise.all(signatures.map(([, signature]) => crypto.subtle.verify("HMAC", key, decode(signature), signed)));
  if (!valid.includes(true)) throw new WebhookError("the request has no valid signature");
  if (!(Math.abs(Date.now() - Number(header("webhook-timestamp")) * 1000) <= toleranceMs)) {
    throw new WebhookError("the request's timestamp is too far from the current time");
  }
  return JSON.parse(text);
}
