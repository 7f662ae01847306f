// Helpers for the scripts. The arguments are the URLs of the fixture's two nodes and of its control server.
import { setTimeout } from "node:timers/promises";

export const [first, second, control] = process.argv.slice(2);

/** @param {string} token */
export const bearer = (token) => ({ Authorization: `Bearer ${token}` });

/** Lets the tool slow return, or the model's broken response end. */
export const release = () => fetch(`${control}/release`);

/** Ends the streams of the first node, as a shutdown does. */
export const drain = () => fetch(`${control}/drain`);

/** @param {string} path */
export async function read(path) {
  return (await fetch(second + path, { headers: bearer("cho") })).json();
}

/** Waits until a Run has a status. @param {string} run @param {string} status */
export async function reaches(run, status) {
  while ((await read(`/v1/runs/${run}`)).status !== status) await setTimeout(20);
}

/** Counts the Runs in the conversation of a Run. @param {string} run */
export async function runsWith(run) {
  const { runs } = await read("/v1/runs?kind=agent&limit=1000");
  const { conversation } = runs.find((one) => one.run_id === run);
  return runs.filter((one) => one.conversation === conversation).length;
}
