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
import { useEffect, useState } from "react";
import { createRoot } from "react-dom/client";
import { Approval, type Wait } from "./approval";

type Chat = UseChatHelpers<UIMessage>;

const defaults = { API: "http://127.0.0.1:8080", Token: "psych_example_cho", Spec: "support" };

/** api and spec are the URLs of the runtime and the Spec, and id is the thread's ID. */
type Thread = { api: string; spec: string; token: string; id: string };
type History = { messages: UIMessage[]; running?: string };

/** Loads a thread's messages, and then shows them. */
function Restored(thread: Thread) {
  const [history, setHistory] = useState<History | Error>();
  useEffect(() => {
    fetch(`${thread.spec}/ai-sdk/${thread.id}/messages`, { headers: { Authorization: `Bearer ${thread.token}` } })
      .then(async (response) => setHistory(response.ok ? await response.json() : new Error((await response.json()).error.message)))
      .catch(setHistory);
  }, [thread.spec, thread.token, thread.id]);
  if (history instanceof Error) return <p role="alert" className="note">{history.message}</p>;
  return history && <Conversation {...thread} {...history} />;
}

function Conversation({ api, spec, token, id, messages, running }: Thread & History) {
  // The Run continues if the page is closed. After a reload, the stream of the Run in Psych-Run is sent again.
  const headers = { Authorization: `Bearer ${token}`, "Psych-Disconnect": "continue", "Psych-Run": running ?? "" };
  const stop = () => fetch(`${spec}/threads/${id}/cancel`, { method: "POST", headers }); // the stream then ends
  const chat = useChat({
    id,
    messages,
    resume: Boolean(running),
    transport: new DefaultChatTransport({ api: `${spec}/ai-sdk`, headers }),
    // Send decisions and answers as soon as the user has given all of them.
    sendAutomaticallyWhen: (state) =>
      lastAssistantMessageIsCompleteWithApprovalResponses(state) || lastAssistantMessageIsCompleteWithToolCalls(state),
  });
  const busy = chat.status === "submitted" || chat.status === "streaming";
  return (
    <>
      <div role="log" aria-busy={busy}>
        {chat.messages.flatMap(({ id: message, role, parts }) =>
          parts.map((part, i) => {
            const loadRun = () => fetch(`${api}/v1/runs/${message.split("-")[0]}`, { headers }); // a response's ID starts with its Run's
            if (isToolUIPart(part)) return <Call key={`${message}/${part.toolCallId}`} part={part} chat={chat} loadRun={loadRun} />;
            return part.type === "text" && <p key={`${message}/${i}`} className={role}>{part.text}</p>;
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
      <button onClick={stop} disabled={!busy}>Stop</button>{" "}
      <button onClick={() => chat.regenerate()} disabled={busy || chat.messages.length === 0}>Regenerate</button>
    </>
  );
}

function Call({ part, chat, loadRun }: { part: ToolUIPart | DynamicToolUIPart; chat: Chat; loadRun: () => Promise<Response> }) {
  const tool = getToolName(part);
  if (tool === "request_input" && part.state === "input-available") {
    const { message } = part.input as { message: string };
    return <Prompt label={message} onSubmit={(output) => chat.addToolOutput({ tool, toolCallId: part.toolCallId, output })} />;
  }
  if (part.state === "approval-requested") {
    const decide = (approved: boolean) => chat.addToolApprovalResponse({ id: part.approval.id, approved });
    return <Approval key={part.approval.id} wait={part.approval.descriptor as Wait} load={loadRun} decide={decide} />;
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
  // The thread's ID is in the URL, and the settings last as long as the tab.
  const [id] = useState(() => location.hash.slice(1) || crypto.randomUUID());
  const [settings, setSettings] = useState<typeof defaults>(() => JSON.parse(sessionStorage.getItem("settings") ?? "null") ?? defaults);
  useEffect(() => window.history.replaceState(null, "", `#${id}`), [id]);
  useEffect(() => sessionStorage.setItem("settings", JSON.stringify(settings)), [settings]);
  return (
    <>
      <h1>useChat</h1>
      <a href=".">New chat</a>
      <details>
        <summary>Settings</summary>
        {Object.entries(settings).map(([name, value]) => (
          <label key={name}>
            {name}
            <input type={name === "Token" ? "password" : "text"} value={value} onChange={(e) => setSettings({ ...settings, [name]: e.target.value })} />
          </label>
        ))}
      </details>
      <Restored key={JSON.stringify(settings)} api={settings.API} spec={`${settings.API}/v1/specs/${settings.Spec}`} token={settings.Token} id={id} />
    </>
  );
}

createRoot(document.querySelector("main")!).render(<App />);
