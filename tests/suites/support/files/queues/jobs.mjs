// The same as jobs.py, with BullMQ: `jobs.mjs [COUNT]`.
import { appendFileSync, existsSync, writeFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import Redis from "ioredis";

const connection = new Redis(process.env.REDIS_URL, { maxRetriesPerRequest: null });
const count = Number(process.argv[2] ?? 0);

async function run(job) {
  while (!existsSync("open")) {
    writeFileSync("fetched", "");
    await setTimeout(50);
  }
  appendFileSync("done", `${job.data.number}\n`);
}

if (count) {
  const jobs = Array.from({ length: count }, (_, number) => ({ name: "job", data: { number } }));
  await new Queue("jobs", { connection }).addBulk(jobs);
  process.exit(0);
}
new Worker("jobs", run, { connection, concurrency: 4 }).on("error", console.error);
