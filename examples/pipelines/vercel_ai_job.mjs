// Proposes a change for each ticket, and ends without waiting for approvals.
//
// npm install ai@6 @ai-sdk/mcp@1 @ai-sdk/openai@3
// MODEL=NAME node vercel_ai_job.mjs tickets.json

import { readFileSync } from "node:fs";
import { createMCPClient } from "@ai-sdk/mcp";
import { openai } from "@ai-sdk/openai";
import { generateText, stepCountIs } from "ai";

const { REMIT_URL, REMIT_TOKEN_URL, REMIT_CLIENT_ID, REMIT_CLIENT_SECRET } = process.env;
const session = crypto.randomUUID();
let token = await signIn();

async function signIn() {
  const form = { grant_type: "client_credentials", client_id: REMIT_CLIENT_ID, client_secret: REMIT_CLIENT_SECRET };
  const response = await fetch(REMIT_TOKEN_URL, { method: "POST", body: new URLSearchParams(form) });
  if (!response.ok) throw new Error(await response.text());
  return (await response.json()).access_token;
}

// The session lets Remit tell the reads of this run from those of other copies of the job.
function withSession(body) {
  const request = JSON.parse(body);
  if (request.method === "tools/call") request.params._meta = { ...request.params._meta, "remit/session": session };
  return JSON.stringify(request);
}

// This MCP client has no client-credentials grant. Remit responds with 401 once a token has expired or is spent.
async function fetchWithToken(url, options) {
  const body = options.body && withSession(options.body);
  const send = () =>
    fetch(url, { ...options, body, headers: { ...options.headers, authorization: `Bearer ${token}` } });
  const response = await send();
  if (response.status !== 401) return response;
  token = await signIn();
  return send();
}

// The program sends the ID, so the model can neither forget nor invent it.
async function toolsFor(ticketId) {
  const tools = await remit.tools();
  for (const [name, tool] of Object.entries(tools)) {
    if (!name.startsWith("propose_")) continue;
    tools[name] = { ...tool, execute: (input, options) => tool.execute({ ...input, request_id: ticketId }, options) };
  }
  return tools;
}

const remit = await createMCPClient({ transport: { type: "http", url: REMIT_URL, fetch: fetchWithToken } });
for (const [ticketId, prompt] of Object.entries(JSON.parse(readFileSync(process.argv[2], "utf8")))) {
  const { text } = await generateText({
    model: openai(process.env.MODEL),
    system: "Resolve the ticket with one proposal.",
    prompt,
    tools: await toolsFor(ticketId),
    stopWhen: stepCountIs(10),
  });
  console.log(ticketId, text);
}
await remit.close();
