// An agent on the TypeScript SDK 1.x, with the line protocol of older.py. Usage: typescript.cjs COMMAND ARGUMENT…
// It lists the tools first, because the SDK then validates every result against the tool's outputSchema.
const { createInterface } = require("node:readline");
const { Client } = require("@modelcontextprotocol/sdk/client/index.js");
const { StdioClientTransport } = require("@modelcontextprotocol/sdk/client/stdio.js");

async function main([command, ...args]) {
  const client = new Client({ name: "test", version: "0" });
  await client.connect(new StdioClientTransport({ command, args }));
  console.log(JSON.stringify(await client.listTools()));
  for await (const line of createInterface({ input: process.stdin })) {
    const call = JSON.parse(line);
    const result = await client.callTool({ name: call.tool, arguments: call.arguments });
    console.log(JSON.stringify({ error: Boolean(result.isError), answer: result.structuredContent }));
  }
  await client.close();
}

main(process.argv.slice(2));
