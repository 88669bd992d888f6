<?php
// PHP keeps its sessions in Redis, and locks each while a request uses it.
$port = getenv('REDIS_PORT');
ini_set('session.save_handler', 'redis');
ini_set('session.save_path', "tcp://127.0.0.1:$port?auth=secret");
ini_set('redis.session.locking_enabled', '1');
ini_set('session.use_cookies', '0');
ini_set('session.cache_limiter', '');

function visit(): int
{
    session_id('visitor');
    session_start();
    $_SESSION['visits'] = ($_SESSION['visits'] ?? 0) + 1;
    session_write_close();
    return $_SESSION['visits'];
}

$seen = [visit(), visit()];
fwrite(STDOUT, "half\n");
fgets(STDIN);
$seen[] = visit();
$redis = new Redis();
$redis->connect('127.0.0.1', (int) $port);
$redis->auth('secret');
$seen[] = $redis->exists('PHPREDIS_SESSION:visitor', 'PHPREDIS_SESSION:visitor_LOCK');
fwrite(STDOUT, json_encode($seen) . "\n");
