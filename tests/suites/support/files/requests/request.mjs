// Makes requests of REQUEST_MS, each on a new connection, and prints their time and any error.
import { setTimeout } from 'node:timers/promises';
import { Redis } from 'ioredis';

const { REDIS_HOST: host, REDIS_PORT: port, REDIS_USERNAME: username, REDIS_PASSWORD: password } = process.env;

for (;;) {
  const start = performance.now();
  let problem = '';
  const client = new Redis({ host, port, username, password }).on('error', (error) => (problem = error));
  try {
    await client.get('ioredis');
    await setTimeout(Number(process.env.REQUEST_MS));
    await client.incr('ioredis');
  } catch (error) {
    problem = error;
  }
  client.disconnect();
  console.log(`${(performance.now() - start) / 1000} ${problem}`);
}
