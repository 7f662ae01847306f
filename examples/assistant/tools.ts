// The product's MCP server. The user comes from a signed token, and the workspace from the page; the model supplies neither.
import { createMcpHandler, McpServer, type ServerContext } from "@modelcontextprotocol/server";
import { createRemoteJWKSet, jwtVerify } from "jose";
import { z } from "zod";

export interface Workspace {
  members: string[];
  tasks: { id: number; title: string; closed: boolean }[];
}

/** What the server expects of a token. audience is the server's own URL, as the Spec has it. */
export interface Identity {
  issuer: string;
  jwksUrl: string;
  audience: string;
  tenant: string;
}

const metadata = z.object({ workspace: z.string() });

export function toolsHandler(workspaces: Map<string, Workspace>, identity: Identity): (request: Request) => Promise<Response> {
  const { issuer, audience, tenant } = identity;
  const keys = createRemoteJWKSet(new URL(identity.jwksUrl));
  const handler = createMcpHandler(({ authInfo }) => serverFor(workspaces, String(authInfo?.extra?.user)));
  return async (request) => {
    const token = request.headers.get("Authorization")?.replace(/^Bearer /, "") ?? "";
    const verified = await jwtVerify(token, keys, { issuer, audience, algorithms: ["ES256"] }).catch(() => undefined);
    // All tenants' tokens are signed with one key, so a valid signature is not enough.
    if (verified?.payload.tenant !== tenant) return new Response("The token is not valid", { status: 401 });
    return handler.fetch(request, { authInfo: { token, clientId: issuer, scopes: [], extra: { user: verified.payload.principal } } });
  };
}

function serverFor(workspaces: Map<string, Workspace>, user: string): McpServer {
  /** The browser chooses the workspace, so each call checks that the user is a member. */
  function workspaceOf(context: ServerContext): Workspace {
    const sent = metadata.safeParse(context.mcpReq._meta?.["psych/metadata"]);
    if (!sent.success) throw new Error("The user has no workspace open.");
    const workspace = workspaces.get(sent.data.workspace);
    if (!workspace?.members.includes(user)) throw new Error("The user is not a member of this workspace.");
    return workspace;
  }

  const server = new McpServer({ name: "tasks", version: "1.0.0" });
  server.registerTool(
    "list_tasks",
    { description: "List the workspace's tasks.", inputSchema: z.object({}), annotations: { readOnlyHint: true } },
    (_, context) => ({ content: [{ type: "text", text: JSON.stringify(workspaceOf(context).tasks) }] }),
  );
  server.registerTool("close_task", { description: "Close a task.", inputSchema: z.object({ id: z.int() }) }, ({ id }, context) => {
    const task = workspaceOf(context).tasks.find((one) => one.id === id);
    if (!task) throw new Error(`The workspace has no task ${id}.`);
    task.closed = true;
    return { content: [{ type: "text", text: `Closed "${task.title}".` }] };
  });
  return server;
}
