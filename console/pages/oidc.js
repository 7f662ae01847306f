// The OpenID Connect client: the authorization code flow with PKCE, as a public client. It stores nothing; session.js does.
import * as oauth from "./lib/oauth.js";

/** @typedef {{state: string, nonce: string, verifier: string}} Flow The secrets of one sign-in. */
/** @typedef {{token: string, refreshToken?: string, lifetimeMS: number}} Tokens The token is the one that the API accepts. */

// A provider may accept each refresh token only once, so abandoning a slow renewal can end the session.
const timeoutMS = 30_000;
// The library rejects an ID token that has expired according to the browser's clock, which may be wrong. The runtime checks the expiry too.
const clockToleranceSeconds = 24 * 60 * 60;
// The lifetime of an access token whose provider does not state one.
const assumedLifetimeSeconds = 300;

/** The provider has given its final response, so the same request would fail again. */
export class Rejected extends Error {}

const redirectURI = () => location.origin + location.pathname;

/**
 * Returns an error that a user can read, for one that the library or fetch has thrown.
 * @param {unknown} cause
 */
function explain(cause) {
  if (cause instanceof Rejected) return cause;
  if (cause instanceof oauth.AuthorizationResponseError || cause instanceof oauth.ResponseBodyError) {
    const message = `The identity provider rejected the request: ${[cause.error, cause.error_description].filter(Boolean).join(": ")}`;
    const temporary = cause instanceof oauth.ResponseBodyError && (cause.status === 429 || cause.status >= 500);
    return temporary ? new Error(message) : new Rejected(message);
  }
  // A browser reports a missing CORS header in the same way as a network error.
  if (cause instanceof TypeError || cause instanceof DOMException) {
    return new Error(`The identity provider cannot be reached, or does not allow requests from ${location.origin}.`, { cause });
  }
  // The library's message is for programmers.
  // oxlint-disable-next-line no-console
  console.warn(cause);
  return new Error("The identity provider's response cannot be used. Try again. If that fails too, an administrator must check " +
    "http.oidc and the provider's settings. The browser's developer tools show the details.", { cause });
}

export class Provider {
  #settings;
  #client;
  /** @type {import("oauth4webapi").AuthorizationServer | undefined} */ #metadata;

  /** @param {SSOSettings} settings */
  constructor(settings) {
    this.#settings = settings;
    this.#client = { client_id: settings.client_id, [oauth.clockTolerance]: clockToleranceSeconds };
  }

  /**
   * Returns the URL of the provider's sign-in page, and what finish needs.
   * @param {boolean} askAgain Makes the provider ask who the user is, even if it still has a session.
   */
  start(askAgain) {
    return this.#withMetadata(async ({ authorization_endpoint: endpoint = "" }) => {
      /** @type {Flow} */
      const flow = { state: oauth.generateRandomState(), nonce: oauth.generateRandomNonce(), verifier: oauth.generateRandomCodeVerifier() };
      const { client_id, scopes, parameters } = this.#settings;
      const all = {
        ...parameters,
        ...(askAgain && { prompt: [...new Set(["login", ...parameters.prompt?.split(" ") ?? []])].join(" ") }),
        client_id,
        response_type: "code",
        redirect_uri: redirectURI(),
        scope: scopes.join(" "),
        state: flow.state,
        nonce: flow.nonce,
        code_challenge: await oauth.calculatePKCECodeChallenge(flow.verifier),
        code_challenge_method: "S256",
      };
      const url = new URL(endpoint);
      for (const [name, value] of Object.entries(all)) url.searchParams.set(name, value);
      return { url: url.href, flow };
    });
  }

  /**
   * Exchanges the code of the provider's callback for tokens.
   * @param {Flow} flow @param {URLSearchParams} callback
   */
  finish(flow, callback) {
    return this.#withMetadata(async (metadata) => {
      const valid = oauth.validateAuthResponse(metadata, this.#client, callback, flow.state);
      const response = await oauth.authorizationCodeGrantRequest(metadata, this.#client, oauth.None(), valid, redirectURI(), flow.verifier, this.#tokenOptions());
      return this.#tokensOf(await oauth.processAuthorizationCodeResponse(metadata, this.#client, response, { expectedNonce: flow.nonce }));
    });
  }

  /** @param {string} refreshToken */
  refresh(refreshToken) {
    return this.#withMetadata(async (metadata) => {
      const response = await oauth.refreshTokenGrantRequest(metadata, this.#client, oauth.None(), refreshToken, this.#tokenOptions());
      return this.#tokensOf(await oauth.processRefreshTokenResponse(metadata, this.#client, response));
    });
  }

  /**
   * Revokes a refresh token, if the provider supports that.
   * @param {string} refreshToken
   */
  revoke(refreshToken) {
    return this.#withMetadata(async (metadata) => {
      if (!metadata.revocation_endpoint) return;
      await oauth.processRevocationResponse(await oauth.revocationRequest(metadata, this.#client, oauth.None(), refreshToken, this.#options()));
    });
  }

  /**
   * Runs an action with the provider's metadata, and explains its error.
   * @template T
   * @param {(metadata: import("oauth4webapi").AuthorizationServer) => Promise<T>} action
   */
  async #withMetadata(action) {
    try {
      this.#metadata ??= await this.#discover();
      return await action(this.#metadata);
    } catch (error) {
      throw explain(error);
    }
  }

  async #discover() {
    const issuer = new URL(this.#settings.issuer);
    const metadata = await oauth.processDiscoveryResponse(issuer, await oauth.discoveryRequest(issuer, this.#options()));
    const { authorization_endpoint: page = "", token_endpoint: tokenURL = "" } = metadata;
    if (!/^https?:\/\//.test(page) || !URL.canParse(tokenURL)) throw new Rejected("The identity provider does not offer the authorization code flow.");
    const { origin } = new URL(tokenURL);
    if (!this.#settings.origins.some((allowed) => new URL(allowed).origin === origin)) {
      throw new Rejected(`The identity provider issues tokens at ${origin}, which the console may not contact. Add it to http.oidc.console.origins.`);
    }
    return metadata;
  }

  // The runtime accepts an issuer with plain HTTP only on loopback.
  #options() {
    return { signal: AbortSignal.timeout(timeoutMS), [oauth.allowInsecureRequests]: this.#settings.issuer.startsWith("http:") };
  }

  // Of the configured parameters, only "resource" belongs in token requests too (RFC 8707, section 2.2).
  #tokenOptions() {
    const { resource } = this.#settings.parameters;
    return { ...this.#options(), additionalParameters: resource ? [["resource", resource]] : [] };
  }

  /** @param {import("oauth4webapi").TokenEndpointResponse} response @returns {Tokens} */
  #tokensOf(response) {
    const refreshToken = response.refresh_token;
    if (!this.#settings.id_token) return { token: response.access_token, refreshToken, lifetimeMS: 1000 * (response.expires_in || assumedLifetimeSeconds) };
    const claims = oauth.getValidatedIdTokenClaims(response);
    if (!response.id_token || !claims) throw new Rejected("The identity provider returned no ID token.");
    return { token: response.id_token, refreshToken, lifetimeMS: 1000 * (claims.exp - claims.iat) };
  }
}
