// Adds five jobs a second, and prints the time at which the worker has finished each.
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { connection } from "./connection.mjs";

const report = (error) => console.log(error.message);
const queue = new Queue("numbers", { connection }).on("error", report);
new Worker("numbers", async (job) => 2 * job.data.number, { connection })
  .on("completed", () => console.log(`done ${Date.now() / 1000}`))
  .on("error", report);

for (let number = 1; ; number += 1) {
  await queue.add("double", { number }).catch(report);
  await sleep(200);
}
