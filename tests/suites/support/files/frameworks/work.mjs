// Uses a library again and again, and prints `done` for each success: `node work.mjs LIBRARY`.
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";
import { connection } from "./connection.mjs";

const { QUEUE, REDIS_URL } = process.env;
const report = (error) => console.log(error.message);
const done = () => console.log("done");

// Jobs arrive as fast as the worker finishes them, so it is always busy.
function useBullMq() {
  const queue = new Queue(QUEUE, { connection }).on("error", report);
  new Worker(QUEUE, () => sleep(200), { connection }).on("completed", done).on("error", report);
  return () => queue.add("work", {});
}

function useIoredis() {
  const redis = new Redis(REDIS_URL).on("error", report);
  return () => redis.set(QUEUE, "value").then(done);
}

const use = { BullMQ: useBullMq, ioredis: useIoredis }[process.argv[2]]();
for (;;) {
  await use().catch(report);
  await sleep(200);
}
