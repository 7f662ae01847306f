// The prompt for a held call. After Regenerate, the call looks like the first one, so the prompt also shows its briefing.
import { useEffect, useState, type MouseEvent } from "react";

export type Wait = { call_id: string; name: string; arguments?: unknown };

/** The fields of GET /v1/runs/RUN that may change a decision. */
type Briefing = {
  later_messages?: { input: string }[];
  later_messages_omitted?: boolean;
  later_messages_unavailable?: boolean;
  earlier_writes?: { tool: string; arguments?: string; outcome: string; times: number; same_as?: string[]; uncompared?: number }[];
  earlier_writes_unavailable?: boolean;
};

const incomplete = "There may be messages or earlier calls that are not shown.\n";

function describe(briefing: Briefing, wait: Wait): string {
  let text = "";
  for (const write of briefing.earlier_writes ?? []) {
    if (write.tool !== wait.name) continue;
    const warning = write.same_as?.includes(wait.call_id) || write.uncompared ? " This call may repeat that." : "";
    text += `Sent earlier: ${write.times} × ${write.arguments ?? write.tool} (${write.outcome}).${warning}\n`;
  }
  for (const { input } of briefing.later_messages ?? []) text += `Message since the call: ${JSON.stringify(input)}\n`;
  if (briefing.later_messages_omitted || briefing.later_messages_unavailable || briefing.earlier_writes_unavailable) text += incomplete;
  return text;
}

export function Approval({ wait, load, decide }: { wait: Wait; load: () => Promise<Response>; decide: (approved: boolean) => unknown }) {
  const [shown, setShown] = useState<string>();
  const [hasChanged, setHasChanged] = useState(false);
  const read = () =>
    load()
      .then(async (response) => (response.ok ? describe(await response.json(), wait) : incomplete))
      .catch(() => incomplete);
  useEffect(() => void read().then(setShown), [wait.call_id]);

  // A message may have arrived while the prompt was open, so read the briefing again.
  async function approve(click: MouseEvent) {
    if (click.detail > 1) return; // the second half of a double click must not approve what the first has just shown
    const current = await read();
    setShown(current);
    setHasChanged(current !== shown);
    if (current === shown) decide(true);
  }
  return (
    <p className="note">
      <strong role="status">{shown}{hasChanged && "Nothing was approved, because this has changed. Decide again.\n"}</strong>
      {wait.name} needs approval: {JSON.stringify(wait.arguments ?? {})}
      <button onClick={approve} disabled={shown === undefined}>Approve</button>
      <button onClick={() => decide(false)}>Deny</button>
    </p>
  );
}
