<?php
// Symfony's cache invalidates tags with a script that renames them, and deletes many entries in one command.
require 'Symfony/Component/Cache/autoload.php';

use Symfony\Component\Cache\Adapter\RedisAdapter;
use Symfony\Component\Cache\Adapter\RedisTagAwareAdapter;

$redis = RedisAdapter::createConnection('redis://secret@127.0.0.1:' . getenv('REDIS_PORT'));
$tagged = new RedisTagAwareAdapter($redis, 'tagged');
$plain = new RedisAdapter($redis, 'plain');

function hits($cache, array $keys): int
{
    return count(array_filter(iterator_to_array($cache->getItems($keys)), fn ($item) => $item->isHit()));
}

function work($tagged, $plain): array
{
    foreach (['a' => 'red', 'b' => 'red', 'c' => 'blue'] as $key => $tag) {
        $tagged->save($tagged->getItem($key)->set($key)->tag($tag));
    }
    $seen = [hits($tagged, ['a', 'b', 'c']), $tagged->invalidateTags(['red']), hits($tagged, ['a', 'b', 'c'])];
    $keys = array_map(fn ($i) => "entry$i", range(1, 1500));
    foreach ($plain->getItems($keys) as $item) {
        $plain->saveDeferred($item->set(1));
    }
    return [...$seen, $plain->commit(), hits($plain, $keys), $plain->deleteItems($keys), hits($plain, $keys)];
}

$seen = [work($tagged, $plain)];
fwrite(STDOUT, "half\n");
fgets(STDIN);
$seen[] = work($tagged, $plain);
fwrite(STDOUT, json_encode($seen) . "\n");
