/** The words that users of redis-cli, etcdctl and Consul type, each with our words for the same task. */

export interface ForeignWords {
  /**
   * What a user may type to get this hint. Each entry is a command, an option, or a command with further
   * words that may come in any order. Write an option of Consul with two dashes: `--recurse` for `-recurse`.
   * Write an alias of one of our commands as the command's main name: `put` for `set`.
   */
  readonly typed: readonly string[]
  /** The advice, in whole sentences. A test checks that each command line between backticks is valid. */
  readonly hint: string
}

export const FOREIGN_WORDS: readonly ForeignWords[] = [
  // Reading keys
  {
    typed: ['ls', 'list', 'keys', '--scan', '--pattern', 'kv get --keys', 'get --keys-only', 'scan match'],
    hint: '`catenary scan PREFIX --keys-only` lists keys. It takes a prefix such as user:, and no pattern.',
  },
  {
    typed: ['get --prefix', 'get --recurse', 'get --recursive', 'get --from-key', 'kv get --recurse'],
    hint: '`catenary scan PREFIX` lists the keys of a prefix with their values.',
  },
  {
    typed: ['scan count', 'scan --count', 'get --limit'],
    hint: '`catenary scan PREFIX --limit 10` stops after ten keys.',
  },
  { typed: ['dbsize', 'count', '--count-only'], hint: '`catenary scan --keys-only | wc -l` counts keys.' },
  { typed: ['mget', 'kv get', 'cat', 'read'], hint: '`catenary get KEY OTHER` reads one key or several.' },
  { typed: ['exists'], hint: '`catenary get KEY` ends with status 1 if the key is missing.' },
  {
    typed: ['ttl', 'pttl', 'expiretime', 'lease timetolive', 'get --detailed'],
    hint: '`catenary get KEY --json` shows the version of a key, and when it expires.',
  },
  {
    typed: ['select', '-n'],
    hint: 'A database of Redis is a prefix here: `catenary scan redis-db-1/` lists database 1.',
  },
  { typed: ['--print-value-only'], hint: '`catenary get KEY --raw` prints only the bytes of the value.' },
  { typed: ['--stale'], hint: '`catenary get KEY --consistency eventual` accepts an old value.' },
  {
    typed: ['get --rev', 'watch --rev', 'compaction'],
    hint: 'A key has only its newest value. `catenary watch PREFIX --from-seq 17` repeats recent changes.',
  },
  {
    typed: ['monitor', 'watch --type', 'watch --recursive'],
    hint: '`catenary watch PREFIX` follows the changes of keys, and `catenary top` shows the busiest clients.',
  },

  // Writing keys
  { typed: ['kv put', 'write', 'create', 'update'], hint: '`catenary put KEY VALUE` stores a value.' },
  {
    typed: ['setex', 'psetex', 'lease', '--ttl', '--lease', '--ex', '--expire', 'put ex', 'put px'],
    hint: '`catenary put KEY VALUE --expires-in 10s` stores a key that expires.',
  },
  {
    typed: ['expire', 'pexpire', 'expireat', 'persist', 'put exat', 'put pxat'],
    hint: '`catenary put KEY VALUE --expires-in 10s` sets the expiry with the value. `redis-cli expire KEY 10` at the Redis port sets it alone.',
  },
  { typed: ['put keepttl'], hint: '`catenary put KEY VALUE --keep-expiry` keeps the expiry.' },
  {
    typed: ['setnx', 'put nx', 'put --nx'],
    hint: '`catenary put KEY VALUE --if-absent` writes only a new key.',
  },
  {
    typed: ['put xx', 'put --xx'],
    hint: '`catenary put KEY VALUE --if-present` writes only an existing key.',
  },
  {
    typed: ['txn', '--cas', '--modify-index'],
    hint: '`catenary cas KEY EXPECTED NEXT` and `catenary put KEY VALUE --if-version 17` write only if the key is unchanged.',
  },
  {
    typed: ['lock', 'elect'],
    hint: '`catenary put KEY OWNER --if-absent --expires-in 30s` takes a simple lock. docs/using/RECIPES.md has locks and elections for programs.',
  },
  {
    typed: ['incrby', 'decr', 'decrby'],
    hint: '`catenary incr KEY 5` adds, and `catenary incr KEY -5` subtracts.',
  },
  {
    typed: ['rm', 'remove', 'unlink', 'kv delete', 'kv del'],
    hint: '`catenary delete KEY OTHER` deletes one key or several.',
  },
  {
    typed: [
      'flushall',
      'flushdb',
      'delete --recurse',
      'delete --recursive',
      'delete -r',
      'rm -r',
      'kv delete --recurse',
    ],
    hint: '`catenary delete --prefix PREFIX` deletes the keys of a prefix.',
  },
  {
    typed: ['kv'],
    hint: 'The commands for keys are `catenary get KEY`, `catenary put KEY VALUE`, `catenary delete KEY` and `catenary scan PREFIX`.',
  },

  // Copying data
  {
    typed: ['snapshot', 'save', 'bgsave', '--rdb', 'backup save'],
    hint: '`catenary backup FILE` saves the whole store.',
  },
  { typed: ['snapshot restore', 'backup restore'], hint: '`catenary restore FILE` restores a backup.' },
  { typed: ['snapshot status', 'snapshot inspect'], hint: '`catenary backup verify FILE` checks a backup.' },
  { typed: ['kv export'], hint: '`catenary export FILE --prefix PREFIX` writes keys as JSON lines.' },
  {
    typed: ['kv import', '--pipe'],
    hint: '`catenary import FILE` reads CSV, JSON, JSON lines, or an RDB file of Redis.',
  },

  // Operating a cluster
  {
    typed: ['ping', 'alarm', 'endpoint health', 'cluster-health'],
    hint: '`catenary health` checks all processes, and ends with status 0 if all is well.',
  },
  {
    typed: ['info', 'endpoint', 'cluster', 'role', 'stats'],
    hint: '`catenary status` shows the chains and their servers, and `catenary health` their problems.',
  },
  {
    typed: ['member', 'members', 'nodes', 'catalog', 'operator', 'node ls', 'node status'],
    hint: '`catenary node list` shows the nodes, `catenary status` the members of each chain, and `catenary coordinator list` those of Raft.',
  },
  {
    typed: ['member add', 'join', 'node add', 'node join'],
    hint: '`catenary node token --data FOLDER` makes a token, with which `catenary node --data FOLDER --host ADDRESS --join TOKEN` adds a machine.',
  },
  {
    typed: ['member remove', 'leave', 'force-leave', 'node rm'],
    hint: '`catenary node remove NAME` takes a node out of the cluster.',
  },
  {
    typed: ['agent', 'start', 'run'],
    hint: '`catenary dev` runs a store on a laptop, and `catenary node --data FOLDER --host ADDRESS` one machine of a cluster.',
  },
  {
    typed: ['move-leader', 'failover'],
    hint: '`catenary chain move-head CHAIN --to SERVER` gives a chain another head.',
  },
  { typed: ['defrag'], hint: '`catenary compact` gives free space back to the disk.' },
  { typed: ['config'], hint: '`catenary settings` shows and changes the settings of the cluster.' },
  {
    typed: ['slowlog', 'client', '--stat', '--hotkeys'],
    hint: '`catenary top` shows the busiest clients, the hottest keys and slow requests.',
  },
  {
    typed: ['acl', 'role add', 'role list', 'role grant-permission', 'auth enable', 'user grant-role'],
    hint: '`catenary user add NAME read:PREFIX` adds a user with its grants, and `catenary user list` shows all users.',
  },
  { typed: ['version', '-v'], hint: '`catenary --version` prints the version.' },

  // Connecting and printing
  {
    typed: ['-h', '-p', '-u', '--host', '--port', '--endpoint', '--endpoints', '--http-addr', '--addr'],
    hint: 'A URL names the store, as in `catenary get KEY --url catenary://HOST:7001`. `catenary login URL` saves it for all commands.',
  },
  {
    typed: ['auth', '-a', '--pass', '--password', '--askpass', '--token', '--username'],
    hint: '`catenary login catenarys://USER@HOST` asks for the password and saves it. A script uses `catenary get KEY --user USER --password-file FILE`.',
  },
  {
    typed: ['--tls', '--cacert', '--cert', '--key', '--ca-file', '--client-cert', '--client-key'],
    hint: 'A URL with catenarys:// uses TLS. `catenary get KEY --tls-ca FILE --tls-cert FILE --tls-key FILE` names the certificates.',
  },
  {
    typed: ['--dial-timeout', '--command-timeout'],
    hint: '`catenary get KEY --timeout 5s` sets the time limit.',
  },
  {
    typed: ['-w', '-o', '--write-out', '--output', '--format', '--csv'],
    hint: 'Most commands can print JSON, as `catenary status --json` does.',
  },
]

/** Returns the hint for a command of the Redis port that has no row above, such as `hset`. */
export const hintForRedisCommand = (name: string): string =>
  `Send this Redis command to the Redis port, as in \`redis-cli -h HOST -p 6379 ${name}\`.`
