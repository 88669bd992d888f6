/**
 * Runs an exhaustive search of a protocol's states (model checking) with a time limit, and prints the result.
 */

import { printJson, printToStderr, printToStdout } from '../../cli/output/print.ts'
import type { BreakableRule } from '../../workbench/sim/broken/rule.ts'
import { ChainModel } from './chain/model.ts'
import type { ChainScope } from './chain/scope.ts'
import { MoveModel } from './move/model.ts'
import type { MoveScope } from './move/scope.ts'
import type { ProcessStateCounts } from './process-states.ts'
import { RaftModel, type RaftScope } from './raft/model.ts'
import { type ExplorableModel, StateSpaceSearch } from './search.ts'

interface Output {
  /** Whether to print one JSON object instead of text. */
  readonly json: boolean
}

type Sized = ExplorableModel & { readonly sizes: ProcessStateCounts }

export function exploreChain(
  scope: ChainScope,
  broken: BreakableRule | null,
  { json }: Output,
): Promise<number> {
  const { members, writes, reads, crashes, joins, rotations, partitions, restarts, hasty, holds, snapshots } =
    scope
  const parts = [
    `a chain of ${members}`,
    ...counted({ write: writes, read: reads, crash: crashes, join: joins, rotation: rotations }),
    ...counted({ partition: partitions, restart: restarts, 'early retry': hasty }),
    ...(snapshots ? ['snapshots'] : []),
    boundOf(holds),
  ]
  if (broken !== null) parts.push(`without the rule that ${broken.rule}`)
  return explore(new ChainModel(scope, broken), { title: parts.join(', '), scope, json })
}

export function exploreMove(scope: MoveScope, { json }: Output): Promise<number> {
  const { members, targets, moves, writes, reads, retries, crashes, powerCuts, hasty } = scope
  const parts = [
    `chains of ${members} and ${targets}, two keys`,
    ...counted({ move: moves, write: writes, read: reads, retry: retries }),
    ...counted({ crash: crashes, 'power cut': powerCuts, 'early retry of a head': hasty }),
    scope.everyOrder
      ? 'every order'
      : 'every order in which the members of a chain learn its configurations together',
  ]
  return explore(new MoveModel(scope), { title: parts.join(', '), scope, json })
}

const counted = (counts: Readonly<Record<string, number>>): string[] =>
  Object.entries(counts).flatMap(([name, count]) => (count === 0 ? [] : [`${count} x ${name}`]))

/**
 * Returns a text that says which interleavings of events the search tries. `holds` limits how many events may
 * be delayed; null means that every order is tried.
 */
function boundOf(holds: number | null): string {
  if (holds === null) return 'every order'
  const held = holds === 0 ? 'nothing' : `at most ${holds} of the other things`
  return `requests and faults at any moment, ${held} held up, the rest in one order`
}

export function exploreRaft(
  scope: RaftScope,
  broken: BreakableRule | null,
  { json }: Output,
): Promise<number> {
  const { members, entries, crashes, campaigns, heartbeats, network } = scope
  const title =
    `a Raft ensemble of ${members}, ${entries} x entry, ${crashes} x crash, ${campaigns} x campaign, ` +
    `${heartbeats} x heartbeat, every order (${network === 'any' ? 'messages overtake each other' : 'links are FIFO'})`
  const without = broken === null ? '' : `, without the rule that ${broken.rule}`
  return explore(new RaftModel(scope, broken), { title: `${title}${without}`, scope, json })
}

/** A million states need about 50 MB. */
const STATES_MAX = 20_000_000
const DURATION_MS_MAX = 10 * 60_000
const SLICE = 5000
const PROGRESS_MS = 2000

/** @returns the exit status. */
async function explore(
  model: Sized,
  run: { readonly title: string; readonly scope: object; readonly json: boolean },
): Promise<number> {
  const search = new StateSpaceSearch(model, { statesMax: STATES_MAX })
  const startedAt = performance.now()
  const until = startedAt + DURATION_MS_MAX
  let toldAt = startedAt
  if (!run.json) printToStdout(`explores ${run.title}`)
  while (!search.done && performance.now() < until) {
    search.advance(SLICE)
    if (performance.now() - toldAt >= PROGRESS_MS && process.stderr.isTTY) {
      toldAt = performance.now()
      const seconds = (toldAt - startedAt) / 1000
      printToStderr(
        `${count(search.states)} states, depth ${search.completeDepth}, ${count(search.frontier)} to go, ${count(Math.round(search.states / seconds))}/s`,
      )
    }
    await new Promise((resolve) => setImmediate(resolve)) // yield, so that Ctrl-C is handled
  }
  tell(search, model, { ...run, seconds: (performance.now() - startedAt) / 1000 })
  return search.violation === null ? 0 : 1
}

function tell(
  search: StateSpaceSearch,
  model: Sized,
  run: { readonly scope: object; readonly json: boolean; readonly seconds: number },
): void {
  const { states, covered, transitions, completeDepth, frontier, missChance, violation } = search
  const { locals, pairs } = model.sizes
  if (run.json) {
    const seconds = Math.round(run.seconds * 10) / 10
    printJson({
      ...run.scope,
      states,
      covered,
      transitions,
      completeDepth,
      frontier,
      missChance,
      locals,
      pairs,
      seconds,
      violation,
    })
    return
  }
  printToStdout(
    `visited ${count(states)} states by ${count(transitions)} steps, in ${run.seconds.toFixed(1)} s; ` +
      `${count(locals)} states of single processes, ${count(pairs)} distinct steps of the cores` +
      (covered === 0 ? '' : `; ${count(covered)} steps led to what another state covers`),
  )
  if (violation !== null) {
    printToStdout(`BROKEN after ${violation.steps.length} steps: ${violation.message}`)
    for (const [i, lines] of violation.steps.entries()) printToStdout(`${i + 1}. ${lines.join('\n')}`)
    return
  }
  printToStdout(
    frontier === 0
      ? `complete: nothing is left to visit; the longest way has ${completeDepth} steps`
      : `complete up to depth ${completeDepth}: every state within so many steps; ${count(frontier)} states beyond were not followed`,
  )
  printToStdout(
    `nothing was broken. States are told apart by 64-bit fingerprints: the chance that one was overlooked is below ${missChance.toExponential(1)}`,
  )
}

const count = (n: number): string => n.toLocaleString('en')
