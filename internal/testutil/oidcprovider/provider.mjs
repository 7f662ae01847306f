// An OpenID provider whose grants survive a restart: node provider.mjs STATE LIFETIME
// CLIENT..., where each client is ID:SECRET and acts for itself. Others register.
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { Provider } from "oidc-provider";

const [state, lifetime, ...own] = process.argv.slice(2);
const stored = new Map(existsSync(state) ? JSON.parse(readFileSync(state, "utf8")) : []);

// What was acknowledged is on disk: a restart forgets nothing.
const save = () => {
  writeFileSync(state + ".new", JSON.stringify([...stored]));
  renameSync(state + ".new", state);
};

class Adapter {
  constructor(name) {
    this.name = name;
  }
  key(id) {
    return `${this.name}:${id}`;
  }
  async upsert(id, payload) {
    stored.set(this.key(id), payload);
    save();
  }
  async find(id) {
    return stored.get(this.key(id));
  }
  async findByUid(uid) {
    return [...stored].find(([key, value]) => key.startsWith(this.name + ":") && value.uid === uid)?.[1];
  }
  async findByUserCode() {}
  async consume(id) {
    stored.get(this.key(id)).consumed = Math.floor(Date.now() / 1000);
    save();
  }
  async destroy(id) {
    stored.delete(this.key(id));
    save();
  }
  async revokeByGrantId(grantId) {
    for (const [key, value] of stored) if (value.grantId === grantId) stored.delete(key);
    save();
  }
}

// The claims of a user's ID token and access tokens. A user such as fay.Finance is only in the directory's group /Staff/Finance.
function membershipOf(user) {
  const [, group] = user.split(".");
  return { tenant: "acme", roles: [group ? `/Staff/${group}` : "approver"] };
}

const make = (issuer) =>
  new Provider(issuer, {
    adapter: Adapter,
    clients: own.map((client) => {
      const [client_id, client_secret] = client.split(":");
      return { client_id, client_secret, grant_types: ["client_credentials"], redirect_uris: [], response_types: [] };
    }),
    scopes: ["openid", "offline_access", "read"],
    // A person of any name exists.
    findAccount: (_, accountId) => ({ accountId, claims: () => ({ sub: accountId, email: `${accountId}@example.com`, email_verified: true, ...membershipOf(accountId) }) }),
    claims: { openid: ["sub", "tenant", "roles"], email: ["email", "email_verified"] },
    // As with most providers, an ID token has the claims of all requested scopes.
    conformIdTokenClaims: false,
    extraTokenClaims: (_, token) => (token.accountId ? membershipOf(token.accountId) : undefined),
    // A page may call the endpoints if the client redirects to its origin.
    clientBasedCORS: (_, origin, client) => client.redirectUris.some((uri) => new URL(uri).origin === origin),
    interactions: { url: (_, interaction) => `/interaction/${interaction.uid}` },
    features: {
      devInteractions: { enabled: false },
      clientCredentials: { enabled: true },
      registration: { enabled: true },
      revocation: { enabled: true },
      resourceIndicators: {
        enabled: true,
        getResourceServerInfo: (_, resource) => ({
          scope: "read", audience: resource, accessTokenFormat: "jwt", accessTokenTTL: Number(lifetime), jwt: { sign: { alg: "RS256" } },
        }),
      },
    },
    rotateRefreshToken: true,
    ttl: { Grant: 3600, Session: 3600, Interaction: 600, RefreshToken: 3600 },
  });

const loginPage = `<!doctype html><title>Log in</title><link rel="icon" href="data:,">
<form><label>User <input name="user"></label><button>Log in</button></form>`;

// The user in the X-Person header logs in, and consents to everything. A browser, which sends no such header, gets a form.
const interact = async (provider, request, response) => {
  const { prompt, params, session, grantId } = await provider.interactionDetails(request, response);
  if (prompt.name === "login") {
    const accountId = request.headers["x-person"] ?? new URL(request.url, provider.issuer).searchParams.get("user");
    if (accountId === null) return response.writeHead(200, { "Content-Type": "text/html" }).end(loginPage);
    return provider.interactionFinished(request, response, { login: { accountId } });
  }
  const grant = grantId ? await provider.Grant.find(grantId) : new provider.Grant({ accountId: session.accountId, clientId: params.client_id });
  if (prompt.details.missingOIDCScope) grant.addOIDCScope(prompt.details.missingOIDCScope.join(" "));
  for (const [resource, scopes] of Object.entries(prompt.details.missingResourceScopes ?? {})) grant.addResourceScope(resource, scopes.join(" "));
  return provider.interactionFinished(request, response, { consent: { grantId: await grant.save() } }, { mergeWithLastSubmission: true });
};

let provider;
let holding = false;
const server = createServer((request, response) => {
  if (holding && request.url === "/token") {
    // All is done but the answer.
    response.end = () => console.log("held");
    response.write = () => true;
  }
  provider ??= make(`http://${request.headers.host}`);
  if (request.url.startsWith("/interaction/")) {
    return interact(provider, request, response).catch((error) => response.writeHead(500).end(String(error)));
  }
  return provider.callback()(request, response);
});
server.listen();

process.on("order", (order) => {
  if (order === "hold") holding = true;
  else if (order === "drain") {
    server.close(() => console.log("drained"));
    setInterval(() => server.closeIdleConnections(), 10); // of those that were at work
  }
});
