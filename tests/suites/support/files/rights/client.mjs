// Writes with the Sentinel support of a library: node client.mjs LIBRARY KEY.
import { setTimeout } from 'node:timers/promises';

const [library, key] = process.argv.slice(2);
const { name, host, port, username, password } = JSON.parse(process.env.LOGIN);
const login = { username, password };

const connect = {
  async ioredis() {
    const { Redis } = await import('ioredis');
    return new Redis({
      name,
      sentinels: [{ host, port }],
      sentinelUsername: username,
      sentinelPassword: password,
      failoverDetector: true,
      commandTimeout: 500,
      ...login,
    }).on('error', () => {});
  },
  async 'node-redis'() {
    const { createSentinel } = await import('redis');
    const client = createSentinel({
      name,
      sentinelRootNodes: [{ host, port }],
      sentinelClientOptions: login,
      nodeClientOptions: login,
    });
    return client.on('error', console.error).connect();
  },
};

const client = await connect[library]();
for (;;) {
  client.set(key, 'written').catch(() => {});
  await setTimeout(200);
}
