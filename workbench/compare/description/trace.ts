/** A recorded trace, as an experiment uses it. It has no key and no value: keys and clients are numbers. */
import { ExperimentError } from './experiment-error.ts'
import {
  type ByRequestKind,
  type ClientShares,
  findClientAtSite,
  normalized,
  REQUEST_KINDS,
  type RequestKind,
  sumOf,
} from './shares.ts'

export interface Trace {
  readonly summary: TraceSummary
  /** The requests of `summary.window`. Results do not keep them. */
  readonly requests?: readonly TraceRequest[]
}

/** A stretch of a trace, with its numbers of reads and writes. Times count from the trace's first request. */
export interface TraceSpan extends ByRequestKind<number> {
  readonly fromMs: number
  readonly lengthMs: number
}

/** Everything that the formulas and a report need. It covers the whole trace, or the `window` setting. */
export interface TraceSummary extends TraceSpan {
  /** The mean size of the values, or null if the trace has no sizes. */
  readonly valueBytes: number | null
  /** The Zipf exponent that fits the most popular keys, or null if too few keys repeat. */
  readonly skew: number | null
  /** Whether the trace says which client sent each request. If not, each has a client of its own. */
  readonly hasClients: boolean
  readonly origins: readonly TraceOrigin[]
  /** For each `gapBoundMs`, the number of reads whose key another client wrote at most that long before. */
  readonly readsByGap: readonly number[]
  /** What is not a read or a write of a key, with its count, the most frequent first. */
  readonly leftOut: readonly (readonly [what: string, count: number])[]
  /** The stretch that is replayed, or null if nothing is. */
  readonly window: (TraceSpan & { readonly keyCount: number }) | null
}

/** The requests that stay together at one site: those of a site, or else those of one or more clients. */
export interface TraceOrigin extends ByRequestKind<number> {
  readonly site: string | null
}

/** A read or a write of one key. */
export interface TraceRequest {
  readonly atMs: number
  readonly isWrite: boolean
  readonly key: number
  /** Identifies the client that the trace names. Null if it names none. */
  readonly sender: number | null
  /** The index in `TraceSummary.origins`. */
  readonly origin: number
  /** The size of the value, or 0 if it is unknown. */
  readonly bytes: number
}

/** A trace at one point of an experiment. */
export interface PointTrace extends Trace {
  /** The replay is this many times as fast as the recording. */
  readonly speed: number
  /** The index of the experiment's client that sends the requests of each origin. */
  readonly clientByOrigin: readonly number[]
  /** Whether writes have their recorded sizes. If not, they have the size of the workload. */
  readonly keepsSizes: boolean
}

/** The buckets of `readsByGap` reach from 10 µs to three hours, and four of them span a factor of two. */
export const GAP_BUCKETS = { count: 121, firstMs: 0.01, perDoubling: 4 }

export const gapBoundMs = (bucket: number): number =>
  GAP_BUCKETS.firstMs * 2 ** (bucket / GAP_BUCKETS.perDoubling)

/** Returns the first bucket whose bound is not below a time. It may be beyond the last bucket. */
export const gapBucket = (ms: number): number =>
  ms <= GAP_BUCKETS.firstMs ? 0 : Math.ceil(GAP_BUCKETS.perDoubling * Math.log2(ms / GAP_BUCKETS.firstMs))

/** Returns the share of the reads whose key another client wrote in the last `windowMs` of recorded time. */
export function shareMeetingWrite({ readsByGap, reads }: TraceSummary, windowMs: number): number {
  const bucket = Math.min(gapBucket(windowMs), readsByGap.length - 1)
  const [fromMs, from] = bucket === 0 ? [0, 0] : [gapBoundMs(bucket - 1), readsByGap[bucket - 1] ?? 0]
  const part = Math.min(1, Math.max(0, windowMs - fromMs) / (gapBoundMs(bucket) - fromMs))
  return (from + part * ((readsByGap[bucket] ?? 0) - from)) / Math.max(1, reads)
}

export const requestsPerSecond = ({ reads, writes, lengthMs }: TraceSpan): number =>
  (1000 * (reads + writes)) / lengthMs

export const sitesOfTrace = ({ origins }: TraceSummary): string[] => origins.flatMap(({ site }) => site ?? [])

/**
 * Chooses a client for each origin. An origin with a site goes to that site, if the experiment has sites.
 * Otherwise the largest origin comes first, and each goes to the client that lacks most of its wanted shares.
 *
 * @param sites - the site of each client, or null.
 * @returns also the shares that the clients really get, because an origin cannot be split.
 * @throws {ExperimentError} no client is at a site of the trace.
 */
export function assignOriginsToClients(
  summary: TraceSummary,
  { wanted, sites }: { readonly wanted: ClientShares; readonly sites: readonly (string | null)[] },
): { clientByOrigin: number[]; shares: ClientShares } {
  const hasSites = sites.some((site) => site !== null)
  const clientByOrigin = summary.origins.map(() => 0)
  const taken = { reads: sites.map(() => 0), writes: sites.map(() => 0) }
  const partOf = (origin: TraceOrigin, kind: RequestKind) => origin[kind] / Math.max(1, summary[kind])
  const sizeOf = (origin: TraceOrigin) => partOf(origin, 'reads') + partOf(origin, 'writes')
  const largestFirst = [...summary.origins.entries()].sort(([, a], [, b]) => sizeOf(b) - sizeOf(a))
  for (const [index, origin] of largestFirst) {
    const lack = (client: number, kind: RequestKind) =>
      (wanted[kind][client] ?? 0) - (taken[kind][client] ?? 0)
    const fits = sites.map((_, i) => sumOf(REQUEST_KINDS.map((kind) => partOf(origin, kind) * lack(i, kind))))
    const client =
      origin.site !== null && hasSites
        ? findClientAtSite(sites, { site: origin.site, setting: 'trace' })
        : fits.indexOf(Math.max(...fits))
    clientByOrigin[index] = client
    for (const kind of REQUEST_KINDS) taken[kind][client] = (taken[kind][client] ?? 0) + partOf(origin, kind)
  }
  // If the trace lacks one kind, its shares follow the other. The advice needs them for other mixes.
  const [reads, writes] = [
    summary.reads > 0 ? taken.reads : taken.writes,
    summary.writes > 0 ? taken.writes : taken.reads,
  ]
  return { clientByOrigin, shares: { reads: normalized(reads), writes: normalized(writes) } }
}

/** Parses the `window` setting, such as `60..90`. @throws {ExperimentError} it is malformed. */
export function parseTraceWindow(text: string): { fromMs: number; toMs: number } {
  const [, from, to] = /^(\d+(?:\.\d+)?)s?\.\.(\d+(?:\.\d+)?)s?$/.exec(text) ?? []
  if (!(Number(from) < Number(to)))
    throw new ExperimentError(`window: write "${text}" like 60..90, in seconds since the first request`)
  return { fromMs: 1000 * Number(from), toMs: 1000 * Number(to) }
}
