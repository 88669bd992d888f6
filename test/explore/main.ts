/** The program that visits every state of a small chain, slot move or Raft ensemble (docs/internals/TESTING.md). */
import { parseArgs } from 'node:util'
import { requireIntegerInRange } from '../../cli/options/number-ranges.ts'
import { UsageError } from '../../cli/options/parse-values.ts'
import { ALL_BREAKABLE_RULES } from '../../workbench/sim/broken/rules.ts'
import { runProgram } from '../support/run-program.ts'
import { BROKEN_CHAIN_RULE_SCOPES, BROKEN_RAFT_RULE_SCOPES } from './broken-scopes.ts'
import { DEFAULT_CHAIN_SCOPE } from './chain/scope.ts'
import { exploreChain, exploreMove, exploreRaft } from './explore.ts'
import { DEFAULT_MOVE_SCOPE } from './move/scope.ts'
import { DEFAULT_RAFT_SCOPE } from './raft/model.ts'

/** The numbers of a scope that an option may set, each with its least and greatest value. */
type Ranges = Readonly<Record<string, readonly [min: number, max: number]>>

const SHARED = { members: [1, 4], reads: [0, 9], crashes: [0, 9], hasty: [0, 9] } as const
const CHAIN: Ranges = {
  ...SHARED,
  writes: [0, 9],
  joins: [0, 2],
  rotations: [0, 3],
  flips: [0, 9],
  holds: [0, 20],
}
const MOVE: Ranges = {
  ...SHARED,
  writes: [0, 4],
  targets: [1, 4],
  moves: [1, 3],
  retries: [0, 9],
  powerCuts: [0, 9],
  cancels: [0, 3],
  cuts: [0, 3],
}
const RAFT: Ranges = { campaigns: [1, 9] }

const optionName = (field: string): string => field.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
const listed = (ranges: Ranges): string =>
  Object.keys(ranges)
    .map((field) => `--${optionName(field)}`)
    .join(' ')

const HELP = `node dist/test/explore/main.js chain|move|raft [options]

Visits every state of a small chain, move of slots or Raft ensemble, and checks what must hold in each.

These options take a number. chain/scope.ts, move/scope.ts and raft/model.ts explain them.
  chain  ${listed(CHAIN)}
  move   ${listed(MOVE)}
  raft   ${listed(RAFT)}

  --every-order  chain: tries every order of all events, instead of --holds. With a join this does not end.
                 move: the members of a chain learn of a configuration one by one.
  --fault NAME   chain, raft: leaves out one rule, in the smallest scope that shows the damage.
  --json         prints one JSON object.

Exit status 0: no rule was broken. 1: one was, and the shortest way to it is printed.`

await runProgram(HELP, () => {
  const [what, ...args] = process.argv.slice(2)
  if (what === 'chain') return chain(args)
  if (what === 'move') return move(args)
  if (what === 'raft') return raft(args)
  throw new UsageError('say what to explore: chain, move or raft')
})

function chain(args: string[]): Promise<number> {
  const { numbers, everyOrder, fault, json } = parse(args, CHAIN, ['every-order', 'fault'])
  if (fault !== null) {
    const name = ruleIn(BROKEN_CHAIN_RULE_SCOPES, fault)
    return exploreChain(
      { ...DEFAULT_CHAIN_SCOPE, ...BROKEN_CHAIN_RULE_SCOPES[name] },
      ALL_BREAKABLE_RULES[name],
      {
        json,
      },
    )
  }
  const scope = { ...DEFAULT_CHAIN_SCOPE, holds: everyOrder ? null : 0, ...numbers }
  if (everyOrder && scope.holds !== null) throw new UsageError('--holds contradicts --every-order')
  if (!everyOrder && scope.members + scope.joins > 4)
    throw new UsageError('--members and --joins: at most four servers together, unless --every-order')
  requireIntegerInRange(scope.rotations, '--rotations', 0, scope.members - 1)
  return exploreChain(scope, null, { json })
}

function move(args: string[]): Promise<number> {
  const { numbers, everyOrder, json } = parse(args, MOVE, ['every-order'])
  return exploreMove({ ...DEFAULT_MOVE_SCOPE, ...numbers, everyOrder }, { json })
}

function raft(args: string[]): Promise<number> {
  const { numbers, fault, json } = parse(args, RAFT, ['fault'])
  if (fault === null) return exploreRaft({ ...DEFAULT_RAFT_SCOPE, ...numbers }, null, { json })
  const name = ruleIn(BROKEN_RAFT_RULE_SCOPES, fault)
  return exploreRaft({ ...DEFAULT_RAFT_SCOPE, ...BROKEN_RAFT_RULE_SCOPES[name] }, ALL_BREAKABLE_RULES[name], {
    json,
  })
}

/** Parses `--json`, the numbers of a scope, and the `further` options. It refuses all others. */
function parse(args: string[], ranges: Ranges, further: readonly ('every-order' | 'fault')[]) {
  const options: Record<string, { type: 'string' | 'boolean' }> = { json: { type: 'boolean' } }
  for (const field of Object.keys(ranges)) options[optionName(field)] = { type: 'string' }
  for (const name of further) options[name] = { type: name === 'fault' ? 'string' : 'boolean' }
  const { json, fault, ...scope } = parseArgs({ args, options }).values
  if (fault !== undefined && Object.keys(scope).length > 0) throw new UsageError('--fault has its own scope')
  const numbers: Record<string, number> = {}
  for (const [field, [min, max]] of Object.entries(ranges)) {
    const name = optionName(field)
    if (name in scope) numbers[field] = requireIntegerInRange(Number(scope[name]), `--${name}`, min, max)
  }
  return {
    numbers,
    everyOrder: scope['every-order'] === true,
    fault: typeof fault === 'string' ? fault : null,
    json: json === true,
  }
}

function ruleIn<Scopes extends object>(known: Scopes, name: string): keyof Scopes {
  if (Object.hasOwn(known, name)) return name as keyof Scopes
  throw new UsageError(`--fault ${JSON.stringify(name)}: use one of ${Object.keys(known).join(', ')}`)
}
