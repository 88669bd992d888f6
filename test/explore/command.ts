import type { InferredOptionTypes } from 'yargs'
import { command } from '../../cli/command.ts'
import { wholeWithin } from '../../cli/options/number-ranges.ts'
import { flag, number, numberOr, text } from '../../cli/options/option-kinds.ts'
import { UsageError } from '../../cli/options/parse-values.ts'
import { refuseOptions, refuseOtherOptions } from '../../cli/options/unused-options.ts'
import { BROKEN_RULES } from '../../sim/broken/rules.ts'
import { BROKEN_CHAINS, BROKEN_RAFTS } from './broken-scopes.ts'
import { CHAIN_SCOPE } from './chain/scope.ts'
import { exploreChain, exploreMove, exploreRaft } from './explore.ts'
import { MOVE_SCOPE } from './move/scope.ts'
import { RAFT_SCOPE } from './raft/model.ts'

const options = {
  members: number('Members of the chain, or of the ensemble. Default: 3; for a move, 2'),
  writes: number('chain, move: writes of clients. Default: 2; for a move, 1'),
  reads: number(
    'chain, move: strong reads that may have to ask the tail; reads that are answered at once are always checked. Default: 1; for a move, 0',
  ),
  joins: numberOr(CHAIN_SCOPE.joins, 'chain: spare servers, which join'),
  rotations: numberOr(0, 'chain: positions that the head moves, by order of an operator'),
  partitions: numberOr(0, 'chain: living servers that are cut off from the coordinator'),
  restarts: numberOr(0, 'chain: crashed or cut-off servers that come back'),
  hasty: numberOr(0, 'chain, move: retries of servers that come too early'),
  snapshots: flag('chain: a replica that is behind needs a snapshot'),
  holds: numberOr(
    0,
    'chain: number of events that may be delayed for any time; otherwise, only requests and faults change their order',
  ),
  'every-order': flag(
    'chain: try every order of all events, instead of --holds; with a join this does not end. move: the members of a chain learn of a configuration one by one',
  ),
  crashes: numberOr(1, 'Processes that crash'),
  targets: numberOr(MOVE_SCOPE.targets, 'move: members of the chain that gets the slot'),
  moves: numberOr(MOVE_SCOPE.moves, 'move: moves of the slot; the second one brings it back'),
  retries: numberOr(
    MOVE_SCOPE.retries,
    'move: connections that a client loses; its old try may still arrive',
  ),
  'power-cuts': numberOr(0, 'move: power cuts of a whole chain that does not sync its writes'),
  cancels: numberOr(0, 'move: moves that the manager takes back, at any moment'),
  cuts: numberOr(0, 'move: cuts between the two chains, which stall a move until it is taken back'),
  entries: numberOr(RAFT_SCOPE.entries, 'raft: commands that are proposed'),
  campaigns: numberOr(RAFT_SCOPE.campaigns, 'raft: elections that are called'),
  heartbeats: numberOr(RAFT_SCOPE.heartbeats, 'raft: rounds of heartbeats'),
  network: {
    choices: ['fifo', 'any'] as const,
    default: RAFT_SCOPE.network,
    describe: 'raft: whether messages of one link may overtake each other',
  },
  depth: number('Stop after this number of steps from the beginning'),
  minutes: numberOr(10, 'Stop after so long'),
  states: numberOr(20_000_000, 'Stop after this number of states; a million need about 50 MB'),
  fault: text(
    'Leave out one rule, in the smallest scope that shows it, and print the shortest way to the damage',
  ),
  json: flag('Print one JSON object'),
} as const

type Arguments = InferredOptionTypes<typeof options> & { readonly what: 'chain' | 'move' | 'raft' }

const LIMIT_OPTIONS = ['depth', 'minutes', 'states', 'json', 'fault']
const CHAIN_AND_MOVE_OPTIONS = ['members', 'writes', 'reads', 'crashes', 'hasty', 'every-order'] as const
/**
 * For each protocol that can be explored, the options that bound the search, such as the number of members,
 * writes and crashes.
 */
const SCOPE_OPTIONS: Readonly<Record<Arguments['what'], readonly (keyof typeof options)[]>> = {
  chain: [...CHAIN_AND_MOVE_OPTIONS, 'joins', 'rotations', 'partitions', 'restarts', 'snapshots', 'holds'],
  move: [...CHAIN_AND_MOVE_OPTIONS, 'targets', 'moves', 'retries', 'power-cuts', 'cancels', 'cuts'],
  raft: ['members', 'crashes', 'entries', 'campaigns', 'heartbeats', 'network'],
}

export const exploreCommand = command({
  command: 'explore <what>',
  describe:
    'Visit every state of a small chain, move of slots or Raft ensemble, and check what must hold in each',
  positionals: {
    what: { choices: ['chain', 'move', 'raft'] as const, describe: 'What to explore', demandOption: true },
  },
  options,
  examples: {
    '$0 explore chain':
      'three members, two writes, a read, a crash, a join: requests and faults at any moment, the rest in one order',
    '$0 explore chain --members 2 --writes 1 --holds 1': 'smaller, and one thing is held up',
    '$0 explore chain --joins 0 --every-order':
      'three members, two writes, a read, a crash: every order, to the end',
    '$0 explore chain --fault handoff-to-commit': 'what happens without one of the rules',
    '$0 explore move': 'two chains of two, two keys, a write, a retry, a crash, to the end',
    '$0 explore raft': 'three members, two entries, a crash, two elections',
  },
  epilogue:
    'Exit status 0: no rule was broken. 1: one was, and the shortest way to it is printed (with --holds, perhaps a slightly longer one).',
  handler: async (argv) => {
    refuseOtherOptions([...LIMIT_OPTIONS, ...SCOPE_OPTIONS[argv.what]], `is not for explore ${argv.what}`)
    if (argv.fault !== undefined)
      refuseOtherOptions(LIMIT_OPTIONS, 'does nothing beside --fault, which has its own scope')
    if (argv['every-order']) refuseOptions(['holds'], 'does nothing beside --every-order')
    const limits = {
      depthMax:
        argv.depth === undefined
          ? Number.POSITIVE_INFINITY
          : wholeWithin(argv.depth, '--depth', 1, 1_000_000),
      statesMax: wholeWithin(argv.states, '--states', 1, 1_000_000_000),
      minutes: argv.minutes,
      json: argv.json,
    }
    if (!(argv.minutes > 0)) throw new UsageError(`--minutes: use a number above 0; not ${argv.minutes}`)
    if (argv.what === 'chain') {
      const name = ruleOf(BROKEN_CHAINS, argv.fault)
      const scope = name === null ? chainScope(argv) : { ...CHAIN_SCOPE, ...BROKEN_CHAINS[name] }
      await exploreChain(scope, limits, name === null ? null : BROKEN_RULES[name])
    } else if (argv.what === 'move') {
      if (argv.fault !== undefined)
        throw new UsageError('--fault: `npm run mutants` leaves out the rules of a move')
      await exploreMove(moveScope(argv), limits)
    } else {
      const name = ruleOf(BROKEN_RAFTS, argv.fault)
      const scope = name === null ? raftScope(argv) : { ...RAFT_SCOPE, ...BROKEN_RAFTS[name] }
      await exploreRaft(scope, limits, name === null ? null : BROKEN_RULES[name])
    }
  },
})

function ruleOf<Scopes extends object>(known: Scopes, name: string | undefined): keyof Scopes | null {
  if (name === undefined) return null
  if (Object.hasOwn(known, name)) return name as keyof Scopes
  throw new UsageError(`--fault ${JSON.stringify(name)}: use one of ${Object.keys(known).join(', ')}`)
}

function chainScope(argv: Arguments) {
  const members = wholeWithin(argv.members ?? CHAIN_SCOPE.members, '--members', 1, 4)
  const joins = wholeWithin(argv.joins, '--joins', 0, 2)
  const everyOrder = argv['every-order']
  if (!everyOrder && members + joins > 4)
    throw new UsageError('--members and --joins: at most four servers together, unless --every-order')
  return {
    members,
    joins,
    rotations: wholeWithin(argv.rotations, '--rotations', 0, members - 1),
    writes: wholeWithin(argv.writes ?? CHAIN_SCOPE.writes, '--writes', 0, 9),
    reads: wholeWithin(argv.reads ?? CHAIN_SCOPE.reads, '--reads', 0, 9),
    crashes: wholeWithin(argv.crashes, '--crashes', 0, 9),
    partitions: wholeWithin(argv.partitions, '--partitions', 0, 9),
    restarts: wholeWithin(argv.restarts, '--restarts', 0, 9),
    hasty: wholeWithin(argv.hasty, '--hasty', 0, 9),
    snapshots: argv.snapshots,
    holds: everyOrder ? null : wholeWithin(argv.holds, '--holds', 0, 20),
  }
}

const moveScope = (argv: Arguments) => ({
  members: wholeWithin(argv.members ?? MOVE_SCOPE.members, '--members', 1, 4),
  targets: wholeWithin(argv.targets, '--targets', 1, 4),
  moves: wholeWithin(argv.moves, '--moves', 1, 3),
  cancels: wholeWithin(argv.cancels, '--cancels', 0, 3),
  cuts: wholeWithin(argv.cuts, '--cuts', 0, 3),
  writes: wholeWithin(argv.writes ?? MOVE_SCOPE.writes, '--writes', 0, 4),
  reads: wholeWithin(argv.reads ?? MOVE_SCOPE.reads, '--reads', 0, 9),
  retries: wholeWithin(argv.retries, '--retries', 0, 9),
  crashes: wholeWithin(argv.crashes, '--crashes', 0, 9),
  everyOrder: argv['every-order'],
  powerCuts: wholeWithin(argv['power-cuts'], '--power-cuts', 0, 9),
  hasty: wholeWithin(argv.hasty, '--hasty', 0, 9),
})

const raftScope = (argv: Arguments) => ({
  members: wholeWithin(argv.members ?? RAFT_SCOPE.members, '--members', 1, 5),
  entries: wholeWithin(argv.entries, '--entries', 0, 9),
  crashes: wholeWithin(argv.crashes, '--crashes', 0, 9),
  campaigns: wholeWithin(argv.campaigns, '--campaigns', 1, 9),
  heartbeats: wholeWithin(argv.heartbeats, '--heartbeats', 0, 9),
  network: argv.network,
})
