// Counters and subscribers for workload.py, which describes their roles, their environment and their journal.
// node_app.js ioredis|node-redis counter|subscriber ROLE
"use strict";
const { address, record, recordErrors, sendPaced } = require("./application");

const [library, kind, role] = process.argv.slice(2);

async function connect() {
  if (library === "ioredis") {
    const Redis = require("ioredis");
    return recordErrors(new Redis(address()));
  }
  const { createClient, createSentinel } = require("redis");
  const { name, sentinels } = address();
  const client = sentinels ? createSentinel({ name, sentinelRootNodes: sentinels }) : createClient({ url: process.env.QUEUE_URL });
  await recordErrors(client).connect();
  return client;
}

async function count(client) {
  await sendPaced(() => client.incr(library));
  record("total", await client.get(library));
  process.exit();
}

async function publish(client) {
  let next = 0;
  await sendPaced(async () => {
    const number = next++;
    await client.publish(library, String(number));
    return number;
  });
  process.exit();
}

async function listen(client) {
  if (library === "ioredis") {
    client.on("message", (_channel, number) => record("done", number));
    await client.subscribe(library);
  } else {
    await client.subscribe(library, (number) => record("done", number));
  }
  record("ready");
}

const roles = { counter: { produce: count }, subscriber: { produce: publish, work: listen } };
connect().then(roles[kind][role]);
