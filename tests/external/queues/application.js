// What the applications in JavaScript share. workload.py describes their roles, their environment and their journal.
"use strict";
const fs = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");

const HOST = "127.0.0.1";
const PRODUCERS = 4;

function record(event, detail = "") {
  fs.appendFileSync(process.env.QUEUE_JOURNAL, `${event} ${String(detail).replaceAll("\n", " ")}\n`);
}

// The libraries report failed commands as events, and carry on.
function recordErrors(emitter) {
  return emitter.on("error", (error) => record("error", error.message));
}

function address() {
  if (!process.env.QUEUE_SENTINELS) {
    const { protocol, username, password, port, pathname } = new URL(process.env.QUEUE_URL);
    const login = password ? { username, password } : {};
    const database = pathname.length > 1 ? { db: Number(pathname.slice(1)) } : {};
    return { host: HOST, port: Number(port), ...login, ...database, ...(protocol === "rediss:" ? { tls: {} } : {}) };
  }
  const sentinels = process.env.QUEUE_SENTINELS.split(",").map((port) => ({ host: HOST, port: Number(port) }));
  return { sentinels, name: "apexkv" };
}

function concurrently(count, task) {
  return Promise.all(Array.from({ length: count }, task));
}

// Calls `send` until the input closes, and records the number or the numbers that it returns.
async function sendPaced(send) {
  const pause = (PRODUCERS * 1000) / Number(process.env.QUEUE_RATE);
  process.stdin.resume();
  await concurrently(PRODUCERS, async () => {
    while (!process.stdin.readableEnded) {
      try {
        for (const number of [await send()].flat()) record("sent", number);
      } catch (error) {
        record("unconfirmed", error.message);
      }
      await sleep(pause);
    }
  });
}

module.exports = { address, concurrently, record, recordErrors, sendPaced };
