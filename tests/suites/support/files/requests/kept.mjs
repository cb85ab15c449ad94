// The same as kept.py, with ioredis or node-redis: `kept.mjs LIBRARY [worker]`.
import { equal, ok } from 'node:assert';
import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { createClient } from 'redis';

const { REDIS_HOST: host, REDIS_PORT: port, REDIS_USERNAME: username, REDIS_PASSWORD: password } = process.env;
const [library, role] = process.argv.slice(2);
const jobs = `jobs:${library}:${process.env.RUN}`;

// Each returns a function that sends a command.
const connect = {
  ioredis(db = 0, connectionName = undefined) {
    const client = new Redis({ host, port, username, password, db, connectionName, retryStrategy: null });
    return (...words) => client.call(...words);
  },
  async 'node-redis'(database = 0, name = undefined) {
    const socket = { host, port, reconnectStrategy: false };
    const client = await createClient({ socket, username, password, database, name }).connect();
    return (...words) => client.sendCommand(words.map(String));
  },
}[library];

async function* client() {
  const [plain, queueing, watching] = await Promise.all([connect(3, 'kept'), connect(), connect()]);
  const [key, script] = [randomUUID(), await plain('SCRIPT', 'LOAD', "return redis.call('INCR', KEYS[1])")];
  for (let number = 1; ; number++) {
    await watching('WATCH', key);
    await queueing('MULTI');
    await queueing('RPUSH', jobs, number);
    equal(await plain('INCR', key), 2 * number - 1);
    await setTimeout(Number(process.env.REQUEST_MS));
    const pipeline = [plain('EVALSHA', script, 1, key), plain('GET', key), plain('CLIENT', 'GETNAME')];
    equal(`${await Promise.all(pipeline)}`, `${2 * number},${2 * number},kept`);
    equal((await queueing('EXEC')).length, 1);
    await watching('MULTI');
    ok(!(await watching('EXEC'))?.length);
    yield;
  }
}

async function* worker() {
  const blocked = await connect();
  for (let number = 1; ; number++) {
    equal((await blocked('BLPOP', jobs, 0))[1], number);
    yield;
  }
}

let start = performance.now();
for await (const _ of role === 'worker' ? worker() : client()) {
  console.log((performance.now() - start) / 1000);
  start = performance.now();
}
