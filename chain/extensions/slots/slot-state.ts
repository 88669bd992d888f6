import type { CrossChainRecipient } from '../../../protocol/chain-config.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import type { ReplicaReport } from '../../../protocol/cluster.ts'
import type { ChainId, Key, Millis, Seq, ServerId } from '../../../protocol/ids.ts'
import type { Replica } from '../../state.ts'

/** A replica's state for slot moves (see `slot-target.ts`, `slot-source.ts` and `slot-sweep.ts`). */
interface SlotMoveState {
  /**
   * A request for a page of keys, from the chain that takes over slots from this one. It waits for the
   * configuration that starts the move, or for the entry that stops writes to the slots and its commit.
   */
  heldRequest: {
    readonly from: ServerId
    readonly message: Extract<ChainMessage, { type: 'slots-request' }>
    /** Set if the copy has caught up, and the request waits for the manager to order the handover. */
    readonly awaitsOrder?: true
  } | null
  /** The last time at which the chain that takes over our slots has asked with a copy that had caught up. */
  caughtUp: { readonly move: number; readonly heardAt: Millis } | null
  /** While this chain copies slots: the steps that this head has made, and what it has last reported. */
  progress: {
    readonly move: number
    steps: number
    report: ReplicaReport['copied']
    reportedAt: Millis
  } | null
  /**
   * How far the chain that takes over slots in this move has copied our log. The entries after `upTo` must
   * stay in memory for it.
   */
  copied: { readonly move: number; readonly upTo: Seq } | null
  /**
   * While this chain copies slots from another chain: the head's newest request for a page of keys in this
   * epoch. `isOpen` is true until the reply arrives.
   */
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
    /**
     * The log's last seq after the previous sweep step. If the log has grown since, clients are writing.
     */
    readonly last: Seq
    /** Whether the last step has appended deletions. */
    readonly hasDeleted: boolean
  } | null
  /**
   * Set once this replica has all data that it must keep for a slot move. `isOnDisk` says whether that data
   * is durable, so that the move may be reported to the manager.
   */
  completeMove: (NonNullable<ReplicaReport['took']> & { isOnDisk: boolean }) | null
  /**
   * The number of our last query to the chain that takes over our slots. Such a query asks whether that chain
   * has written the slots yet (`slot-reads.ts`).
   */
  lastQuery: number
  /**
   * The cached shift at the commit point (see `version-shift.ts`), or null if it must be read from the store.
   */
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
    isSynced?(): boolean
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
  copied: null,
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
export function lastSeqCopiedByTarget({ slots: { copied }, config }: Replica): Seq | null {
  return copied !== null && copied.move === config?.moving?.number ? copied.upTo : null
}
