// A BullMQ application for workload.py, which describes its roles, its environment and its journal.
// `speed PORT JOBS` prints how many jobs per second are added, and then processed, at one server.
"use strict";
const { setTimeout: sleep } = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");
const { address, concurrently, record, recordErrors, sendPaced } = require("./application");

const SPEED_CONCURRENCY = 50;
const CLEANED_PER_CALL = 100;
const BATCH = Number(process.env.QUEUE_BATCH ?? 0);
const PADDING = process.env.QUEUE_PADDING ?? "x".repeat(200);

// BullMQ reports failed commands as events, and carries on.
function logErrors(emitter) {
  return emitter.on("error", (error) => console.error(error.message));
}

function jobOptions(number) {
  const deferred = number % 2 ? { delay: 10 } : { priority: 1 };
  return { ...(process.env.QUEUE_FORGETS ? { removeOnComplete: true } : {}), ...(process.env.QUEUE_DEFERS ? deferred : {}) };
}

async function produce() {
  const queue = recordErrors(new Queue("jobs", { connection: address() }));
  let next = 0;
  const sendOne = async () => {
    const number = next++;
    await queue.add("job", { number, padding: PADDING }, jobOptions(number));
    return number;
  };
  const sendBatch = async () => {
    const numbers = Array.from({ length: BATCH }, () => next++);
    await queue.addBulk(numbers.map((number) => ({ name: "job", data: { number, padding: PADDING }, opts: jobOptions(number) })));
    return numbers;
  };
  await sendPaced(BATCH ? sendBatch : sendOne);
  await queue.close();
}

// Removes finished jobs, and exits at the first error.
async function clean() {
  const queue = new Queue("jobs", { connection: address() });
  for (;;) {
    const removed = await queue.clean(0, CLEANED_PER_CALL, "completed");
    if (removed.length < CLEANED_PER_CALL) await sleep(50);
  }
}

async function work() {
  // A job whose fetch was interrupted is stalled. By default it returns after a minute, and fails the second time.
  const recovery = { concurrency: 10, lockDuration: 4000, stalledInterval: 2000, maxStalledCount: 100 };
  const options = { connection: address(), ...(process.env.QUEUE_RECOVERS ? recovery : {}) };
  const worker = recordErrors(new Worker("jobs", async (job) => record("done", job.data.number), options));
  worker.on("stalled", (id) => record("error", `job ${id} has stalled`));
  await worker.waitUntilReady();
  record("ready");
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
({ produce, work, clean, speed })[role](...numbers.map(Number));
