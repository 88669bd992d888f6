/**
 * The loads of the essay. test/workbench/learn/page/chapters/essay.full.test.ts checks each verdict against
 * its numbers.
 */
import { LOAD_START_MS, type RaceConditions, type RaceProtocolName } from '../race/conditions.ts'
import { PROTOCOL_RACE_SCENARIOS } from '../race/races.ts'

/** One of the loads that a reader can try in a figure. */
export interface EssayLoad {
  /** The label of its button. */
  readonly title: string
  readonly conditions: RaceConditions
  /** The kind of request whose time the figure shows. */
  readonly shows: 'read' | 'write'
  readonly verdict: string
}

/** The essay shows this part of a race. */
export const ESSAY_RACE_TIME_RANGE_MS = { from: LOAD_START_MS, until: LOAD_START_MS + 700 } as const

function conditionsOf(race: string, changes: Partial<RaceConditions>): RaceConditions {
  const found = PROTOCOL_RACE_SCENARIOS.find(({ id }) => id === race)
  if (found === undefined) throw new RangeError(`there is no race ${race}`)
  return { ...found.conditions, ...changes }
}

const reads = (rate: number, protocols: readonly RaceProtocolName[]) =>
  conditionsOf('reads', { rate, protocols, readPercent: 100 })

export const TAIL_BOTTLENECK_LOADS: readonly EssayLoad[] = [
  {
    title: '100 reads a second',
    conditions: reads(100, ['chain']),
    shows: 'read',
    verdict: 'The tail keeps up. The head and the middle have nothing to do.',
  },
  {
    title: '500 reads a second',
    conditions: reads(500, ['chain']),
    shows: 'read',
    verdict: 'The tail cannot keep up, so reads wait longer and longer. The other two are still idle.',
  },
]

const RIVALS = ['craq', 'raft-lease'] as const

export const CRAQ_VERSUS_RAFT_LOADS: readonly EssayLoad[] = [
  {
    title: '500 reads a second',
    conditions: reads(500, RIVALS),
    shows: 'read',
    verdict: 'CRAQ wins when there are more reads than one server can answer, because all three share them.',
  },
  {
    title: 'A few writes',
    conditions: conditionsOf('healthy', { protocols: RIVALS, rate: 30, readPercent: 0 }),
    shows: 'write',
    verdict:
      'Raft wins narrowly. Both need four messages in a row, but its leader sends the value to both followers at once.',
  },
  {
    title: 'One slow server',
    conditions: conditionsOf('slow', { protocols: RIVALS, rate: 15, readPercent: 0 }),
    shows: 'write',
    verdict:
      'Raft wins clearly. Its leader and the fast follower are a majority, but in a chain the slow server must receive and pass on every write.',
  },
]
