/**
 * Tracks for how long all reads, or all writes, of this client have been failing at a chain
 * (docs/internals/server.md#overload). Quick retries and hedges make a failover short. But if a thousand
 * clients keep them up, they alone overload the servers. So the pauses grow with the length of the outage.
 * A backoff for each request would not do, because every new request begins with the shortest pause.
 */
import type { ChainId } from '../../protocol/ids.ts'
import type { SubmittedOperation } from './events.ts'

/** A failover usually ends within this time. A shorter outage slows nothing down. */
const FAILOVER_MS = 3_000
/** A pause is this share of the outage's length so far. */
const PAUSE_SHARE = 1 / 4
export const OUTAGE_PAUSE_MS_MAX = 5_000
/** Retries are quick for this long after a new configuration, which may reach the servers a little later. */
const NEW_CONFIG_MS = 500
/** An outage is forgotten if nothing has failed for this long, as in a client that has become idle. */
const FORGOTTEN_MS = 15_000

interface Outage {
  readonly beganAtMs: number
  failedAtMs: number
  reconfiguredAtMs: number
  mapAskedAtMs: number
}

interface RoutedRequest {
  readonly chain: ChainId | null
  readonly operation: SubmittedOperation
}

export class Outages {
  readonly #ofReads = new Map<ChainId | null, Outage>()
  readonly #ofWrites = new Map<ChainId | null, Outage>()
  /** Scans count separately, because a server may refuse them while it answers all other reads. */
  readonly #ofScans = new Map<ChainId | null, Outage>()

  /** Notes that an attempt was refused, or has had no answer in time. */
  onFailure(request: RoutedRequest, nowMs: number): void {
    if (request.chain === null) return
    const outages = this.#byChain(request)
    const outage = outages.get(request.chain)
    if (outage !== undefined && nowMs - outage.failedAtMs < FORGOTTEN_MS) outage.failedAtMs = nowMs
    else
      outages.set(request.chain, {
        beganAtMs: nowMs,
        failedAtMs: nowMs,
        reconfiguredAtMs: Number.NEGATIVE_INFINITY,
        mapAskedAtMs: nowMs,
      })
  }

  /** @returns whether this success ends an outage that has made the pauses longer. */
  onSuccess(request: RoutedRequest): boolean {
    const outages = this.#byChain(request)
    const outage = outages.size === 0 ? undefined : outages.get(request.chain)
    if (outage === undefined) return false
    outages.delete(request.chain)
    return isLong(outage)
  }

  onNewConfig(chain: ChainId | null, nowMs: number): void {
    for (const outage of [this.#ofReads.get(chain), this.#ofWrites.get(chain), this.#ofScans.get(chain)])
      if (outage !== undefined) outage.reconfiguredAtMs = nowMs
  }

  /** Whether a read of this chain has failed, and none has succeeded since. */
  areReadsFailing(chain: ChainId): boolean {
    return this.#ofReads.size > 0 && this.#ofReads.has(chain)
  }

  /** Returns the pause between the attempts of this request, or 0 unless its chain has a long outage. */
  pauseMs(request: RoutedRequest, nowMs: number): number {
    const outages = this.#byChain(request)
    return outages.size === 0 ? 0 : pauseMsDuring(outages.get(request.chain), nowMs)
  }

  longestPauseMs(nowMs: number): number {
    const outages = [...this.#ofReads.values(), ...this.#ofWrites.values(), ...this.#ofScans.values()]
    return Math.max(0, ...outages.map((outage) => pauseMsDuring(outage, nowMs)))
  }

  /** Lets one failed request in each pause ask for the map. @returns false if another one already has. */
  tryAdmitMapRequest(request: RoutedRequest, nowMs: number): boolean {
    const outage = this.#byChain(request).get(request.chain)
    if (outage === undefined) return true
    if (nowMs - outage.mapAskedAtMs < pauseMsDuring(outage, nowMs)) return false
    outage.mapAskedAtMs = nowMs
    return true
  }

  #byChain({ operation }: RoutedRequest): Map<ChainId | null, Outage> {
    if (operation.type === 'read' && operation.command.type === 'scan') return this.#ofScans
    return operation.type === 'write' ? this.#ofWrites : this.#ofReads
  }
}

const isLong = ({ beganAtMs, failedAtMs }: Outage): boolean => failedAtMs - beganAtMs > FAILOVER_MS

function pauseMsDuring(outage: Outage | undefined, nowMs: number): number {
  if (outage === undefined || !isLong(outage)) return 0
  if (nowMs - outage.failedAtMs >= FORGOTTEN_MS || nowMs - outage.reconfiguredAtMs < NEW_CONFIG_MS) return 0
  return Math.min(OUTAGE_PAUSE_MS_MAX, (outage.failedAtMs - outage.beganAtMs) * PAUSE_SHARE)
}
