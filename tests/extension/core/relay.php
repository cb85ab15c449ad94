<?php

declare(strict_types=1);

/*
 * Forwards connections to a port on this machine and delays all data, like a network between two machines.
 *
 *     php relay.php PORT TARGET DELAY_MS
 */

[, $port, $target, $delayMs] = $argv;
$noDelay = stream_context_create(['socket' => ['tcp_nodelay' => true]]);
$server = stream_socket_server("tcp://127.0.0.1:{$port}", $code, $message, STREAM_SERVER_BIND | STREAM_SERVER_LISTEN, $noDelay);
if ($server === false) {
    exit("port {$port}: {$message}\n");
}
echo "ready\n";
$others = []; // The other end of each connection.
$waiting = []; // Data with their time and receiver, the oldest first.
while (true) {
    $now = hrtime(true);
    while ($waiting !== [] && $waiting[0][0] <= $now) {
        [, $receiver, $data] = array_shift($waiting);
        if (!is_resource($receiver)) {
            continue; // Both ends have closed it.
        }
        if ($data === '') {
            unset($others[(int) $receiver]);
            fclose($receiver);
        } else {
            fwrite($receiver, $data);
        }
    }
    $readable = [$server, ...array_column($others, 0)];
    $none = null;
    $pauseUs = $waiting === [] ? 1_000_000 : max(0, intdiv($waiting[0][0] - $now, 1000));
    stream_select($readable, $none, $none, 0, $pauseUs);
    foreach ($readable as $stream) {
        if ($stream === $server) {
            $client = stream_socket_accept($server);
            $redis = stream_socket_client("tcp://127.0.0.1:{$target}", $code, $message, 1.0, STREAM_CLIENT_CONNECT, $noDelay);
            stream_set_read_buffer($client, 0); // PHP would read 8 kB at a time.
            stream_set_read_buffer($redis, 0);
            $others[(int) $client] = [$client, $redis];
            $others[(int) $redis] = [$redis, $client];
            continue;
        }
        $data = (string) fread($stream, 1 << 20);
        $waiting[] = [hrtime(true) + (int) ($delayMs * 1e6), $others[(int) $stream][1], $data];
        if ($data === '') {
            unset($others[(int) $stream]);
            fclose($stream);
        }
    }
}
