/**
 * CRAQ's figures 10 to 12: a node is killed at 15 s, is dropped from the chain once that is noticed, and
 * comes back.
 */
import type { Figure } from '../../results.ts'
import { CHAIN, closedReads, openWrites } from '../clients.ts'
import { pace, slowed } from '../costs.ts'
import { type FigureOptions, type Points, rounded, simulated } from '../figure.ts'
import { Meter } from '../meter.ts'
import type { PaperWorld } from '../paper-world.ts'
import { formedChain, READS_PER_REPLICA } from './chain-load.ts'

const S = 1e6
const KILLED_S = 15
/**
 * The figure drops a dead server after this many seconds, so that the stall is visible. A real manager is
 * faster (docs/PERFORMANCE.md).
 */
const DROPPED_S = 2
/** The number of seconds from the kill until the server restarts with an empty disk and asks to join. */
const RESTARTED_S = 5
const END_S = 30

/** Kills the second server of the chain 15 s from now, and restarts it later. */
function failAndReturn(world: PaperWorld): void {
  const [, server] = world.servers
  if (server === undefined) throw new RangeError('there is no second server')
  const { scheduler, manager } = world
  scheduler.after(KILLED_S * S, () => world.kill(server.id))
  scheduler.after((KILLED_S + DROPPED_S) * S, () => manager.evict(CHAIN, server.id))
  scheduler.after((KILLED_S + RESTARTED_S) * S, () => {
    server.start()
    manager.join(CHAIN, server.id)
  })
}

const STORY = `one server is killed at ${KILLED_S} s, dropped from the chain ${DROPPED_S} s later, started anew with an empty disk at ${KILLED_S + RESTARTED_S} s`

/**
 * The factor that makes the simulated machines twenty times slower than the paper's, so that there are fewer
 * events to simulate. The figure is not affected, because it shows reads as a percentage of their usual rate.
 */
const slower = (options: FigureOptions) => Math.round(20 * pace(options.costs))

export function craq10(options: FigureOptions): Figure {
  const lengths = options.quick ? [3] : [3, 5, 7]
  return simulated(['craq', 10], {
    id: 'craq-10',
    title: 'Reads while a server is killed and returns',
    xLabel: 's',
    yLabel: '% of the reads before',
    conditions: `500 bytes, ${READS_PER_REPLICA} reads on the way for each replica; ${STORY}; every cost ${slower(options)} times as high, since only the share counts; ${options.costs.described}`,
    series: lengths.map((length) => ({
      name: `CRAQ-${length}`,
      ours: readsOverTime(options, length),
      paper: [
        [KILLED_S - 1, 100],
        [KILLED_S + 1, rounded(100 - 100 / length, 1)],
      ],
    })),
    remarks: [
      'The paper’s points are its statement, that the rate falls by about one in C, and not read from its drawing.',
      'Clients lose their connections to the dead server at once and ask the others, which are busy already; what is missing until it serves again is its own capacity. The chain goes back to the full rate as soon as the server, started anew, has joined: when that is, is the operator’s choice.',
    ],
  })
}

function readsOverTime(options: FigureOptions, length: number): Points {
  const costs = slowed(options.costs, slower(options))
  const world = formedChain({ costs, length, bytes: 500, clientTimeoutUs: 20_000 })
  const meter = Meter.measure(world.scheduler, { measureUs: END_S * S, pieceUs: S }, (made) => {
    failAndReturn(world)
    closedReads(world, made, { readers: 'any', outstanding: READS_PER_REPLICA * length })
  })
  const counts = meter.timeline('read')
  const before = counts.slice(2, KILLED_S)
  const usual = before.reduce((sum, count) => sum + count, 0) / before.length
  // Each count is plotted at the end of its second.
  return counts.map((count, i) => [i + 1, rounded((100 * count) / usual, 1)])
}

const CLIENT_TIMEOUT_MS = 500

/**
 * Measures the latency in each half second, while the middle server of a chain of three fails. It fails
 * silently, like a machine that loses power.
 */
function latencyOverTime({ costs, quick }: FigureOptions, kind: 'read' | 'write', readers: number) {
  const clientTimeoutUs = CLIENT_TIMEOUT_MS * 1000
  const world = formedChain({ costs, length: 3, bytes: 500, clientTimeoutUs })
  const span = { measureUs: (quick ? 24 : END_S) * S, pieceUs: S / 2 }
  const meter = Meter.measure(world.scheduler, span, (made) => {
    failAndReturn(world)
    closedReads(world, made, { readers: 'any', outstanding: readers, thinkUs: 10_000 })
    openWrites(world, made, { perSecond: 20, bytes: 500 })
  })
  const series = (share: number): Points =>
    meter
      .timelineMs(kind, share)
      .flatMap((ms, i): Points => (ms === null ? [] : [[(i + 1) / 2, rounded(ms, 2)]]))
  return { median: series(0.5), worst: series(1) }
}

export function craq11(options: FigureOptions): Figure {
  const { median, worst } = latencyOverTime(options, 'read', 10)
  return simulated(['craq', 11], {
    id: 'craq-11',
    title: 'Latency of reads while a server is killed and returns, three replicas',
    xLabel: 's',
    yLabel: 'ms',
    conditions: `500 bytes, 10 readers that rest about 10 ms between reads, 20 writes/s; the middle server dies silently; ${STORY}; clients give a request up after ${CLIENT_TIMEOUT_MS} ms; ${options.costs.described}`,
    series: [
      { name: 'median read', ours: median },
      { name: 'slowest read', ours: worst },
    ],
    remarks: [
      'We have no numbers of the paper’s figure. Reads that were on the way to the dead server wait for their client to give up, once; all others go to the servers that live.',
      'While the dead server is still a member nothing commits, so the head stays dirty and its reads ask the tail. Each change of the chain costs the reads of that moment a few milliseconds, since queries of the old configuration are asked again.',
    ],
  })
}

export function craq12(options: FigureOptions): Figure {
  const { median, worst } = latencyOverTime(options, 'write', 1)
  return simulated(['craq', 12], {
    id: 'craq-12',
    title: 'Latency of writes while a server is killed and returns, three replicas',
    xLabel: 's',
    yLabel: 'ms',
    conditions: `500 bytes, 20 writes/s and one reader; the middle server dies silently; ${STORY}; each write at the half second in which it was answered; ${options.costs.described}`,
    series: [
      { name: 'median write', ours: median },
      { name: 'slowest write', ours: worst },
    ],
    remarks: [
      'We have no numbers of the paper’s figure. A write needs every member, so writes wait until the dead one is dropped: the slowest waits for all of that time, and none is lost.',
      'While the server joins again, writes go on without waiting for it.',
    ],
  })
}
