// A BullMQ application for run.py, which describes the roles `produce` and `work`, their environment and their journal.
// `speed PORT JOBS` prints how many jobs per second are added, and then processed, at one server.
"use strict";
const fs = require("node:fs");
const { Queue, Worker } = require("bullmq");

const PRODUCERS = 4;
const WORKER_CONCURRENCY = 10;
const SPEED_CONCURRENCY = 50;
const PADDING = "x".repeat(200);

function record(event, number) {
  fs.appendFileSync(process.env.QUEUE_JOURNAL, `${event} ${number}\n`);
}

// BullMQ reports failed commands as events, and carries on.
function logErrors(emitter) {
  return emitter.on("error", (error) => console.error(error.message));
}

function throughSentinel() {
  const sentinels = process.env.QUEUE_SENTINELS.split(",").map((port) => ({ host: "127.0.0.1", port: Number(port) }));
  return { sentinels, name: "apexkv" };
}

function concurrently(count, task) {
  return Promise.all(Array.from({ length: count }, task));
}

async function produce() {
  const queue = logErrors(new Queue("jobs", { connection: throughSentinel(), defaultJobOptions: { removeOnComplete: 1000 } }));
  let next = 0;
  let isStopping = false;
  process.stdin.on("end", () => (isStopping = true)).resume();
  await concurrently(PRODUCERS, async () => {
    while (!isStopping) {
      const number = next++;
      try {
        await queue.add("job", { number, padding: PADDING });
        record("sent", number);
      } catch (error) {
        console.error(error.message);
        record("unconfirmed", number);
      }
      await new Promise((resolve) => setTimeout(resolve, (PRODUCERS * 1000) / Number(process.env.QUEUE_RATE)));
    }
  });
  await queue.close();
}

function work() {
  // A job whose fetch was interrupted is stalled. By default it would return after a minute, and fail if that happened twice.
  const stalls = { lockDuration: 4000, stalledInterval: 2000, maxStalledCount: 100 };
  const options = { connection: throughSentinel(), concurrency: WORKER_CONCURRENCY, ...stalls };
  logErrors(new Worker("jobs", async (job) => record("done", job.data.number), options));
}

async function perSecond(count, task) {
  const started = performance.now();
  await task();
  return (count * 1000) / (performance.now() - started);
}

async function speed(port, jobs) {
  const connection = { host: "127.0.0.1", port };
  const queue = logErrors(new Queue("speed", { connection, defaultJobOptions: { removeOnComplete: true } }));
  const worker = logErrors(new Worker("speed", async () => {}, { connection, concurrency: SPEED_CONCURRENCY, autorun: false }));
  await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);
  let [added, completed] = [0, 0];
  const add = async () => {
    while (added < jobs) await queue.add("job", { number: added++, padding: PADDING });
  };
  const complete = (resolve, reject) => worker.on("completed", () => ++completed === jobs && resolve()).run().catch(reject);
  const rates = [await perSecond(jobs, () => concurrently(SPEED_CONCURRENCY, add)), await perSecond(jobs, () => new Promise(complete))];
  console.log(JSON.stringify(rates));
  await Promise.all([worker.close(), queue.close()]);
}

const [role, ...numbers] = process.argv.slice(2);
({ produce, work, speed })[role](...numbers.map(Number));
