/**
 * The commands that simulated clients draw. In a template, `A|B` is a choice, `A|` is an optional word, and
 * `_` joins the words of one alternative. These words are filled in:
 *
 * - `$a`, `$b`: keys of the group's type; `$s`: the key of a string; `$n`: that of a counter; `$k`: any key;
 * - `$v`: a value that no other command has; `$m`: a member or field; `$dump`: a payload of DUMP;
 * - `$many`, `$manyFields`, `$manyScores`: about as many members as a packed collection can have, alone, with
 *   values, or with scores;
 * - `$i`: a small integer; `$c`: a small positive one;
 * - `$ms`, `$seconds`: a time to live that ends during the run;
 * - `@name`: a script of `LUA_SCRIPT_TEMPLATES`; `#name`: its hash.
 *
 * A count of 1000 covers a whole collection, so that no random choice or cursor decides the reply.
 */

const splitTemplates = (text: string): readonly string[] =>
  text
    .split(/[;\n]/)
    .map((template) => template.trim())
    .filter((template) => template !== '')

/** Commands on the keys of one type. Each group of keys has one of these types. */
export const COMMAND_TEMPLATES_BY_KEY_TYPE = {
  string: splitTemplates(`
    get $a; strlen $a; mget $a $b $s; getrange $a $i $i; substr $a 0 $i; set $a $v NX|XX| GET|; setnx $a $v
    setex $a $seconds $v; psetex $a $ms $v; getset $a $v; getdel $a; getex $a PX_$ms|PERSIST|
    mset $a $v $b $v; msetnx $a $v $b $v; append $a $v; setrange $a $c xy; incrbyfloat $b 0.5; lcs $a $b LEN|`),
  bits: splitTemplates(`
    setbit $a $c 0|1; getbit $a $c; bitcount $a; bitpos $a 0|1; bitop AND|OR|XOR $b $a $s; bitop NOT $a $b
    bitfield $a INCRBY u8 0 $c GET u4 0; bitfield_ro $a GET u8 0`),
  hash: splitTemplates(`
    hset $a $m $v; hset $b $m $v $m $v; hmset $a $m $v; hsetnx $a $m $v; hincrby $a count $i; hdel $a $m $m
    hincrbyfloat $b count 0.5; hget $a $m; hmget $a $m $m; hgetall $a; hkeys $a; hvals $b; hlen $a
    hexists $a $m; hstrlen $a $m; hrandfield $a 1000; hscan $a 0 COUNT 1000; hset $a $manyFields`),
  list: splitTemplates(`
    lpush $a $v $m; rpush $a $v; rpush $b $m; lpushx $a $v; rpushx $b $v; lpop $a $c|; rpop $a; llen $a
    lrange $a 0 -1; lindex $a $i; lpos $a $m; lset $a $i $v; linsert $a BEFORE|AFTER $m $v; lrem $a $i $m
    ltrim $a $i $i; lmove $a $b LEFT|RIGHT LEFT|RIGHT; rpoplpush $b $a; lpush $a $many`),
  set: splitTemplates(`
    sadd $a $m $v; sadd $b $m $m; srem $a $m; scard $a; sismember $a $m; smismember $a $m $m; spop $b 1000
    srandmember $a 1000; sscan $a 0 COUNT 1000; smove $a $b $m; smembers $a; sinter $a $b; sunion $a $b
    sdiff $a $b; sinterstore $b $a $b; sunionstore $a $a $b; sdiffstore $b $a $b; sintercard 2 $a $b
    sadd $a $many`),
  zset: splitTemplates(`
    zadd $a NX|XX|GT|CH| $i $m; zadd $a $i $m $i $m; zadd $b 0 $m 0 $m; zincrby $a $i $m; zrem $a $m; zcard $a
    zscore $a $m; zmscore $a $m $m; zrank $a $m; zrevrank $a $m; zpopmin $a; zpopmax $a $c
    zrandmember $a 1000; zscan $a 0 COUNT 1000; zadd $a $manyScores; zadd $b $manyScores
    zrange $a 0 -1 WITHSCORES|; zrevrange $a 0 $i; zrangebyscore $a $i +inf
    zrevrangebyscore $a +inf $i; zrangebylex $b - +; zrevrangebylex $b + -; zcount $a $i +inf
    zlexcount $b - +; zremrangebyrank $a 0 0; zremrangebyscore $a $i $i; zremrangebylex $b - [m2
    zrangestore $b $a 0 $c; zinter 2 $a $b; zunion 2 $a $b WITHSCORES; zdiff 2 $a $b; zintercard 2 $a $b
    zinterstore $b 2 $a $b; zunionstore $a 2 $a $b; zdiffstore $b 2 $a $b`),
}

/** Commands that every group runs often, because they expose ordering bugs fastest. */
export const FREQUENT_COMMAND_TEMPLATES = splitTemplates(`
  get $s; get $s; get $n; set $s $v; set $s $v; set $s $v; set $s $v PX_$ms|KEEPTTL; incr $n; decr $n
  incrby $n $i; decrby $n $c`)

/** Commands on keys of any type, and scripts. The Unix time 4102444800 is in the year 2100. */
export const ANY_KEY_TYPE_COMMAND_TEMPLATES = splitTemplates(`
  del $k; unlink $a $b; exists $k $k; touch $k; type $k; ttl $k; pttl $k; expiretime $k; pexpiretime $k
  expire $k $seconds NX|XX|; pexpire $k $ms; expireat $k 1|4102444800; pexpireat $k 4102444800000; persist $k
  rename $a $b; renamenx $b $a; copy $a $b REPLACE|; object encoding $k; memory usage $k; dump $s
  restore $s 0|$ms $dump REPLACE|; restore-asking $s 0 $dump REPLACE
  eval @swap 2 $s $n $v; evalsha #swap 2 $s $n $v; eval @limit 1 $n $ms; evalsha #limit 1 $n $ms
  eval @announce 1 $s $v; eval @fail 1 $s $v; eval_ro @peek 2 $s $k; evalsha_ro #peek 2 $s $k
  eval @copy 1 $n $s; eval @undeclared 1 $n $s $v; eval_ro @follow 1 $n $s; eval_ro @follow 1 $s $n`)

export const LUA_SCRIPT_TEMPLATES: Readonly<Record<string, string>> = {
  swap: "return {redis.call('getset', KEYS[1], ARGV[1]), redis.call('incr', KEYS[2])}",
  limit: "local n = redis.call('incr', KEYS[1]) redis.call('pexpire', KEYS[1], ARGV[1], 'NX') return n",
  announce: "redis.call('set', KEYS[1], ARGV[1]) return redis.call('publish', 'news', ARGV[1])",
  fail: "redis.call('set', KEYS[1], ARGV[1]) return redis.pcall('hget', KEYS[1], 'field')",
  peek: "return {redis.call('get', KEYS[1]), redis.call('type', KEYS[2])}",
  // These three scripts use a key that they do not declare in KEYS.
  copy: "return redis.call('set', ARGV[1], redis.call('incr', KEYS[1]))",
  undeclared: "return {redis.call('get', KEYS[1]), redis.call('getset', ARGV[1], ARGV[2])}",
  follow: "return {redis.call('get', KEYS[1]), redis.call('get', ARGV[1])}",
}

/** Commands without keys. The only check is that their replies are not errors. */
export const KEYLESS_COMMAND_TEMPLATES = splitTemplates(`
  ping; echo $v; wait 0 0; time; lastsave; role; lolwut; info server|keyspace|replication|; unwatch
  auth default any; client id|info|list|trackinginfo; config get maxmemory; latency latest; slowlog len
  module list; debug sleep 0.01; acl whoami|genpass; command count; script load @swap|@limit|@peek
  script load @swap|@limit|@peek; script exists #swap; script flush; eval return(1) 0; randomkey
  publish news $v; publish news $v; spublish shard-news $v; pubsub channels|numpat|numsub_news`)

/** Commands without keys that only a Redis Cluster node answers, and a proxy does not. */
export const CLUSTER_ONLY_COMMAND_TEMPLATES = splitTemplates(
  'asking; readonly; readwrite; cluster slots|shards|nodes|info|myid|countkeysinslot_1',
)

export const PROXY_ONLY_COMMAND_TEMPLATES = splitTemplates(
  'sentinel masters; sentinel get-master-addr-by-name|master|replicas|sentinels mymaster',
)

/** Commands that the listener knows and always refuses. */
export const UNSUPPORTED_COMMAND_TEMPLATES = splitTemplates(`
  blpop q 0; brpop q 0; blmove q q LEFT LEFT 0; brpoplpush q q 0; blmpop 0 1 q LEFT; bzpopmin q 0
  bzpopmax q 0; bzmpop 0 1 q MIN; function list; fcall f 0; fcall_ro f 0`)

/** Maps each type of key to the command that reads the whole value. `$` stands for the key. */
export const FULL_READ_COMMAND_BY_KEY_TYPE: Readonly<
  Record<keyof typeof COMMAND_TEMPLATES_BY_KEY_TYPE, string>
> = {
  string: 'get $',
  bits: 'get $',
  hash: 'hgetall $',
  list: 'lrange $ 0 -1',
  set: 'smembers $',
  zset: 'zrange $ 0 -1 WITHSCORES',
}
