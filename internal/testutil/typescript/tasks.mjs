// Tools that use the first SDK's tasks, progress and elicitation. The SDK's task store hides a
// task from every session but the one that created it. The order "release" finishes the tasks.
import { InMemoryTaskMessageQueue, InMemoryTaskStore } from "@modelcontextprotocol/sdk/experimental/tasks/stores/in-memory.js";
import { McpServer } from "@modelcontextprotocol/sdk/server/mcp.js";

const taskStore = new InMemoryTaskStore();
const taskMessageQueue = new InMemoryTaskMessageQueue();
const released = new Promise((resolve) => process.on("order", (order) => order === "release" && resolve()));
const text = (value) => ({ content: [{ type: "text", text: value }] });
const form = {
  message: "Who is it for?",
  requestedSchema: { type: "object", properties: { name: { type: "string" }, size: { type: "integer", default: 3 } } },
};
const answered = ({ action, content }) => text(content ? `${content.name} ${content.size}` : action);

process.on("order", (order) => {
  if (order === "tasks") for (const task of taskStore.getAllTasks()) console.log("task " + task.status);
});

export function taskServer() {
  const capabilities = { tasks: { cancel: {}, requests: { tools: { call: {} } } } };
  const server = new McpServer({ name: "tasks", version: "1.0.0" }, { capabilities, taskStore, taskMessageQueue });
  const annotations = { readOnlyHint: true };
  const registerTask = (name, pollInterval, work) =>
    server.experimental.tasks.registerToolTask(name, { annotations, execution: { taskSupport: "required" } }, {
      async createTask(extra) {
        console.log("ran " + name);
        const task = await extra.taskStore.createTask({ ttl: extra.taskRequestedTtl, pollInterval });
        work(task.taskId).then((result) => taskStore.storeTaskResult(task.taskId, "completed", result)).catch(console.error);
        return { task };
      },
      getTask: (extra) => extra.taskStore.getTask(extra.taskId),
      getTaskResult: (extra) => extra.taskStore.getTaskResult(extra.taskId),
    });
  registerTask("export", 200, () => released.then(() => text("exported")));
  registerTask("archive", 3_600_000, () => released.then(() => text("archived")));
  registerTask("ask_in_task", 200, async (taskId) => {
    await taskStore.updateTaskStatus(taskId, "input_required");
    return answered(await server.server.elicitInput(form, { relatedTask: { taskId } }));
  });
  server.registerTool("ask", { annotations }, async (extra) => answered(await server.server.elicitInput(form, { relatedRequestId: extra.requestId })));
  server.registerTool("ask_unrelated", { annotations }, async () => answered(await server.server.elicitInput(form)));
  server.registerTool("steps", { annotations }, async (extra) => {
    for (const progress of [1, 2]) {
      const params = { progressToken: extra._meta.progressToken, progress, total: 2, message: "step" };
      await extra.sendNotification({ method: "notifications/progress", params });
    }
    return text("done");
  });
  let count = 0;
  server.registerTool("count", { annotations }, () => text(String(++count)));
  server.registerTool("commit", { annotations: { destructiveHint: true } }, () => text("committed " + count));
  return server;
}
