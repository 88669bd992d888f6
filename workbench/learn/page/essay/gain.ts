/**
 * Measures how much faster CRAQ reads than a plain chain. Both get the same reads, while the key is written
 * at a chosen rate. The clients are near the head, and the tail is far away (CRAQ §3).
 * test/workbench/learn/page/chapters/essay.full.test.ts checks what the essay says about these runs.
 */
import type { YieldToBrowser } from '../board/run.ts'
import {
  type Link,
  type Machine,
  type Message,
  type Picture,
  plainText,
  rowIfAny,
} from '../drawing/picture.ts'
import { flightMessage } from '../drawing/race-picture.ts'
import { RACE_MACHINE_AND_NETWORK_TIMINGS, type RaceWorkloadRequest } from '../race/conditions.ts'
import { SimulatedLane } from '../race/simulated-lane.ts'
import { conditionsOfRace } from './loads.ts'

export interface GainRun {
  readonly chain: GainLane
  readonly craq: GainLane
  /** The share of CRAQ's reads that have found a dirty value and asked the tail, from 0 to 1. */
  readonly dirtyShare: number
  /** The mean time of a read in the plain chain, divided by that in CRAQ. */
  readonly gain: number
}

export interface GainLane {
  readonly lane: SimulatedLane
  readonly meanReadMs: number
  /** The servers that hold a dirty value, for each millisecond of the run. */
  readonly dirtyServersByMs: readonly (readonly number[])[]
}

/** The positions of the slider, in writes a second. They are evenly spaced, as the curve's axis is. */
export const GAIN_WRITE_RATES: readonly number[] = Array.from({ length: 17 }, (_, rate) => rate)

/** Requests are sent for this long. */
export const GAIN_RUN_MS = 1000
/** The first read follows the first write, as it would if the writes had been going on for long. */
const FIRST_READ_MS = 5
/** No gap between two writes is a multiple of this, so the reads arrive at every stage of a write. */
const READ_GAP_MS = 23
/** Every request is answered within this time. */
const ANSWER_MS_MAX = 150

/** The numbers of the processes in a lane's record. */
const [HEAD, MIDDLE, TAIL, CLIENT] = [0, 1, 2, 3]

/** The values are small, so that no server is busy. */
const CONDITIONS = conditionsOfRace('two-sites', { valueBytes: 100 })
/** A client with the policy `nearest` would read a busy key at the tail, and so hide the version queries. */
const READ_POLICIES = { chain: 'tail', craq: 'head' } as const

/** The time of a message from the clients to the head, and to the tail. */
export const GAIN_DELAYS_MS = {
  head: RACE_MACHINE_AND_NETWORK_TIMINGS.delayMs,
  tail: RACE_MACHINE_AND_NETWORK_TIMINGS.delayMs + CONDITIONS.distanceMs,
} as const

/** A clean read takes one round trip to a near server, and a little CPU time. A slower read was dirty. */
const CLEAN_READ_MS_MAX = 2 * GAIN_DELAYS_MS.head + 2

/** Runs both protocols in the simulator. @throws {Error} a process has found a bug. */
export async function recordGainRun(
  writesPerSecond: number,
  yieldToBrowser: YieldToBrowser | null = null,
): Promise<GainRun> {
  const recordLane = async (protocol: 'chain' | 'craq'): Promise<GainLane> => {
    const lane = new SimulatedLane(protocol, CONDITIONS, [
      ...evenRequests({ kind: 'write', atMs: 0 }, 1000 / writesPerSecond),
      ...evenRequests({ kind: 'read', atMs: FIRST_READ_MS, policy: READ_POLICIES[protocol] }, READ_GAP_MS),
    ])
    const dirtyServersByMs: number[][] = []
    for await (const _ of lane.run(1)) {
      if (lane.recordedMs >= GAIN_RUN_MS + ANSWER_MS_MAX) break
      if (lane.recordedMs >= 0) dirtyServersByMs.push([HEAD, MIDDLE, TAIL].filter((i) => lane.isDirty(i)))
      await yieldToBrowser?.()
    }
    const readsMs = readTimesMs(lane)
    return { lane, dirtyServersByMs, meanReadMs: readsMs.reduce((sum, ms) => sum + ms, 0) / readsMs.length }
  }
  const chain = await recordLane('chain')
  const craq = await recordLane('craq')
  const craqReadsMs = readTimesMs(craq.lane)
  const dirtyShare = craqReadsMs.filter((ms) => ms > CLEAN_READ_MS_MAX).length / craqReadsMs.length
  return { chain, craq, dirtyShare, gain: chain.meanReadMs / craq.meanReadMs }
}

const readTimesMs = ({ record }: SimulatedLane): number[] =>
  record.answers.filter(({ request }) => request.kind === 'read').map(({ tookMs }) => tookMs)

/** Repeats a request of one client for one key until the run ends. An infinite gap gives no requests. */
function evenRequests(
  first: Omit<RaceWorkloadRequest, 'client' | 'key'>,
  gapMs: number,
): RaceWorkloadRequest[] {
  const length = Math.round(GAIN_RUN_MS / gapMs)
  return Array.from({ length }, (_, i) => ({ ...first, atMs: first.atMs + i * gapMs, client: 0, key: 'k0' }))
}

/** Describes the result of a run in two sentences. */
export function describeGain({ dirtyShare, gain, craq, chain }: GainRun): string {
  const factor = gain.toFixed(1)
  // The figure shows whole milliseconds, and the sentence must agree with them.
  const extraMs = Math.round(craq.meanReadMs) - Math.round(chain.meanReadMs)
  const comparison =
    extraMs === 0 ? 'as fast as' : `${Math.abs(extraMs)} ms ${extraMs > 0 ? 'slower' : 'faster'} than`
  const outcome = `On average, CRAQ reads ${Number(factor) > 1 ? `${factor} times as fast as` : comparison} the plain chain.`
  return `${Math.round(100 * dirtyShare)} % of CRAQ’s reads find a dirty value, and ask the tail. ${outcome}`
}

/** The gaps between the boxes are in proportion to the delays of the two links. */
const SERVERS = [
  { role: 'head', distance: 'near', place: 0 },
  {
    role: 'middle',
    distance: 'near',
    place: GAIN_DELAYS_MS.head / (GAIN_DELAYS_MS.head + GAIN_DELAYS_MS.tail),
  },
  { role: 'tail', distance: 'far away', place: 1 },
] as const

const CLIENTS: Machine = {
  name: String(CLIENT),
  kind: 'client',
  label: 'clients',
  rows: [[plainText('clients')]],
  place: 0,
}

const WIRES: readonly Link[] = [
  { from: String(HEAD), to: String(MIDDLE), shape: 'wire' },
  { from: String(MIDDLE), to: String(TAIL), shape: 'wire' },
]
const QUERY_TRAIL: Link = { from: String(HEAD), to: String(TAIL), shape: 'trail', tone: 'query' }

/** Shows the servers and the messages of one protocol. Without a run, it shows no messages. */
export function gainPicture(protocol: 'chain' | 'craq', run: GainRun | undefined, nowMs: number): Picture {
  const { lane, dirtyServersByMs } = run?.[protocol] ?? {}
  const isCraq = protocol === 'craq'
  const servers = SERVERS.map(({ role, distance, place }, process): Machine => {
    // A plain chain reads only at its tail, so it does not mark its values.
    const isDirty = isCraq && dirtyServersByMs?.[Math.floor(nowMs)]?.includes(process)
    const state = isDirty ? 'dirty' : 'clean'
    return {
      name: String(process),
      kind: 'server',
      label: `${role}, ${distance}`,
      rows: [
        [plainText(role, 'plain')],
        [plainText(distance)],
        ...rowIfAny([isCraq && { type: 'value', text: state, tone: state }]),
      ],
      place,
      ...(isDirty && { tone: 'dirty' }),
    }
  })
  const messages = (lane?.trafficAt(nowMs).flying ?? []).flatMap((flight, id): Message[] => {
    const message = flightMessage(flight, { id, nowMs })
    // Only version queries and their replies pass directly between the head and the tail.
    if (flight.from === HEAD && flight.to === TAIL) return [{ ...message, tone: 'query', sign: '?' }]
    if (flight.from === TAIL && flight.to === HEAD) return [{ ...message, tone: 'query' }]
    return flight.purpose === 'other' ? [] : [message]
  })
  const links = isCraq ? [...WIRES, QUERY_TRAIL] : WIRES
  return { layout: 'race', machines: [...servers, CLIENTS], links, messages }
}
