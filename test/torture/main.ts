/** The program that runs a cluster of nodes under faults, and checks it (docs/internals/TESTING.md). */
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { requireIntegerInRange, requireNumberInRange } from '../../cli/options/number-ranges.ts'
import { UsageError } from '../../cli/options/parse-values.ts'
import { DURABILITY_MODES } from '../../protocol/cluster.ts'
import { runProgram } from '../support/run-program.ts'
import { FAULT_KINDS } from './machine-faults.ts'
import { hasOwnMounts, mayHaveOwnMounts, runAgainWithOwnMounts } from './own-mounts.ts'
import { runTorture } from './run-torture.ts'
import { runTortureTest } from './torture.ts'

const PROGRAM = 'node dist/test/torture/main.js'

const HELP = `${PROGRAM} [options]

Runs three nodes and a spare under all kinds of faults, and checks the answers to their clients.

  --minutes N      how long the faults last. Default: 2. From 30 on, the run also checks that nothing grows.
  --seed N         the seed of the faults. Default: a random one, which is printed.
  --faults A,B     ${FAULT_KINDS.join(', ').replace(/(.{70,}?,) /g, '$1\n                   ')}.
                   Default: all that this machine allows.
  --durability D   sync, interval or memory. Default: sync. With the others, a power cut may lose writes, so
                   a run with power cuts checks only that the cluster recovers.
  --clients N      the number of native clients. Half of them have sessions. Default: 6.
  --redis MODE     sentinel, or cluster for nodes with --no-redis-proxy. Default: sentinel.
  --out FOLDER     keeps the logs, the history and a picture there. Default: they are kept only if something
                   is wrong.

Exit status 0: linearizable, and back to full strength. 1: not. 3: the checker could not tell.`

await runProgram(HELP, () => {
  const text = { type: 'string' } as const
  const options = {
    minutes: text,
    seed: text,
    faults: text,
    durability: text,
    clients: text,
    redis: text,
    out: text,
  }
  const { out = null, ...given } = parseArgs({ options }).values
  const values = { seed: `${Math.floor(Math.random() * 2 ** 32)}`, ...given }
  const { minutes = '2', seed, faults, clients = '6', durability = 'sync', redis = 'sentinel' } = values
  const torture = {
    entry: fileURLToPath(new URL('../../cli/main.js', import.meta.url)),
    durationMs: 60_000 * requireNumberInRange(Number(minutes), '--minutes', 0.1, 10_000),
    seed: requireIntegerInRange(Number(seed), '--seed', 0, 2 ** 32 - 1),
    faults: faults?.split(',').map((word) => oneOf(FAULT_KINDS, word.trim(), '--faults')) ?? null,
    clients: requireIntegerInRange(Number(clients), '--clients', 1, 64),
    durability: oneOf(DURABILITY_MODES, durability, '--durability'),
    redis: oneOf(['sentinel', 'cluster'] as const, redis, '--redis'),
    out,
    command: [PROGRAM, ...Object.entries(values).map(([name, value]) => `--${name} ${value}`)].join(' '),
  }
  if (!hasOwnMounts() && mayHaveOwnMounts()) return runAgainWithOwnMounts()
  return runTorture(torture.command, (talk) => runTortureTest(torture, talk))
})
// Exit now, without waiting for timers or sockets that a client may have left open.
process.exit()

function oneOf<Word extends string>(known: readonly Word[], text: string, option: string): Word {
  const found = known.find((word) => word === text)
  if (found !== undefined) return found
  throw new UsageError(`${option}: ${JSON.stringify(text)} is none of ${known.join(', ')}`)
}
