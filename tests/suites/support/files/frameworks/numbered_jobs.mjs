// The same as numbered_jobs.py, with BullMQ: `numbered_jobs.mjs [worker]`.
import { appendFileSync, existsSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { connection } from "./connection.mjs";

const { QUEUE, RECORDS } = process.env;
const record = (name, number) => appendFileSync(`${RECORDS}/${name}`, `${number}\n`);

if (process.argv[2] === "worker") {
  new Worker(QUEUE, async (job) => record("runs", job.data.number), { connection }).on("error", console.error);
} else {
  const queue = new Queue(QUEUE, { connection }).on("error", console.error);
  for (let number = 0; !existsSync(`${RECORDS}/stop`); number++) {
    await queue.add("job", { number });
    record("queued", number);
    await setTimeout(5);
  }
  process.exit(0);
}
