export { attachment, Client, type MessageOptions } from "./client.js";
export * from "./errors.js";
export { Run, type Event, type Result, type RunFile, type TextStream, type WaitEvent } from "./run.js";
export type { components, operations, paths } from "./schema.js";
export { tool, ToolError, type StandardSchema, type Tool, type ToolCall, type ToolOptions } from "./tools.js";
export type { ClientOptions, Schemas } from "./transport.js";
export { verifyWebhook } from "./webhooks.js";
