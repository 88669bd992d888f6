import { StoreError } from '../../../protocol/errors.ts'
import { findLockout } from '../refused-logins.ts'
import type { ClientState } from '../state.ts'
import type { ChainCopy } from './chain-copy.ts'
import { MirrorListing } from './listing.ts'
import type { MirrorContext } from './own-reads.ts'

/** A mirror begins a probe when it was last known to be current this long ago. */
const PROBE_AFTER_MS = 1_000
/** Under a pacing head, it waits for this many intervals, because one write keeps a key dirty for that long. */
const PACED_PROBE_INTERVALS = 2
/** A mirror is cut off when it has waited this long for a proof that it is current. */
const CUT_OFF_AFTER_MS = 1_000
/** A gap between two events adds at most this much to the wait, because a busy process reads no answers. */
const GAP_MS_MAX = 100

/**
 * Tracks when a mirror was last known to be current. A page of changes is no proof of that, because its
 * replica may be behind, or cut off from its chain. Only a delegation or a finished listing proves it. So a
 * mirror that has neither makes a listing of its own, the *probe*.
 */
export class MirrorFreshness {
  /** The mirror has every write that was acknowledged before this time of the monotonic clock. */
  currentAtMs = Number.NEGATIVE_INFINITY
  #probe: MirrorListing | null = null
  /** How long probes have run since the last proof. */
  #waitedMs = 0
  #advancedAtMs = 0

  /** Notes a proof that the mirror was current at `atMs`. */
  confirm(state: ClientState, atMs: number): void {
    this.#waitedMs = 0
    // A proof from before a suspension has an unknown age, and one from before a restore is about other data.
    if (atMs > state.distrustedAtMs) this.currentAtMs = Math.max(this.currentAtMs, atMs)
  }

  /** Begins a probe if one is due, and advances it. @returns its start time once it has finished, or null. */
  advanceProbe(context: MirrorContext, copies: readonly ChainCopy[]): number | null {
    const { nowMs, outages } = context.state
    if (this.#probe !== null) this.#waitedMs += Math.min(nowMs - this.#advancedAtMs, GAP_MS_MAX)
    this.#advancedAtMs = nowMs
    const probeAfterMs = copies.reduce(
      (ms, { paceMs }) => Math.max(ms, PACED_PROBE_INTERVALS * paceMs),
      PROBE_AFTER_MS,
    )
    const isOld = nowMs - this.currentAtMs >= probeAfterMs
    if (isOld || copies.some(({ layout }) => outages.areReadsFailing(layout.chain)))
      this.#probe ??= new MirrorListing(nowMs)
    const probe = this.#probe
    // Mutant: mirror-age-without-proof
    const isReady = probe?.advance(context, copies)
    if (probe === null || !isReady) return null
    this.endProbe(context)
    return probe.beganAtMs
  }

  endProbe(context: MirrorContext): void {
    this.#probe?.end(context)
    this.#probe = null
  }

  /** Returns why the mirror is cut off, or null. It returns `known` while the reason stays the same. */
  findCutOffError({ state, mirror }: MirrorContext, known: StoreError | null): StoreError | null {
    const failure = findLockout(state) ?? (this.#waitedMs >= CUT_OFF_AFTER_MS ? NO_PROOF : null)
    if (failure === null) return null
    if (failure.code === known?.code) return known
    const message = `mirror ${JSON.stringify(mirror.handle.prefix)}: ${failure.message}`
    return new StoreError(failure.code, message, { outcome: 'definite' })
  }
}

const NO_PROOF = {
  code: 'TIMEOUT',
  message: 'a chain does not answer, or the copy has not caught up with it',
} as const
