// Runs a benchmark or a fuzzer by its name, and builds first if that is needed.
// Usage: npm run bench NAME -- [OPTIONS], or npm run fuzz NAME -- [OPTIONS]

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'

/** For each name: the arguments of `node`, and what the program does. Later options override earlier ones. */
const PROGRAMS = {
  bench: {
    cache: ['cached-reads.js', 'a client with a cache against one without'],
    failover: ['failover/main.js', 'the failover of builds, etcd and ZooKeeper'],
    fleet: [
      'fleet/main.js',
      'a thousand clients through a restart, a partition, an overload and a new password',
    ],
    large: [
      'large/main.js',
      'starts, repairs, scrubs and backups of a large store, on nodes with little memory',
    ],
    mirrors: ['mirrors.js', 'the reads of a mirror, and what mirrors, crowds of them and idle watches cost'],
    paired: ['paired/main.js', 'two builds, in alternating slices'],
    ranges: ['--expose-gc ranges.js', 'the memory of a large mirror, and its lookups against redis-server'],
    redis: ['redis/main.js', 'Redis commands against redis-server'],
    screenshots: ['page-screenshots.js', 'makes the pictures in docs/learning/screenshots again'],
  },
  fuzz: {
    bombs: ['bombs/main.js', 'slow and greedy connections at every listener'],
    native: ['main.js --native 1000000 --http 100000', 'hostile input at the native, peer and http ports'],
    redis: ['main.js --redis 1000000', 'hostile input at the Redis port'],
    zookeeper: ['main.js --zookeeper 1000000', 'hostile input at the ZooKeeper port'],
  },
}

// `kind` is `bench` or `fuzz`. The npm script of that name passes it.
const [kind, name = '', ...options] = process.argv.slice(2)
const programs = PROGRAMS[kind]
if (!Object.hasOwn(programs, name)) {
  if (name !== '') console.error(`There is no program named "${name}".`)
  console.error(`Usage: npm run ${kind} NAME -- [OPTIONS]\n`)
  for (const [known, [, what]] of Object.entries(programs)) console.error(`  ${known.padEnd(12)} ${what}`)
  process.exit(2)
}

const folder = join(import.meta.dirname, '../dist/test', kind)
const args = programs[name][0].split(' ').map((word) => (word.endsWith('.js') ? join(folder, word) : word))
runNode([join(import.meta.dirname, 'build-if-needed.mjs')])
runNode([...args, ...options])

/** Runs Node.js, and ends this process too if it fails. */
function runNode(args) {
  const { status } = spawnSync(process.execPath, args, { stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 1)
}
