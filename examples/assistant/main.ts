// Serves the backend beside "runtime serve". README.md has the commands.
import { serve } from "@hono/node-server";
import { createApp, sampleWorkspaces } from "./app.ts";

const url = "http://127.0.0.1:8080";
const token = process.env.PSYCH_TOKEN;
if (!token) throw new Error("PSYCH_TOKEN is not set; see README.md");

const identity = { issuer: url, jwksUrl: `${url}/.well-known/jwks.json`, audience: "http://127.0.0.1:3000/mcp", tenant: "acme" };
const app = createApp(sampleWorkspaces(), { url, token }, identity);
serve({ fetch: app.fetch, hostname: "127.0.0.1", port: 3000 }, () => console.log("Listening on http://127.0.0.1:3000"));
