import { readFileSync } from 'node:fs'
import type { InferredOptionTypes } from 'yargs'
import { REPLICATION_PROTOCOL_NAMES } from '../../protocol/replication.ts'
import { decodeUserText } from '../../protocol/user-text.ts'
import {
  ALL_FAULT_KINDS,
  parseFaultKinds,
  UNTOLERATED_FAULT_KINDS,
} from '../../workbench/sim/faults/kinds.ts'
import { planFromJson } from '../../workbench/sim/faults/plan-json.ts'
import { PROFILE_NAMES } from '../../workbench/sim/profiles.ts'
import { defineCommand } from '../command.ts'
import { requireIntegerInRange } from '../options/number-ranges.ts'
import { flagOption, numberOption, numberOptionWithDefault, stringOption } from '../options/option-kinds.ts'
import { UsageError } from '../options/parse-values.ts'
import { refuseOptionsIfGiven } from '../options/unused-options.ts'
import type { SimCommandOptions } from '../sim/one-seed.ts'

const options = {
  seed: numberOption('Run this seed alone'),
  seeds: numberOption('Number of seeds to run'),
  from: numberOptionWithDefault(1, 'First seed'),
  minutes: numberOption('Run seeds for this number of minutes'),
  profile: {
    choices: PROFILE_NAMES,
    describe:
      'Run small, quick seeds with this one subject. Default: large seeds, in which all features meet',
  },
  faults: stringOption(
    `Kinds of faults, comma-separated, or none; -kind means all but this one. Known: ${ALL_FAULT_KINDS.join(', ')}`,
  ),
  servers: numberOption('Data servers. Default: random for each seed'),
  clients: numberOption('Clients of the store. Default: 8'),
  chains: numberOption('Chains that share the keys. Default: 2'),
  replication: {
    choices: REPLICATION_PROTOCOL_NAMES,
    describe:
      'Replication protocol; abd-no-write-back is NOT linearizable, and its seeds show that. Default: craq',
  },
  redis: {
    type: 'boolean',
    describe: 'Add Redis listeners, proxies and their clients; --no-redis: never. Default: in some seeds',
  },
  duration: numberOption('Virtual seconds with faults. Default: random for each seed'),
  plan: stringOption('File with the faults, instead of those of the seed'),
  workers: numberOptionWithDefault(1, 'Number of worker threads'),
  trace: flagOption('Print every event of the run, up to the failure'),
  shrink: flagOption('Find the fewest faults with which a failing seed still fails'),
  'go-on': flagOption('Do not stop at the first failure'),
  out: stringOption('Folder for files that explain a failure'),
  json: flagOption('Print one JSON object'),
} as const

type SimArguments = InferredOptionTypes<typeof options>

/** Largest seed: seeds have 32 bits. */
const SEED_MAX = 2 ** 32 - 1
const WORKERS_MAX = 64
const CLIENTS_MAX = 64
const CHAINS_MAX = 16
const SERVERS_MAX = 16
const FAULT_SECONDS_MAX = 100_000

export const simCommand = defineCommand({
  command: 'sim',
  describe: 'Run whole clusters with faults in a simulator, and check the answers to clients',
  options,
  examples: {
    '$0 sim --seed 42': 'one run, and what happened in it',
    '$0 sim --seeds 1000 --workers 2': 'many runs',
    '$0 sim --profile mirrors --minutes 1': 'small runs with mirrors or caches',
    '$0 sim --minutes 10 --faults crash,partition': 'as many as ten minutes allow',
    '$0 sim --seed 42 --trace | less': 'every event of it',
    '$0 sim --seed 42 --shrink --out failure': 'the fewest faults that still break it',
  },
  epilogue: 'Exit status 0: no failure. 1: a seed failed, and is named. 2: wrong options.',
  handler: async (args) => {
    const commandOptions = parseSimOptions(args)
    refuseUncheckableRedis(commandOptions.options)
    // Load the simulator only when it is needed, because data servers are started with the same `catenary`
    // program and do not need it.
    if (args.seed === undefined) {
      const { simulateManySeeds } = await import('../sim/many-seeds.ts')
      return simulateManySeeds(parseSeedRange(args), commandOptions)
    }
    const { simulateOneSeed } = await import('../sim/one-seed.ts')
    return simulateOneSeed(requireIntegerInRange(args.seed, '--seed', 0, SEED_MAX), commandOptions)
  },
})

function parseSimOptions(args: SimArguments): SimCommandOptions {
  if (args.seed !== undefined && (args.seeds !== undefined || args.minutes !== undefined))
    throw new UsageError('--seed runs one seed; --seeds and --minutes run many: give one of them')
  if (args.seed === undefined)
    refuseOptionsIfGiven(['trace', 'shrink', 'plan', 'out'], 'is for a single run, so it needs --seed')
  else refuseOptionsIfGiven(['from', 'workers', 'go-on'], 'is for many runs, and --seed runs one')
  if (args.plan !== undefined)
    refuseOptionsIfGiven(['faults'], 'has no effect with --plan, which names the faults')
  if (args.profile !== undefined)
    refuseOptionsIfGiven(
      ['faults', 'servers', 'clients', 'chains', 'replication', 'redis'],
      'cannot be combined with --profile, which describes the cluster and its faults',
    )
  return {
    options: parseRunOptions(args),
    planFile: args.plan ?? null,
    trace: args.trace,
    shrink: args.shrink,
    goOn: args['go-on'],
    workers: requireIntegerInRange(args.workers, '--workers', 1, WORKERS_MAX),
    out: args.out ?? null,
    json: args.json,
  }
}

/** Parses the options that describe the simulated cluster and its faults. */
function parseRunOptions(args: SimArguments): SimCommandOptions['options'] {
  const { profile, clients, chains, servers, replication, redis, duration, faults, plan } = args
  return {
    ...(profile !== undefined && { profile }),
    ...(clients !== undefined && { clients: requireIntegerInRange(clients, '--clients', 1, CLIENTS_MAX) }),
    ...(chains !== undefined && { chains: requireIntegerInRange(chains, '--chains', 1, CHAINS_MAX) }),
    ...(servers !== undefined && { servers: requireIntegerInRange(servers, '--servers', 1, SERVERS_MAX) }),
    ...(replication !== undefined && { replication }),
    ...(redis !== undefined && { redis }),
    ...(duration !== undefined && {
      faultSeconds: requireIntegerInRange(duration, '--duration', 1, FAULT_SECONDS_MAX),
    }),
    // The messages of `parseFaultKinds` begin with "faults:", which the prefix turns into "--faults:".
    ...(faults !== undefined && { faults: withUsageError(() => parseFaultKinds(faults), '--') }),
    ...(plan !== undefined && { plan: readPlan(plan) }),
  }
}

const readPlan = (path: string) =>
  withUsageError(() => planFromJson(decodeUserText(readFileSync(path))), `--plan ${path}: `)

/** Refuses `--redis` in a run in which the answers to Redis clients could not be checked. */
function refuseUncheckableRedis({
  redis,
  replication = 'craq',
  faults,
  plan,
}: SimCommandOptions['options']): void {
  if (redis !== true) return
  if (replication !== 'craq') throw new UsageError('--redis needs --replication craq')
  const untoleratedFault = (plan?.kinds ?? faults)?.find((kind) => UNTOLERATED_FAULT_KINDS.includes(kind))
  if (untoleratedFault !== undefined)
    throw new UsageError(`--redis cannot check anything under the fault ${untoleratedFault}`)
}

function parseSeedRange(args: SimArguments) {
  const { seeds, minutes } = args
  const from = requireIntegerInRange(args.from, '--from', 0, SEED_MAX)
  if (seeds === undefined && minutes === undefined)
    throw new UsageError('give --seed N, --seeds COUNT or --minutes MINUTES')
  if (minutes !== undefined && !(minutes > 0))
    throw new UsageError('--minutes: use a number above 0, such as 10 or 0.5')
  const countMax = SEED_MAX - from + 1
  return {
    from,
    seeds: seeds === undefined ? countMax : requireIntegerInRange(seeds, '--seeds', 1, countMax),
    minutes: minutes ?? Number.POSITIVE_INFINITY,
  }
}

/** Turns an error of the simulator's parsers into a usage error. */
function withUsageError<Value>(read: () => Value, messagePrefix: string): Value {
  try {
    return read()
  } catch (error) {
    throw new UsageError(`${messagePrefix}${error instanceof Error ? error.message : error}`)
  }
}
