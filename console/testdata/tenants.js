// Scenarios for tenants_test.go.
import { follow, press, see, submit, visit } from "./helpers.js";

/** @import { Scenario } from "./helpers.js" */

/** @type {Scenario} */
export async function restoreTenant(page) {
  await visit(page, "tenants");
  await press(page, "Add tenant");
  await see(page, "A copy of the policy of all other tenants");
  await submit(page, "Save", { Name: "former" });
  await see(page, "A deleted tenant had this name");
  await page.getByRole("checkbox", { name: "Restore the deleted tenant" }).check();
  await submit(page, "Save");
  await page.getByRole("button", { name: "Edit former" }).waitFor();
}

/** @type {Scenario} */
export async function leaveOtherTenant(page) {
  await visit(page, "runs?tenant=globex");
  await see(page, "only an operator can see");
  await follow(page, "Open this page for your own tenant");
  await page.getByRole("heading", { name: "Runs", exact: true }).waitFor();
}
