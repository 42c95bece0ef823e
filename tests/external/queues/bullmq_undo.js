// BullMQ for undo.py. `PORT load` adds jobs faster than it runs them, and `PORT drain` only runs them. Each job is printed.
"use strict";
const { writeSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");
const { concurrently } = require("./application");

const connection = { host: "127.0.0.1", port: Number(process.argv[2]) };
const isLoad = process.argv[3] === "load";

async function run(job) {
  writeSync(1, `done ${job.data.number}\n`);
  if (isLoad) await sleep(100);
}

// The jobs that were active at the flush return as stalled ones, by default after a minute.
const worker = new Worker("jobs", run, { connection, concurrency: 10, lockDuration: 4000, stalledInterval: 2000 });
worker.on("error", (error) => console.error(error.message));

if (isLoad) {
  const queue = new Queue("jobs", { connection, defaultJobOptions: { removeOnComplete: true } });
  let next = 0;
  concurrently(4, async () => {
    for (;;) {
      const number = next++;
      await queue.add("job", { number });
      writeSync(1, `added ${number}\n`);
    }
  });
}
