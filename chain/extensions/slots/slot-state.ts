import type { CrossChainRecipient } from '../../../protocol/chain-config.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import type { ReplicaReport } from '../../../protocol/cluster.ts'
import type { ChainId, Key, Millis, Seq, ServerId } from '../../../protocol/ids.ts'
import type { Replica } from '../../state.ts'

/** A replica's state for moves of slots from a source (`slot-source.ts`) to a target (`slot-target.ts`). */
interface SlotMoveState {
  /**
   * The target's request for a page of keys. It waits at the source for the configuration that starts the
   * move, for the count of the moving rows, or for the handover and its commit.
   */
  heldRequest: {
    readonly from: ServerId
    readonly message: Extract<ChainMessage, { type: 'slots-request' }>
    /** Set if the copy has caught up, and the request waits for the manager to order the handover. */
    readonly awaitsOrder?: true
  } | null
  /** When the source last received a request which showed that the target's copy had caught up. */
  caughtUp: { readonly move: number; readonly heardAt: Millis } | null
  /** The number of steps that the target's head has made in a copy, and what it has last reported. */
  progress: {
    readonly move: number
    steps: number
    report: ReplicaReport['copied']
    reportedAt: Millis
  } | null
  /** How far the target has copied the source's log. The entries after `upTo` must stay in memory. */
  copiedByTarget: { readonly move: number; readonly upTo: Seq } | null
  /** The target's newest page request in this epoch. `isOpen` is true until the reply arrives. */
  pageRequest: {
    readonly id: number
    readonly askedAt: Millis
    readonly isOpen: boolean
    /** Whether the reply contained new keys, and not only changes of keys that were already copied. */
    readonly broughtKeys: boolean
  } | null
  /**
   * The progress of the sweep after a slot move, which deletes the keys that belong to other chains.
   * `lastMove` is the number of that move. `upTo` is the last key that was scanned.
   */
  sweep: {
    readonly lastMove: number
    readonly upTo: Key | null
    readonly isOver: boolean
    /** The log's last seq after the previous sweep step. If the log has grown since, clients are writing. */
    readonly lastSeq: Seq
    /** Whether the last step has appended deletions. */
    readonly hasDeleted: boolean
  } | null
  /**
   * Set once this replica has all data that it must keep for a slot move. `isOnDisk` says whether that data
   * has reached the disk, so that the move may be reported to the manager.
   */
  completeMove: (NonNullable<ReplicaReport['took']> & { isOnDisk: boolean }) | null
  /** The number of the source's last `slots-query`, which asks if the move has ended (`slot-reads.ts`). */
  lastQuery: number
  /** The cached shift at the commit point (`versions/versions.ts`), or null if it must be read from the store. */
  cleanShift: number | null
}

declare module '../../events.ts' {
  interface ReplicaOutbox {
    /** Sends a message to replicas of another chain. Absent if there is only one chain. */
    sendToChain?(chain: ChainId, to: CrossChainRecipient, message: ChainMessage): void
    /**
     * Whether "durable" currently means synced to the disk, so that it survives a power cut of all machines.
     * Default: false.
     */
    hasSyncPolicy?(): boolean
  }
}

declare module '../../state.ts' {
  interface ReplicaExtensionState {
    readonly slots: SlotMoveState
  }
}

export const newSlotMoveState = (): SlotMoveState => ({
  heldRequest: null,
  caughtUp: null,
  progress: null,
  copiedByTarget: null,
  pageRequest: null,
  sweep: null,
  completeMove: null,
  lastQuery: 0,
  cleanShift: null,
})

/**
 * While another chain copies slots from this one, returns the last seq of our log that it has copied.
 * Otherwise returns null. The log must keep the later entries. Without them the copy would have to restart,
 * and under steady writes it would never finish.
 */
export function lastSeqCopiedByTarget({ slots, config }: Replica): Seq | null {
  const copied = slots.copiedByTarget
  return copied !== null && copied.move === config?.moving?.number ? copied.upTo : null
}
