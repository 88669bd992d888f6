/** The program that runs a cluster of real processes under faults, and checks it (docs/TORTURE.md). */
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { requireIntegerInRange, requireNumberInRange } from '../../cli/options/number-ranges.ts'
import { UsageError } from '../../cli/options/parse-values.ts'
import type { Durability } from '../../protocol/cluster.ts'
import { checkTransportName } from '../../transport/open-client.ts'
import { runProgram } from '../support/run-program.ts'
import { TORTURE_FAULT_KINDS, type TortureFaultKind } from './faults.ts'
import { runLongRun } from './nodes/long-run.ts'
import { hasOwnMounts, runAgainWithOwnMounts } from './nodes/own-mounts.ts'
import { runTorture } from './run-torture.ts'
import { runTortureTest } from './torture.ts'

const PROGRAM = 'node dist/test/torture/main.js'

const HELP = `${PROGRAM} [options]

Runs a cluster on this machine under all kinds of faults, and checks the answers to its clients.

  --nodes          the long run: README's three nodes and a spare, under all faults that a machine can have.
                   It needs root, and takes only --minutes, --seed and --out.
  --minutes N      how long the faults last. Default: 2.
  --seed N         the seed of the faults. Default: a random one, which is printed.
  --faults A,B     ${TORTURE_FAULT_KINDS.join(', ')}.
                   Default: all that this machine allows.
  --durability D   sync, interval or memory. Default: sync. With the others, a power cut may lose writes, so
                   a run with power cuts checks only that the cluster recovers.
  --clients N      half of them have sessions. Default: 8.
  --transport URL  tcp, or nats://host:port. Default: tcp.
  --out FOLDER     keeps the logs there, and the history or the long run's picture. Default: they are kept
                   only if something is wrong.

Exit status 0: linearizable, and back to full strength. 1: not. 3: the checker could not tell.`

await runProgram(HELP, () => {
  const text = { type: 'string' } as const
  const options = { minutes: text, seed: text, faults: text, clients: text, transport: text, out: text }
  const parsed = parseArgs({ options: { ...options, durability: text, nodes: { type: 'boolean' } } })
  const { out = null, nodes = false, ...given } = parsed.values
  const values = { seed: `${Math.floor(Math.random() * 2 ** 32)}`, ...given }
  const { minutes = '2', seed, faults, clients = '8', transport = 'tcp', durability = 'sync' } = values
  checkTransportName(transport)
  const words = Object.entries(values).map(([name, value]) => `--${name} ${value}`)
  const common = {
    entry: fileURLToPath(new URL('../../cli/main.js', import.meta.url)),
    durationMs: 60_000 * requireNumberInRange(Number(minutes), '--minutes', 0.1, 10_000),
    seed: requireIntegerInRange(Number(seed), '--seed', 0, 2 ** 32 - 1),
    out,
    command: [PROGRAM, ...(nodes ? ['--nodes'] : []), ...words].join(' '),
  }
  if (nodes) {
    const other = Object.keys(values).find((name) => name !== 'minutes' && name !== 'seed')
    if (other !== undefined) throw new UsageError(`--nodes runs with all defaults: leave out --${other}`)
    if (!hasOwnMounts()) return runAgainWithOwnMounts()
    return runTorture(common.command, (talk) => runLongRun(common, talk))
  }
  const torture = {
    ...common,
    faults: faults === undefined ? null : parseFaults(faults),
    clients: requireIntegerInRange(Number(clients), '--clients', 1, 64),
    coordinators: 3,
    servers: 3,
    chains: 2,
    transport,
    durability: parseDurability(durability),
  }
  return runTorture(common.command, (talk) => runTortureTest(torture, talk))
})
// Exit now, without waiting for timers or sockets that a client may have left open.
process.exit()

function parseDurability(text: string): Durability {
  if (text === 'sync' || text === 'interval' || text === 'memory') return text
  throw new UsageError(`--durability: ${JSON.stringify(text)} is none of sync, interval, memory`)
}

function parseFaults(text: string): TortureFaultKind[] {
  const words = text.split(',').map((word) => word.trim())
  return words.map((word, index) => {
    const kind = TORTURE_FAULT_KINDS.find((known) => known === word)
    if (kind === undefined)
      throw new UsageError(`--faults: ${JSON.stringify(word)} is none of ${TORTURE_FAULT_KINDS.join(', ')}`)
    if (words.indexOf(word) !== index) throw new UsageError(`--faults: ${kind} is named twice`)
    return kind
  })
}
