// Loaded before redis-commander. It adds options of the Redis client that redis-commander cannot set.
"use strict";

const Redis = require("ioredis");

// ioredis looks for a new master only after its connection has closed. But a master that hangs, is
// unreachable or became a replica may keep the connection open. So this asks all Sentinels every second,
// and disconnects the client if a majority names another master. The option failoverDetector does not
// help: a message of Sentinel during a reconnect closes the connection for good (ioredis 5.6.0).
const INTERVAL_MS = 1000;
Object.assign(Redis.defaultOptions, {
  connectTimeout: 1000,
  disconnectTimeout: 100,
  sentinelCommandTimeout: 500, // then it asks the next Sentinel: this one may hang, or be lost
});

function connectSentinel(options, { host, port }) {
  const { sentinelUsername: username, sentinelPassword: password, sentinelTLS: tls } = options;
  const sentinel = new Redis({
    ...{ host, port, username, password, tls },
    ...{ enableOfflineQueue: false, enableReadyCheck: false, commandTimeout: INTERVAL_MS },
    retryStrategy: () => INTERVAL_MS,
  });
  sentinel.on("error", () => {}); // the other Sentinels answer
  return sentinel;
}

async function findMaster(sentinels, name) {
  const replies = await Promise.allSettled(
    sentinels.map((sentinel) => sentinel.call("sentinel", "get-master-addr-by-name", name))
  );
  const votes = {};
  for (const { value } of replies) {
    if (value) votes[value.join(":")] = (votes[value.join(":")] || 0) + 1;
  }
  return Object.keys(votes).find((master) => votes[master] > sentinels.length / 2);
}

async function checkMaster(client, sentinels) {
  const master = await findMaster(sentinels, client.options.name);
  const { remoteAddress, remotePort } = client.stream || {};
  const isConnected = ["connect", "ready"].includes(client.status) && remoteAddress;
  if (!master || !isConnected || master === `${remoteAddress}:${remotePort}`) return;
  client.disconnect(true); // it reconnects through the Sentinels
}

const { connect } = Redis.prototype;
Redis.prototype.connect = function (...args) {
  if (this.options.sentinels && !this.masterCheck) {
    const sentinels = this.options.sentinels.map((address) => connectSentinel(this.options, address));
    this.masterCheck = setInterval(() => checkMaster(this, sentinels), INTERVAL_MS).unref();
  }
  return connect.apply(this, args);
};

// Exit with status 0, otherwise supervisord restarts the console after a stop.
process.on("SIGTERM", () => process.exit(0));
