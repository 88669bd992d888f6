#!/usr/bin/env bash
# Lets a real server write the RDB files of this folder. conda-forge has redis-server and valkey-server.
# Usage: make-files.sh PATH/redis-server redis-8.8, or make-files.sh PATH/valkey-server valkey-9.1
set -euo pipefail
server=$1 name=$2
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; rm -rf "$work"' EXIT
cli() { redis-cli -s "$work/socket" "$@"; }

start() {
  rm -f "$work/dump.rdb"
  "$server" --port 0 --unixsocket "$work/socket" --dir "$work" --save '' --enable-debug-command yes "$@" >/dev/null &
  for _ in $(seq 100); do cli ping >/dev/null 2>&1 && return; sleep 0.1; done
}

save() {
  cli shutdown save
  wait
  cp "$work/dump.rdb" "$here/$1.rdb"
}

# With these limits, a few members are enough for the encodings of large collections.
start --databases 17 --maxmemory-policy allkeys-lfu --hash-max-listpack-entries 4 --set-max-listpack-entries 4 \
  --zset-max-listpack-entries 4 --list-max-listpack-size 4 --list-compress-depth 1
cli <"$here/common.txt"
cli <<'END'
HSET small-persisted a 1
HSET large-persisted a 1 b 2 c 3 d 4 e 5
HSET small-expiring a 1 b 2
HSET large-expiring a 1 b 2 c 3 d 4 e 5
HPEXPIREAT small-persisted 4000000000000 FIELDS 1 a
HPEXPIREAT large-persisted 4000000000000 FIELDS 1 a
HPERSIST small-persisted FIELDS 1 a
HPERSIST large-persisted FIELDS 1 a
HPEXPIREAT small-expiring 4000000000000 FIELDS 1 b
HPEXPIREAT large-expiring 4000000000000 FIELDS 1 b
XADD stream 1-1 a 1
XADD stream 2-1 a 2
XGROUP CREATE stream group 0
XREADGROUP GROUP group consumer STREAMS stream >
FUNCTION LOAD "#!lua name=mine\nredis.register_function('f', function() end)"
SET redis-db-1/string "would replace a key of database 1"
DEBUG QUICKLIST-PACKED-THRESHOLD 10
RPUSH plain-nodes a b c d e "an item in a node of its own" f
SELECT 16
SET beyond x
END
# Redis 8.6 refuses XNACK and the commands of arrays.
[[ $name == redis* ]] && cli <<'END'
XNACK stream group FAIL IDS 1 1-1
XCFGSET stream IDMP-DURATION 86400
XADD stream IDMP producer id * a 3
ARSET array 0 short 1 3.5 "a string that is not short"
ARSET array 100000 far
ARINSERT inserted-array a b
VADD vectors VALUES 2 1 2 a
END
# A replica that cannot reach its master keeps its expired keys.
cli <<'END'
HSET small-expired a 1 b 2
HSET large-expired a 1 b 2 c 3 d 4 e 5
SET expired x
DEBUG SET-ACTIVE-EXPIRE 0
CONFIG SET replica-read-only no
REPLICAOF 127.0.0.1 1
PEXPIREAT expired 1000
HPEXPIREAT small-expired 1000 FIELDS 1 b
HPEXPIREAT large-expired 1000 FIELDS 1 b
END
cli --raw dump small-expiring | head -c -1 >"$here/$name-expiring.dump"
cli --raw dump large-persisted | head -c -1 >"$here/$name-persisted.dump"
save "$name"

# A member of a cluster writes the sizes of its slots. This file also has idle times, and no checksum.
start --cluster-enabled yes --port "${PORT:-17399}" --bind 127.0.0.1 --maxmemory-policy allkeys-lru --rdbchecksum no
cli cluster addslotsrange 0 16383
for _ in $(seq 100); do cli cluster info | grep -q state:ok && break; sleep 0.1; done
cli set a 1
cli set b 2
save "$name-cluster"
