/**
 * Tells the histories of a chain apart (docs/internals/failover.md). If all nodes return from older
 * snapshots of their disks, epochs and seqs repeat, and no node can detect that. But such a return always
 * follows an outage. So whenever a chain comes back from an outage, the manager begins a new *history*, with
 * an id that is on none of those disks.
 */
import type { ChainConfig } from './chain-config.ts'
import { asStamp, type Epoch, type FeedPosition, NO_STAMP, type Stamp } from './ids.ts'

/** A configuration lists at most this many histories. A position in an earlier history counts as lost. */
export const HISTORIES_MAX = 32

/** The id of a history has 32 bits for the seconds and 20 random bits, so it is a safe integer. */
const IDS_PER_SECOND = 2 ** 20

/**
 * Makes the id of a history from the time and a random fraction. The fraction tells two ids apart even if the
 * clock was set back. The time lets a client prefer the later of two histories.
 */
export function toHistoryId({ wallMs, fraction }: { wallMs: number; fraction: number }): number {
  const seconds = Math.floor(Math.max(0, wallMs) / 1000) % 2 ** 32
  return Math.floor((seconds + fraction) * IDS_PER_SECOND)
}

const historyIdAt = (config: ChainConfig | null, epoch: number): number | undefined =>
  config?.histories?.findLast(({ since }) => since <= epoch)?.id

/**
 * Returns the *stamp* of an epoch: the epoch plus the id of its history. Unlike an epoch, a stamp does not
 * repeat. The positions that clients get have the stamp in place of the epoch. Clients only send it back.
 */
// Mutant: epoch-names-history
export function stampOfEpoch(config: ChainConfig | null, epoch: Epoch): Stamp {
  return asStamp(epoch + (historyIdAt(config, epoch) ?? 0))
}

/**
 * Whether the chain was set back to a state before the configuration `known`, and then reached `heard`, the
 * configuration that has just arrived.
 */
export function isSetBackSince({ known, heard }: { known: ChainConfig; heard: ChainConfig }): boolean {
  const epoch = Math.min(known.epoch, heard.epoch)
  const knownId = historyIdAt(known, epoch)
  const heardId = historyIdAt(heard, epoch)
  if (knownId === undefined || heardId === undefined || knownId === heardId) return false
  return (historyIdAt(heard, heard.epoch) ?? 0) > (historyIdAt(known, known.epoch) ?? 0)
}

/**
 * The log positions that a mirror or a watch has read. If the chain's log lacks one of them, the data came
 * from another history. Usually the only position is the end of the last page of changes. The pages of a
 * snapshot add later ones.
 */
export class SeenPositions {
  #positions: readonly FeedPosition[]

  constructor(positions: readonly FeedPosition[] = []) {
    this.#positions = positions
  }

  get all(): readonly FeedPosition[] {
    return this.#positions
  }

  /** Records the position of a page of a snapshot. Only the highest position of each stamp is kept. */
  add(position: FeedPosition): void {
    const same = this.#positions.find(({ stamp }) => stamp === position.stamp)
    if (position.stamp === NO_STAMP || (same !== undefined && same.version >= position.version)) return
    this.#positions = [...this.#positions.filter((other) => other !== same), position]
  }

  /** Records the end of a page of changes, and drops the earlier positions, which the replica has checked. */
  advanceTo(next: FeedPosition): void {
    if (next.stamp === NO_STAMP) return
    this.#positions = this.#positions.filter(({ version }) => version > next.version)
    this.add(next)
  }

  /** Returns the field `seen` for a request for changes. It is omitted if `after` is the only position. */
  toRequestField(after: FeedPosition | null): { readonly seen?: readonly FeedPosition[] } {
    const seen = this.#positions.filter(
      ({ stamp, version }) => stamp !== after?.stamp || version !== after.version,
    )
    return seen.length === 0 ? {} : { seen }
  }
}
