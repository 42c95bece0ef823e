// Adds numbered jobs to a BullMQ queue until the file `stop` exists. Prints a line for each added job, each run and each error.
const { Queue, Worker } = require("bullmq");
const fs = require("fs");
const { setTimeout: sleep } = require("timers/promises");

const password = fs.readFileSync("jobs.secret", "utf8").trim();
const connection = { host: "127.0.0.1", port: 6379, db: 3, username: "jobs", password };
const report = (error) => console.log("error", error.message);
const queue = new Queue("numbered", { connection }).on("error", report);
const run = async (job) => console.log("ran", job.data.number);
const worker = new Worker("numbered", run, { connection, concurrency: 8 }).on("error", report);

async function main() {
  for (let number = 1; !fs.existsSync("stop"); number++) {
    await queue.add("job", { number }, { removeOnComplete: true });
    console.log("added", number);
  }
  while ((await queue.getJobCountByTypes("waiting", "active")) > 0) {
    await sleep(100);
  }
  await worker.close();
  await queue.close();
}

main();
