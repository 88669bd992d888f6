/** The section of COMPARISON.md about growing clusters. It is measured and renewed apart from the rest. */
import { countText, latencyText, rateText, timesText } from '../number-text.ts'
import { mdTable } from '../report/markdown.ts'
import type { Machine } from '../results.ts'
import { medianOf } from '../statistics.ts'
import { CLIENTS, type Period, VALUE } from './closed-loop.ts'
import { type Growth, type Resharding, SLOTS_OF_A_MOVE } from './measure.ts'

interface ElasticResults {
  readonly machine: Machine
  readonly keys: number
  readonly joins: readonly Growth[]
  readonly native: Resharding
  readonly ioredis: Resharding
  /** Null: Redis is not installed. */
  readonly redis: (Resharding & { readonly version: string }) | null
}

const TITLE = '## Growing under load'
const SECTION = new RegExp(`^${TITLE}\\n[^]*?(?=^## |(?![^]))`, 'm')

/** Returns that section of a page; empty if it has none. */
export const elasticSectionIn = (page: string): string => SECTION.exec(page)?.[0] ?? ''

/** Puts the section in the place of the old one, or else before the list of systems. */
export const withElasticSection = (page: string, section: string): string =>
  page.replace(SECTION, '').replace(/(?=^## Systems$)|(?![\s\S])/m, () => section)

const ms = (value: number) => latencyText(value * 1000)
const slowestOf = ({ reads, writes }: Period) => Math.max(reads.slowestMs, writes.slowestMs)
const speedOf = ({ keysMoved, meanwhile }: Resharding) => keysMoved / meanwhile.seconds
const periodsOf = ({ before, meanwhile, after }: Growth) => [before, meanwhile, after]
const errorsIn = (periods: readonly Period[]) => periods.reduce((sum, { errors }) => sum + errors, 0)

export function elasticSection(results: ElasticResults): string {
  const { machine, keys, joins, native, ioredis, redis } = results
  const parts = [
    TITLE,
    `\`catenary compare --only elastic\` has measured this once, with ${countText(keys)} keys of ${VALUE.length} bytes. ${CLIENTS} clients work in a closed loop: half of them read, and half of them write. All servers and clients share the ${machine.cores} cores of one machine (${machine.cpu}). So the tables show what growing costs, and not what more machines would bring.`,
    mdTable(
      ['Goal', 'Measured', ''],
      goalsOf(results).map(([goal, measured, holds]) => [goal, measured, holds ? 'met' : '**missed**']),
    ),
    '**From one chain to four**, with three copies of each key. In Catenary, a write waits until all copies are on disk. Redis syncs its log every second, a write waits for no replica, and `redis-cli --cluster reshard` runs with its defaults. The standstill of a key is the time of the slowest operation.',
    mdTable(
      [
        'System',
        'Keys moved',
        'Time',
        'Keys a second',
        'Longest standstill',
        'The same before',
        'Writes before',
        'Meanwhile',
        'Afterwards',
        'Errors',
      ],
      [
        reshardingRow('Catenary, native client', native),
        reshardingRow('Catenary, ioredis', ioredis),
        ...(redis === null ? [] : [reshardingRow(`Redis Cluster ${redis.version}, ioredis`, redis)]),
      ],
    ),
    '**From one replica to five**, with the native client and strong reads.',
    mdTable(
      [
        'Replicas',
        'Time of the join',
        'Reads before',
        'Meanwhile',
        'p99 of writes before',
        'Meanwhile',
        'Errors',
      ],
      joins.map((join, i) => {
        const both = [join.before, join.meanwhile]
        return [
          `${i + 1} to ${i + 2}`,
          ms(join.meanwhile.seconds * 1000),
          ...both.map(({ reads }) => rateText(reads.perSecond)),
          ...both.map(({ writes }) => ms(writes.p99Ms)),
          String(errorsIn(periodsOf(join))),
        ]
      }),
    ),
  ]
  return `${parts.join('\n\n')}\n\n`
}

const reshardingRow = (name: string, one: Resharding) => [
  ...[name, countText(one.keysMoved), ms(one.meanwhile.seconds * 1000), countText(speedOf(one))],
  ...[ms(slowestOf(one.meanwhile)), ms(slowestOf(one.before))],
  ...periodsOf(one).map(({ writes }) => rateText(writes.perSecond)),
  String(errorsIn(periodsOf(one))),
]

type Goal = readonly [goal: string, measured: string, holds: boolean]

function goalsOf({ joins, native, ioredis, redis }: ElasticResults): Goal[] {
  const errors = errorsIn([...[...joins, native, ioredis].flatMap(periodsOf), ...native.moves])
  const reads = medianOf(
    joins.map(({ before, meanwhile }) => meanwhile.reads.perSecond / before.reads.perSecond),
  )
  const p99 = medianOf(joins.map(({ before, meanwhile }) => meanwhile.writes.p99Ms / before.writes.p99Ms))
  const standstill = (kind: 'reads' | 'writes', limitMs: number): Goal => {
    const medianMs = medianOf(native.moves.map((move) => move[kind].slowestMs))
    return [
      `In a move, ${kind} stand still for at most ${limitMs} ms (median of ${native.moves.length} moves of ${SLOTS_OF_A_MOVE} slots)`,
      ms(medianMs),
      medianMs <= limitMs,
    ]
  }
  return [
    ...(redis === null ? [] : goalsBeside(redis, ioredis)),
    ['Clients see no error', String(errors), errors === 0],
    standstill('reads', 50),
    standstill('writes', 200),
    ['Beside a join, reads keep 80 % of their rate (median)', `${Math.round(reads * 100)} %`, reads >= 0.8],
    ['Beside a join, p99 of writes at most doubles (median)', timesText(p99), p99 <= 2],
  ]
}

function goalsBeside(redis: Resharding, ours: Resharding): Goal[] {
  const speed = speedOf(ours) / speedOf(redis)
  const [oursMs, redisMs] = [slowestOf(ours.meanwhile), slowestOf(redis.meanwhile)]
  return [
    ['Keys move three times as fast as in Redis Cluster (both with ioredis)', timesText(speed), speed >= 3],
    [
      'No key stands still longer than in Redis Cluster (both with ioredis)',
      `${ms(oursMs)} against ${ms(redisMs)}`,
      oursMs <= redisMs,
    ],
  ]
}
