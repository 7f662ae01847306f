// A chat page built with the AI SDK's useChat. It calls the HTTP API from the browser, so its origin must be
// listed in http.cors.origins. From the repository's root:
//
//   go run ./cmd/runtime demo --desk 127.0.0.1:7070 &
//   go run ./cmd/runtime serve --config deploy/example/runtime.yaml &
//   cd examples/usechat && npm ci && npm start
import { useChat, type UseChatHelpers } from "@ai-sdk/react";
import {
  DefaultChatTransport,
  getToolName,
  isToolUIPart,
  lastAssistantMessageIsCompleteWithApprovalResponses,
  lastAssistantMessageIsCompleteWithToolCalls,
  type DynamicToolUIPart,
  type ToolUIPart,
  type UIMessage,
} from "ai";
import { useState } from "react";
import { createRoot } from "react-dom/client";

type Chat = UseChatHelpers<UIMessage>;

const defaults = { API: "http://127.0.0.1:8080", Token: "psych_example_cho", Spec: "support" };

function Conversation({ API, Token, Spec }: typeof defaults) {
  const chat = useChat({
    transport: new DefaultChatTransport({ api: `${API}/v1/specs/${Spec}/ai-sdk`, headers: { Authorization: `Bearer ${Token}` } }),
    // Send decisions and answers as soon as the user has given all of them.
    sendAutomaticallyWhen: (state) =>
      lastAssistantMessageIsCompleteWithApprovalResponses(state) || lastAssistantMessageIsCompleteWithToolCalls(state),
  });
  const busy = chat.status === "submitted" || chat.status === "streaming";
  return (
    <>
      <div role="log" aria-busy={busy}>
        {chat.messages.flatMap(({ id, role, parts }) =>
          parts.map((part, i) => {
            if (isToolUIPart(part)) return <Call key={part.toolCallId} part={part} chat={chat} />;
            return part.type === "text" && <p key={`${id}/${i}`} className={role}>{part.text}</p>;
          }),
        )}
      </div>
      {chat.error && (
        <p role="alert" className="note">
          {chat.error.message}
          {/* Repeating the request continues the same Run, on any node. */}
          <button onClick={() => chat.sendMessage()}>Reconnect</button>
        </p>
      )}
      <Prompt label="Message" onSubmit={(text) => chat.sendMessage({ text })} disabled={busy} />
      <button onClick={() => chat.stop()} disabled={!busy}>Stop</button>{" "}
      <button onClick={() => chat.regenerate()} disabled={busy || chat.messages.length === 0}>Regenerate</button>
    </>
  );
}

function Call({ part, chat }: { part: ToolUIPart | DynamicToolUIPart; chat: Chat }) {
  const tool = getToolName(part);
  if (tool === "request_input" && part.state === "input-available") {
    const { message } = part.input as { message: string };
    return <Prompt label={message} onSubmit={(output) => chat.addToolOutput({ tool, toolCallId: part.toolCallId, output })} />;
  }
  if (part.state === "approval-requested") {
    const decide = (approved: boolean) => chat.addToolApprovalResponse({ id: part.approval.id, approved });
    return (
      <p className="note">
        {tool} needs approval: {JSON.stringify(part.input)}
        <button onClick={() => decide(true)}>Approve</button>
        <button onClick={() => decide(false)}>Deny</button>
      </p>
    );
  }
  const outcomes: Record<string, string> = { "output-available": "done", "output-error": "failed", "output-denied": "denied" };
  return <p className="note">{tool}: {outcomes[part.state] ?? "started"}</p>;
}

function Prompt({ label, onSubmit, disabled }: { label: string; onSubmit: (text: string) => unknown; disabled?: boolean }) {
  return (
    <form action={(data) => void onSubmit(String(data.get("text")))}>
      <label>{label} <input name="text" required autoComplete="off" /></label>
      <button disabled={disabled}>Send</button>
    </form>
  );
}

function App() {
  const [settings, setSettings] = useState(defaults);
  return (
    <>
      <h1>useChat</h1>
      <details>
        <summary>Settings</summary>
        {Object.entries(settings).map(([name, value]) => (
          <label key={name}>
            {name}
            <input type={name === "Token" ? "password" : "text"} value={value} onChange={(e) => setSettings({ ...settings, [name]: e.target.value })} />
          </label>
        ))}
      </details>
      <Conversation key={JSON.stringify(settings)} {...settings} />
    </>
  );
}

createRoot(document.querySelector("main")!).render(<App />);
