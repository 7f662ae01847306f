// The API returns a Spec with its keys sorted. This module restores the order in which Specs are written.

/** @type {Record<string, string>} The fields of each part of a Spec, by the key under which the part appears. */
const fields = {
  spec: "name description instructions context time_zone model mcp_servers peers tools agents ask_user client_tools accept_instructions accept_history " +
    "show_reasoning show_tools files memory skills code_execution limits output_schema",
  model: "model endpoint temperature top_p max_output_tokens reasoning_effort context_tokens extra_body fallback",
  fallback: "endpoint model",
  mcp_servers: "name url transport launcher credential identity credential_header credential_scheme headers client_certificate client_key allow optional " +
    "preload apps legacy_protocol session oauth timeout",
  peers: "name url credential credential_header credential_scheme headers client_certificate client_key oauth optional timeout",
  oauth: "grant preregistered_client_id client_secret_credential issuer scopes token_endpoint_auth_method private_key_credential cimd_url " +
    "allow_dynamic_registration application_type client_name redirect_uris assertion_credential identity_provider dpop",
  identity_provider: "issuer client_id client_secret_credential id_token_credential",
  agents: "name description allow spec",
  limits: "max_turns deadline max_tokens max_cost wrap_up",
};

/**
 * Returns a copy with known fields first. Free-form values, such as schemas, are left alone.
 * @template T
 * @param {T} value @returns {T}
 */
export function inNaturalOrder(value, part = "spec") {
  if (!Object.hasOwn(fields, part) || value === null || typeof value !== "object") return value;
  if (Array.isArray(value)) return /** @type {T} */ (value.map((item) => inNaturalOrder(item, part)));
  const order = fields[part].split(" ");
  /** @param {string} key */
  const rank = (key) => (order.includes(key) ? order.indexOf(key) : order.length);
  const entries = Object.entries(value).toSorted(([a], [b]) => rank(a) - rank(b));
  return /** @type {T} */ (Object.fromEntries(entries.map(([key, member]) => [key, inNaturalOrder(member, key)])));
}
