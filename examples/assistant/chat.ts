// The route to which the chat page's useChat posts. It relays the request to the runtime, for the signed-in user.

/** token needs the roles delegate and approver, and must never reach a browser. */
export interface Runtime {
  url: string;
  token: string;
}

export async function relayChat(request: Request, runtime: Runtime, user: string, workspace: string): Promise<Response> {
  const response = await fetch(`${runtime.url}/v1/specs/assistant/ai-sdk`, {
    method: "POST",
    // Copy none of the browser's headers. It could otherwise name another user, or add metadata.
    headers: {
      Authorization: `Bearer ${runtime.token}`,
      "Content-Type": "application/json",
      "Psych-Principal-Encoded": encodeURIComponent(user),
      "Psych-Metadata": String(new URLSearchParams({ workspace })),
    },
    body: await request.arrayBuffer(),
    signal: request.signal, // the page's Stop button closes the connection, which cancels the Run
  });
  const headers = { "Content-Type": response.headers.get("Content-Type") ?? "text/plain", "Cache-Control": "no-store" };
  return new Response(response.body, { status: response.status, headers });
}
