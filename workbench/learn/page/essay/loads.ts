/**
 * The loads, or mixes of requests, under which the essay's figures run a race.
 * test/workbench/learn/page/chapters/essay.full.test.ts checks each `verdict` against the simulated run.
 */
import type { YieldToBrowser } from '../board/run.ts'
import { LOAD_START_MS, type RaceConditions, type RaceProtocolName } from '../race/conditions.ts'
import { PROTOCOL_RACE_SCENARIOS } from '../race/races.ts'
import { SimulatedLane } from '../race/simulated-lane.ts'

/** One of the loads that a reader can try in a figure. */
export interface EssayLoad {
  /** The label of its button. */
  readonly title: string
  readonly conditions: RaceConditions
  /** The kind of request whose latency the figure shows. */
  readonly shows: 'read' | 'write'
  /** The reader guesses the winner before the load plays. */
  readonly quiz?: { readonly question: string; readonly winner: RaceProtocolName }
  /** The sentence that tells the reader the outcome, once the load has played. */
  readonly verdict: string
}

/** The essay shows this part of a race. */
export const ESSAY_RACE_TIME_RANGE_MS = { from: LOAD_START_MS, until: LOAD_START_MS + 700 } as const

/** Simulates the part of a race that the essay shows. @returns a lane for each of its protocols. */
export async function recordLoad(
  { conditions }: EssayLoad,
  yieldToBrowser: YieldToBrowser | null = null,
): Promise<readonly SimulatedLane[]> {
  const lanes = conditions.protocols.map((protocol) => new SimulatedLane(protocol, conditions))
  for (const lane of lanes) await lane.runUntil(ESSAY_RACE_TIME_RANGE_MS.until, yieldToBrowser)
  return lanes
}

/** Returns the conditions of one of chapter 15's races, with some changes. */
export function conditionsOfRace(race: string, changes: Partial<RaceConditions>): RaceConditions {
  const found = PROTOCOL_RACE_SCENARIOS.find(({ id }) => id === race)
  if (found === undefined) throw new RangeError(`there is no race ${race}`)
  return { ...found.conditions, ...changes }
}

const onlyReads = (rate: number, protocols: readonly RaceProtocolName[]) =>
  conditionsOfRace('reads', { rate, protocols, readPercent: 100 })

export const TAIL_BOTTLENECK_LOADS: readonly [EssayLoad, EssayLoad] = [
  {
    title: '100 reads a second',
    conditions: onlyReads(100, ['chain']),
    shows: 'read',
    verdict: 'The tail keeps up. The head and the middle have nothing to do.',
  },
  {
    title: '500 reads a second',
    conditions: onlyReads(500, ['chain']),
    shows: 'read',
    verdict: 'The tail cannot keep up, so reads wait longer and longer. The other two are still idle.',
  },
]

const RIVALS = ['craq', 'raft-lease'] as const

export const CRAQ_VERSUS_RAFT_LOADS: readonly [EssayLoad, EssayLoad, EssayLoad] = [
  {
    title: '500 reads a second',
    conditions: onlyReads(500, RIVALS),
    shows: 'read',
    quiz: {
      question: 'Each protocol gets 500 reads a second. Which one answers them sooner?',
      winner: 'craq',
    },
    verdict: 'CRAQ wins when there are more reads than one server can answer, because all three share them.',
  },
  {
    title: 'A few writes',
    conditions: conditionsOfRace('healthy', { protocols: RIVALS, rate: 30, readPercent: 0 }),
    shows: 'write',
    quiz: {
      question: 'All servers are healthy, and have little to do. Whose writes are done sooner?',
      winner: 'raft-lease',
    },
    verdict:
      'Raft wins narrowly. Both need four messages in a row, but its leader sends the value to both followers at once.',
  },
  {
    title: 'One slow server',
    conditions: conditionsOfRace('slow', { protocols: RIVALS, rate: 15, readPercent: 0 }),
    shows: 'write',
    quiz: {
      question: 'The second server is ten times slower than the others. Whose writes are done sooner?',
      winner: 'raft-lease',
    },
    verdict:
      'Raft wins clearly. Its leader and the fast follower are a majority, but in a chain the slow server must receive and pass on every write.',
  },
]
