// Makes one call with a client's defaults, and prints its error: node call.mjs CLIENT URL PROMPT
import { createOpenAI } from "@ai-sdk/openai";
import { ChatOpenAI } from "@langchain/openai";
import { generateText, streamText } from "ai";

const [client, url, prompt] = process.argv.slice(2);
const [baseURL, apiKey] = [`${url}/v1`, "ann"];
const model = createOpenAI({ baseURL, apiKey }).chat("agent");

/** @type {Record<string, () => Promise<unknown>>} */
const calls = {
  invoke: () => new ChatOpenAI({ model: "agent", apiKey, configuration: { baseURL } }).invoke(prompt),
  generateText: () => generateText({ model, prompt }),
  async streamText() {
    for await (const part of streamText({ model, prompt, onError() {} }).fullStream) {
      if (part.type === "error") throw part.error;
    }
  },
};
await calls[client]().catch((error) => console.log(error.message));
