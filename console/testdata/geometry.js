// Checks the layout of a page or dialog, which accessibility scans do not.

/**
 * Runs in the page. Returns what is wrong with the open dialog, or else with the page.
 * @returns {string[]}
 */
export function geometryProblems() {
  const dialog = document.querySelector("dialog[open]");
  const root = dialog ?? document.documentElement;
  /** @type {string[]} */
  const problems = [];
  if (root.scrollWidth > (dialog ? root.clientWidth : innerWidth)) problems.push(`the ${dialog ? "dialog" : "page"} scrolls sideways`);
  const frame = root.getBoundingClientRect();
  if (dialog && (frame.left < 0 || frame.top < 0 || frame.right > innerWidth || frame.bottom > innerHeight)) problems.push("the dialog leaves the window");

  /** @type {{name: string, box: {left: number, top: number, right: number, bottom: number}}[]} */
  const placed = [];
  for (const control of root.querySelectorAll("input, select, textarea, button, .button")) {
    // The link that skips the menu is meant to cover the page, and the page scrolls behind a notification.
    if (!control.checkVisibility() || control.closest(".skip, .notification")) continue;
    const name = control.outerHTML.slice(0, 100);
    const { left, top, right, bottom, width, height } = control.getBoundingClientRect();
    if (!control.matches("textarea, .span, [type=checkbox], [type=radio]") && (height < 24 || height > 48)) problems.push(`${name} is ${height} px tall`);
    if (control.matches("textarea, select, input:not([type=checkbox], [type=radio])") && width < 64) problems.push(`${name} is ${width} px wide`);
    if (control.matches("button, .button") && control.scrollWidth > control.clientWidth + 1) problems.push(`${name} is narrower than its text`);

    // Only the part that its scrolling ancestors show can leave the window or cover another control.
    const box = { left, top, right, bottom };
    for (let parent = control.parentElement; parent && parent !== root; parent = parent.parentElement) {
      const { overflowX } = getComputedStyle(parent);
      if (overflowX === "visible") continue;
      const clip = parent.getBoundingClientRect();
      if (overflowX !== "auto" && (box.left < clip.left - 1 || box.right > clip.right + 1)) problems.push(`${name} is cut off`);
      Object.assign(box, {
        left: Math.max(box.left, clip.left), right: Math.min(box.right, clip.right), top: Math.max(box.top, clip.top), bottom: Math.min(box.bottom, clip.bottom),
      });
    }
    if (box.right <= box.left || box.bottom <= box.top) continue;
    if (box.left < 0 || box.right > innerWidth) problems.push(`${name} leaves the window`);
    const covered = placed.find(({ box: other }) =>
      Math.min(box.right, other.right) - Math.max(box.left, other.left) > 1 && Math.min(box.bottom, other.bottom) - Math.max(box.top, other.top) > 1);
    if (covered) problems.push(`${name} overlaps ${covered.name}`);
    placed.push({ name, box });
  }
  return problems;
}

/** Runs in the page. Returns the controls that the notification still covers after they were scrolled into view. */
export function coveredByNotification() {
  const bar = /** @type {Element} */ (document.querySelector(".notification"));
  const controls = [...document.querySelectorAll("a, input, select, textarea, button")].filter((one) => one.checkVisibility() && !bar.contains(one));
  return controls.filter((control) => {
    control.scrollIntoView({ block: "nearest" });
    const own = control.getBoundingClientRect();
    const other = bar.getBoundingClientRect();
    return own.bottom > other.top + 1 && own.top < other.bottom && own.right > other.left && own.left < other.right;
  }).map((control) => control.outerHTML.slice(0, 100));
}

/**
 * Runs in the page. Reports whether all of an element is on the screen, and neither clipped nor covered.
 * @param {Element} element
 */
export function isInView(element) {
  const { left, top, right, bottom } = element.getBoundingClientRect();
  const x = (left + right) / 2;
  const y = (top + bottom) / 2;
  const points = [[x, y], [x, top + 2], [x, bottom - 2], [left + 2, y], [right - 2, y]];
  const isWhole = element.scrollHeight <= element.clientHeight + 1;
  return isWhole && points.every((point) => element.contains(document.elementFromPoint(point[0], point[1])));
}
