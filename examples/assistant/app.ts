// The product's backend, with the chat page's routes and the MCP server.
import { Hono } from "hono";
import { chatRoutes, type Runtime } from "./chat.ts";
import { toolsHandler, type Identity, type Workspace } from "./tools.ts";

export function sampleWorkspaces(): Map<string, Workspace> {
  return new Map([
    ["design", { members: ["ann"], tasks: [{ id: 1, title: "Draw the logo", closed: false }] }],
    ["payroll", { members: ["bob"], tasks: [{ id: 1, title: "Pay the salaries", closed: false }] }],
  ]);
}

/** This stands for your own login, such as a session cookie. It trusts a header, so never deploy it. */
function signedInUser(request: Request): string | null {
  return request.headers.get("Demo-User");
}

export function createApp(workspaces: Map<string, Workspace>, runtime: Runtime, identity: Identity): Hono {
  const tools = toolsHandler(workspaces, identity);
  const app = new Hono();
  app.all("/mcp", (context) => tools(context.req.raw));
  app.route("/", chatRoutes(runtime, signedInUser));
  return app;
}
