// The one banner for a runtime that cannot be reached. Queries do not report that themselves.
import { get, isUnreachable, sleep } from "../api.js";
import { refresh, useEvent } from "../hooks.js";
import { h, useEffect, useLayoutEffect, useRef, useState } from "../lib/preact.js";
import { errorBox } from "./layout.js";

const probeMS = 2000;

/**
 * Waits until the runtime responds, even with an error, or until the signal aborts.
 * @param {AbortSignal} signal
 */
async function awaitConnection(signal) {
  do await sleep(probeMS, signal); while (await get("/caller", signal).then(() => false, isUnreachable));
}

export function ConnectionBanner() {
  const [isDown, setDown] = useState(false);
  const ref = useRef(/** @type {HTMLElement | null} */ (null));
  useEvent("unreachable", () => setDown(true));
  useLayoutEffect(() => ref.current?.showPopover(), [isDown]); // only a popover appears above an open dialog
  useEffect(() => {
    const controller = new AbortController();
    async function recover() {
      await awaitConnection(controller.signal);
      if (controller.signal.aborted) return;
      setDown(false);
      refresh();
    }
    if (isDown) void recover();
    return () => controller.abort();
  }, [isDown]);
  return isDown ? h("div", { ref, class: "offline", popover: "manual" }, errorBox("The runtime cannot be reached. Reconnecting…")) : null;
}
