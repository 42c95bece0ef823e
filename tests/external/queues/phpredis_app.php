<?php
// A counter for workload.py, which describes its environment and its journal.

function record(string $event, string $detail): void
{
    file_put_contents(getenv("QUEUE_JOURNAL"), "$event $detail\n", FILE_APPEND);
}

// As in a web application, each request has a connection of its own.
function connect(): Redis
{
    $client = new Redis();
    $client->connect("127.0.0.1", parse_url(getenv("QUEUE_URL"), PHP_URL_PORT));
    return $client;
}

stream_set_blocking(STDIN, false);
while (fgetc(STDIN) === false && !feof(STDIN)) {
    try {
        $client = connect();
        $value = $client->incr("phpredis");
        if ($value === false) {
            throw new RedisException($client->getLastError());
        }
        record("sent", $value);
    } catch (RedisException $error) {
        record("unconfirmed", $error->getMessage());
    }
    usleep((int) (1e6 / getenv("QUEUE_RATE")));
}
record("total", connect()->get("phpredis"));
