import { fileURLToPath } from 'node:url'
import { command } from '../../cli/command.ts'
import { numberWithin, wholeWithin } from '../../cli/options/number-ranges.ts'
import { number, numberOr, text, textOr } from '../../cli/options/option-kinds.ts'
import { UsageError } from '../../cli/options/parse-values.ts'
import { checkTransport } from '../../transport/open-client.ts'
import { FAULT_KINDS, type FaultKind } from './faults.ts'

export const tortureCommand = command({
  command: 'torture',
  describe: 'Run a cluster on this machine under all kinds of faults, and check the answers to its clients',
  options: {
    minutes: numberOr(2, 'Minutes with faults'),
    seed: number('Seed for the faults. Default: a random one, which is printed'),
    faults: text(`Which, comma-separated: ${FAULT_KINDS.join(', ')}. Default: all that this machine allows`),
    clients: numberOr(8, 'Clients: half of them with sessions, half without'),
    servers: numberOr(3, 'Data servers'),
    chains: numberOr(2, 'Chains'),
    transport: textOr('tcp', 'tcp, or nats://host:port'),
    data: text(
      'Keep the data of the processes in this directory. Default: a temporary one, removed at the end',
    ),
    out: text('File for the history. Default: only a wrong history is written, to a temporary directory'),
  },
  examples: {
    '$0 torture': 'two minutes of everything that this machine allows',
    '$0 torture --faults kill,pause --minutes 10 --seed 7': 'kills and pauses alone, planned by this seed',
    'sudo $0 torture --faults partition,disk-full,power-cut': 'these need root',
  },
  epilogue:
    'Ends with status 0: linearizable, and back to full strength. 1: not. 3: the checker could not tell.',
  handler: async (args) => {
    const { runTorture } = await import('./run-torture.ts')
    checkTransport(args.transport)
    const seed = args.seed ?? Math.floor(Math.random() * 2 ** 32)
    const status = await runTorture({
      entry: fileURLToPath(new URL('../../cli/main.js', import.meta.url)),
      durationMs: 60_000 * numberWithin(args.minutes, '--minutes', 0.1, 10_000),
      seed: wholeWithin(seed, '--seed', 0, 2 ** 32 - 1),
      faults: args.faults === undefined ? null : toFaults(args.faults),
      clients: wholeWithin(args.clients, '--clients', 1, 64),
      coordinators: 3,
      servers: wholeWithin(args.servers, '--servers', 1, 30),
      chains: wholeWithin(args.chains, '--chains', 1, 64),
      transport: args.transport,
      data: args.data ?? null,
      out: args.out ?? null,
      command: `catenary torture --seed ${seed} --minutes ${args.minutes} --clients ${args.clients} --servers ${args.servers} --chains ${args.chains}${args.faults === undefined ? '' : ` --faults ${args.faults}`}${args.transport === 'tcp' ? '' : ` --transport ${args.transport}`}`,
    })
    process.exit(status)
  },
})

function toFaults(text: string): FaultKind[] {
  const words = text.split(',').map((word) => word.trim())
  const kinds = words.map((word) => FAULT_KINDS.find((kind) => kind === word))
  for (const [index, kind] of kinds.entries()) {
    if (kind === undefined)
      throw new UsageError(`--faults: ${JSON.stringify(words[index])} is none of ${FAULT_KINDS.join(', ')}`)
    if (kinds.indexOf(kind) !== index) throw new UsageError(`--faults: ${kind} is named twice`)
  }
  return kinds as FaultKind[]
}
