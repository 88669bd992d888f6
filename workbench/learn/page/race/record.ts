/** The record of one protocol's run, and the statistics that are computed from it for any moment. */
import type { RaceConditions, RaceProtocolName, RaceWorkloadRequest } from './conditions.ts'

/** The purpose of a message: a client's read, a value that is written, or the rest of the protocol. */
export const MESSAGE_PURPOSES = ['read', 'write', 'other'] as const
export type MessagePurpose = (typeof MESSAGE_PURPOSES)[number]

/**
 * A batch of messages from one process to another. `from` and `to` are process numbers: the replicas count
 * from 0, and the two clients have the next two numbers.
 */
export interface MessageBatchInFlight {
  readonly from: number
  readonly to: number
  readonly purpose: MessagePurpose
  /** The number of messages in the batch. */
  readonly messages: number
  readonly sentMs: number
  readonly arrivesMs: number
}

export interface AnsweredRequest {
  readonly request: RaceWorkloadRequest
  /** When the answer arrived. */
  readonly atMs: number
  readonly tookMs: number
}

/** A time during which a replica's CPU sent, received or stored something. */
interface BusyInterval {
  readonly replica: number
  readonly purpose: MessagePurpose
  readonly fromMs: number
  readonly untilMs: number
}

/** What happened in a lane, which is one protocol's part of a race. Times count from the race's start. */
export interface LaneRecord {
  readonly requests: readonly RaceWorkloadRequest[]
  /** Every batch that was sent, including those that have arrived. */
  readonly flights: MessageBatchInFlight[]
  readonly answers: AnsweredRequest[]
  /** The times at which the replicas were busy. */
  readonly work: BusyInterval[]
  /** The members, sampled at each step of the simulation. The first member of a list takes the writes. */
  readonly memberSamples: { readonly atMs: number; readonly members: readonly number[] }[]
}

/** Latencies in ms, overall and for the sites A and B. Each is null until the first answer has arrived. */
export interface LaneLatencies {
  readonly median: number | null
  readonly p99: number | null
  readonly medianAtA: number | null
  readonly medianAtB: number | null
}

export interface LaneStatistics {
  readonly read: LaneLatencies
  readonly write: LaneLatencies
  /** The number of requests that have no answer yet. */
  readonly waiting: number
  /**
   * The number of messages per answered request. It includes client messages and heartbeats between replicas,
   * but not the messages of coordinators.
   */
  readonly messagesPerAnswer: number | null
}

/**
 * The part of one protocol's picture that is redrawn in every animation frame: its members and the messages
 * in flight.
 */
export interface LaneTraffic {
  /** The numbers of the replicas that are members. The first one takes the writes. */
  readonly members: readonly number[]
  readonly flying: readonly MessageBatchInFlight[]
}

/** Everything that the page shows for one protocol at one moment, except its latency chart. */
export interface LaneView extends LaneTraffic {
  /** The statistics up to this moment. The files in stills/ store them under this name. */
  readonly figures: LaneStatistics
  /** The result of `replicaBusyFractionsAtTime` for each replica. */
  readonly busy: readonly Readonly<Record<MessagePurpose, number>>[]
  /** Each client's newest answer, `waits` (see `WAITING_AFTER_MS`), or null before its first request. */
  readonly clients: readonly (
    | { readonly kind: RaceWorkloadRequest['kind']; readonly tookMs: number }
    | 'waits'
    | null
  )[]
}

/**
 * One protocol's lane in a race. Its data comes either from a running simulation
 * or from a precomputed still picture.
 */
export interface RaceLane {
  readonly protocol: RaceProtocolName
  readonly conditions: RaceConditions
  readonly recordedMs: number
  readonly record: Pick<LaneRecord, 'answers'>
  trafficAt(nowMs: number): LaneTraffic
  viewAt(nowMs: number): LaneView
}

/** By default, the load of a replica is averaged over this time. */
const BUSY_WINDOW_MS = 1000
/** A client with an open request is shown as waiting if it has got no answer within this time. */
const WAITING_AFTER_MS = 600

export function laneStatisticsAtTime(
  { requests, answers, flights }: LaneRecord,
  nowMs: number,
): LaneStatistics {
  const answersSoFar = answers.filter(({ atMs }) => atMs <= nowMs)
  const sentSoFar = flights.filter(({ sentMs }) => sentMs <= nowMs)
  const messagesSent = sentSoFar.reduce((sum, { messages }) => sum + messages, 0)
  const answered = new Set(answersSoFar.map(({ request }) => request))
  const unanswered = requests
    .filter((request) => request.atMs < nowMs && !answered.has(request))
    .map((request) => ({ request, atMs: nowMs, tookMs: nowMs - request.atMs }))
  const latenciesOfKind = (kind: RaceWorkloadRequest['kind']) => {
    const completed = answersSoFar.filter(({ request }) => request.kind === kind)
    const longestMs = completed.length === 0 ? Infinity : Math.max(...completed.map(({ tookMs }) => tookMs))
    // Include an unanswered request in the latencies once it has waited longer than the slowest answered
    // request. Otherwise a protocol that has stopped answering would still show low latencies.
    const overdue = unanswered.filter(({ request, tookMs }) => request.kind === kind && tookMs > longestMs)
    return summarizeLatencies([...completed, ...overdue])
  }
  return {
    read: latenciesOfKind('read'),
    write: latenciesOfKind('write'),
    waiting: unanswered.length,
    messagesPerAnswer: answersSoFar.length === 0 ? null : messagesSent / answersSoFar.length,
  }
}

/** Computes the latencies of all answers, and of each site: client 0 is at site A, and client 1 at site B. */
function summarizeLatencies(answers: readonly AnsweredRequest[]): LaneLatencies {
  const fastestFirst = answers.toSorted((a, b) => a.tookMs - b.tookMs)
  const percentileMs = (sorted: readonly AnsweredRequest[], share: number) =>
    sorted[Math.ceil(sorted.length * share) - 1]?.tookMs ?? null
  const answersToClient = (client: number) => fastestFirst.filter(({ request }) => request.client === client)
  return {
    median: percentileMs(fastestFirst, 0.5),
    p99: percentileMs(fastestFirst, 0.99),
    medianAtA: percentileMs(answersToClient(0), 0.5),
    medianAtB: percentileMs(answersToClient(1), 0.5),
  }
}

/** Returns the fraction of the last `windowMs` for which a replica was busy, by the purpose of its work. */
export function replicaBusyFractionsAtTime(
  record: LaneRecord,
  at: { replica: number; nowMs: number },
  windowMs = BUSY_WINDOW_MS,
): Record<MessagePurpose, number> {
  const busy = { read: 0, write: 0, other: 0 }
  for (const { replica, purpose, fromMs, untilMs } of record.work) {
    if (replica !== at.replica) continue
    const ms = Math.min(untilMs, at.nowMs) - Math.max(fromMs, at.nowMs - windowMs)
    if (ms > 0) busy[purpose] += ms / windowMs
  }
  return busy
}

export const memberReplicasAtTime = ({ memberSamples }: LaneRecord, nowMs: number): readonly number[] =>
  memberSamples.findLast(({ atMs }) => atMs <= nowMs)?.members ?? []

export function raceClientViewAtTime(
  { answers, requests }: LaneRecord,
  { client, nowMs }: { client: number; nowMs: number },
): LaneView['clients'][number] {
  const answersSoFar = answers.filter(({ request, atMs }) => request.client === client && atMs <= nowMs)
  const requestsSoFar = requests.filter((request) => request.client === client && request.atMs < nowMs)
  const last = answersSoFar.at(-1)
  if (
    requestsSoFar.length > answersSoFar.length &&
    (last === undefined || nowMs - last.atMs > WAITING_AFTER_MS)
  )
    return 'waits'
  return last === undefined ? null : { kind: last.request.kind, tookMs: Math.round(last.tookMs) }
}
