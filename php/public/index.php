<?php

declare(strict_types=1);

/* This page works without Redis. page.js fills it with data from state.php. */

header("Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
    . "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'");
header('Referrer-Policy: no-referrer');
header('X-Content-Type-Options: nosniff');
header('Cache-Control: no-cache');
?>
<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>The master behind this page</title>
<link rel="icon" href="icon.svg" type="image/svg+xml">
<link rel="stylesheet" href="page.css">
<script type="module" src="page.js"></script>
</head>
<body>
<main>
<header>
<h1>The master behind this page</h1>
<p class="quiet">Several times a second, PHP on <b id="web">the web node</b> reads your session from the Redis master,
adds one to its counter and writes it back. It connects through the proxy.</p>
</header>

<noscript><p class="none state">This page needs JavaScript. <a href="state.php">state.php</a> has the same data as
JSON.</p></noscript>

<section class="state waiting" id="state" aria-labelledby="master">
<h2 id="master">Waiting for an answer …</h2>
<p id="where"></p>
<p id="clock"></p>
</section>
<p id="said" class="unseen" role="status"></p>

<ul class="tiles">
<li>counter in your session <b id="count">–</b> <small id="steps"></small></li>
<li>longest outage <b id="longest">–</b> <small id="asked"></small></li>
<li>Sentinels that agree <b id="agreeing">–</b> <small id="answering"></small></li>
</ul>

<section aria-labelledby="minute">
<h2 id="minute">The last minute</h2>
<svg id="strip" role="img" aria-label="no data yet" height="60"></svg>
<p class="quiet key"><span class="good">the master answers</span>
<span class="slow">requests wait</span> <span class="failed">requests fail</span>
<span class="hidden">page in the background</span></p>
</section>

<section aria-labelledby="last">
<h2 id="last">The last changes of master</h2>
<table id="changes" hidden>
<thead><tr><th scope="col">when</th><th scope="col">from</th><th scope="col">to</th>
<th scope="col">outage on this page</th></tr></thead>
<tbody></tbody>
</table>
<p class="quiet" id="unchanged">None since the proxy started on this node. The tasks <code>switchover</code> and
<code>failover</code> change the master.</p>
</section>
</main>
</body>
</html>
