// A counter for workload.py, which describes its environment and its journal.
"use strict";
const Redis = require("ioredis");
const { address, record, recordErrors, sendPaced } = require("./application");

async function count() {
  const client = recordErrors(new Redis(address()));
  await sendPaced(() => client.incr("ioredis"));
  record("total", await client.get("ioredis"));
  client.disconnect();
}

count();
