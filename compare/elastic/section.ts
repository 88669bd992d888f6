/** The section of COMPARISON.md about growing clusters. It is measured and renewed apart from the rest. */
import { countText, latencyText, rateText, timesText } from '../../runtime/number-text.ts'
import { mdTable } from '../report/markdown.ts'
import type { Machine } from '../results.ts'
import { medianOf } from '../statistics.ts'
import { CLIENTS, type Period, VALUE } from './closed-loop.ts'
import { type ChainGrowth, type Growth, type Resharding, SLOTS_OF_A_MOVE } from './measure.ts'

interface RedisResults {
  readonly version: string
  readonly durable: Resharding
  readonly relaxed: Resharding
}

interface ElasticResults {
  readonly machine: Machine
  readonly keys: number
  readonly joins: readonly Growth[]
  readonly native: ChainGrowth
  readonly ioredis: ChainGrowth
  /** Null: Redis is not installed. */
  readonly redis: RedisResults | null
}

const MODES = ['durable', 'relaxed'] as const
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
const allPeriodsOf = ({ cold, shrinking, warm, moves }: ChainGrowth) => [
  ...periodsOf(cold),
  shrinking,
  ...periodsOf(warm),
  ...moves,
]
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
    '**From one chain to four**, with three copies of each key. In Catenary, a write waits until all copies are on disk. Redis runs twice. *Durable* comes closest to that promise: `appendfsync always`, and `WAIT` for both replicas after each write. *Relaxed* is its usual setting: it syncs its log every second, and a write waits for no replica. `redis-cli --cluster reshard` runs with its defaults. Catenary grows twice, and shrinks in between. The first time is *cold*: its processes are seconds old, and Node.js is still compiling them. The goals are checked by the second time. The stall of a key is the time of the slowest operation.',
    mdTable(
      [
        'System',
        'Keys moved',
        'Time',
        'Keys a second',
        'Longest stall',
        'The same before',
        'Writes before',
        'Meanwhile',
        'Afterwards',
        'Errors',
      ],
      [
        ...ownRows('native client', native),
        ...ownRows('ioredis', ioredis),
        ...(redis === null
          ? []
          : MODES.map((mode) =>
              reshardingRow(`Redis Cluster ${redis.version}, ${mode}, ioredis`, redis[mode]),
            )),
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

const ownRows = (client: string, { warm, cold }: ChainGrowth) => [
  reshardingRow(`Catenary, ${client}`, warm),
  reshardingRow(`Catenary, ${client}, cold`, cold),
]

const reshardingRow = (name: string, one: Resharding) => [
  name,
  countText(one.keysMoved),
  ms(one.meanwhile.seconds * 1000),
  countText(speedOf(one)),
  ms(slowestOf(one.meanwhile)),
  ms(slowestOf(one.before)),
  ...periodsOf(one).map(({ writes }) => rateText(writes.perSecond)),
  String(errorsIn(periodsOf(one))),
]

type Goal = readonly [goal: string, measured: string, holds: boolean]

function goalsOf({ joins, native, ioredis, redis }: ElasticResults): Goal[] {
  const errors = errorsIn([...joins.flatMap(periodsOf), ...[native, ioredis].flatMap(allPeriodsOf)])
  const reads = medianOf(
    joins.map(({ before, meanwhile }) => meanwhile.reads.perSecond / before.reads.perSecond),
  )
  const p99 = medianOf(joins.map(({ before, meanwhile }) => meanwhile.writes.p99Ms / before.writes.p99Ms))
  const stall = (kind: 'reads' | 'writes', limitMs: number): Goal => {
    const medianMs = medianOf(native.moves.map((move) => move[kind].slowestMs))
    return [
      `In a move of ${SLOTS_OF_A_MOVE} slots, ${kind} of these slots stand still for at most ${limitMs} ms (the slowest one; median of ${native.moves.length} moves)`,
      ms(medianMs),
      medianMs <= limitMs,
    ]
  }
  return [
    ...(redis === null
      ? []
      : MODES.flatMap((mode) => goalsBeside(`${mode} Redis Cluster`, redis[mode], ioredis.warm))),
    ['Clients see no error', String(errors), errors === 0],
    stall('reads', 50),
    stall('writes', 200),
    ['Beside a join, reads keep 80 % of their rate (median)', `${Math.round(reads * 100)} %`, reads >= 0.8],
    ['Beside a join, p99 of writes at most doubles (median)', timesText(p99), p99 <= 2],
  ]
}

function goalsBeside(name: string, redis: Resharding, ours: Resharding): Goal[] {
  const speed = speedOf(ours) / speedOf(redis)
  const [oursMs, redisMs] = [slowestOf(ours.meanwhile), slowestOf(redis.meanwhile)]
  return [
    [`Keys move three times as fast as in ${name} (both with ioredis)`, timesText(speed), speed >= 3],
    [
      `No key stands still longer than in ${name} (both with ioredis)`,
      `${ms(oursMs)} against ${ms(redisMs)}`,
      oursMs <= redisMs,
    ],
  ]
}
