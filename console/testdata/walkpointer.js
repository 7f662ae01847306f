// Observes what is under the pointer, independently of the console's own guard.

/**
 * @typedef {object} Observer
 * @property {() => string} under Returns the button under the pointer and its call's number, such as "Approve 12", or "".
 * @property {{button: string, dwellMS: number}[]} clicks dwellMS is at least how long the button had been under the pointer. It
 *   is Infinity if the pointer has moved onto the button, instead of the button under the pointer.
 * @property {(isStopped: boolean) => void} stopClock While the page's clock stands, a slow machine still clicks "immediately".
 */

/** @typedef {Window & typeof globalThis & {observer: Observer}} ObservedWindow */

/** Runs in the page, before its scripts. */
export function observePointer() {
  const realNow = performance.now.bind(performance);
  /** @type {number | undefined} */
  let stoppedAt;
  let lostMS = 0;
  performance.now = () => (stoppedAt ?? realNow()) - lostMS;

  const pointer = { x: 0, y: 0 };
  function under() {
    const button = document.elementFromPoint(pointer.x, pointer.y)?.closest("button");
    const number = /"n":\s*(\d+)/.exec(button?.closest(".decision")?.textContent ?? "")?.[1];
    return button && number ? `${button.textContent} ${number}` : "";
  }

  // A change is dated by the last sample before it, so a late sample can only make a click look more patient.
  let current = { button: "", since: 0 };
  let sampledAt = 0;
  function sample() {
    const now = performance.now();
    if (under() !== current.button) current = { button: under(), since: sampledAt };
    sampledAt = now;
  }
  setInterval(sample, 50);

  /** @type {Observer} */
  const observer = {
    under,
    clicks: [],
    stopClock(isStopped) {
      if (!isStopped) lostMS += realNow() - (stoppedAt ?? realNow());
      stoppedAt = isStopped ? realNow() : undefined;
      sample();
    },
  };
  addEventListener("mousemove", ({ clientX: x, clientY: y }) => {
    if (x === pointer.x && y === pointer.y) return;
    Object.assign(pointer, { x, y });
    current = { button: under(), since: -Infinity };
  }, true);
  addEventListener("click", () => {
    sample();
    observer.clicks.push({ button: current.button, dwellMS: performance.now() - current.since });
  }, true);
  Object.assign(window, { observer });
}
