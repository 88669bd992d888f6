/**
 * The state of one member of a Hermes group (Katsarakis et al., ASPLOS 2020). Every member answers reads from
 * its own store, and coordinates writes in one round: INV to all, ACK from all, then VAL to all.
 *
 * Departs: the paper keeps its data in memory. Here a member syncs a write before it acknowledges it. The
 * paper's membership service is the chain's manager, with its epochs and leases.
 */

import { CHAIN_LIMITS, checkChainLimits } from '../../../../chain/extensions/limits.ts'
import type { ChainLimits } from '../../../../chain/limits.ts'
import { type ChainConfig, findMember, type Member } from '../../../../protocol/chain-config.ts'
import type { ReplicaReport } from '../../../../protocol/cluster.ts'
import type { Failure, ReadResult, WriteCommand, WriteResult } from '../../../../protocol/commands.ts'
import {
  asMillis,
  type ChainId,
  type Incarnation,
  type Key,
  type Millis,
  type RequestId,
  type ServerId,
} from '../../../../protocol/ids.ts'
import { ShortLivedMap } from '../../../../protocol/short-lived-map.ts'
import type { TaggedRegister } from '../../leaderless/register.ts'
import type { RegisterStore } from '../../leaderless/register-store.ts'
import { type HermesMessage, type Invalidation, NO_INVALIDATION_ROUND, type Validation } from './messages.ts'

/** The effects of a step, beside what it puts into `registers`. */
export interface HermesOutbox {
  send(to: ServerId, message: HermesMessage): void
  reply(request: RequestId, result: WriteResult | ReadResult | Failure): void
  /** Tells the manager how this member is doing. */
  report(report: ReplicaReport): void
  /** Writes one line to the operator's log. */
  note(text: string): void
  /** Returns the time up to which what was sent to a server has arrived. See the chain's `ReplicaOutbox`. */
  deliveredUntilMs?(server: ServerId): number | null
}

/** A client's update that has no answer yet. An update is a plain write or a read-modify-write. */
export interface PendingUpdate {
  readonly request: RequestId
  readonly command: WriteCommand
  readonly bytes: number
  /** How many of its rounds were aborted. Only a read-modify-write (RMW) can be aborted. */
  aborts: number
}

/** One INV that this member sends to all, and the ACKs for it. */
export interface InvalidationRound extends Invalidation, Validation {
  /** The updates that the round answers, each with its result. A replay has none. */
  readonly answers: readonly { readonly update: PendingUpdate; readonly result: WriteResult }[]
  /** One bit for each member that has acknowledged in this epoch, by position. This member has one, too. */
  acks: number
  /** Whether a member had a higher tag when it acknowledged. */
  isOvertaken: boolean
  /** When the INV was last sent, or null if it waits to be sent in this epoch. */
  sentAtMs: Millis | null
  /** The number of the last probe before the INV was sent. */
  sentAfterProbe: number
}

/**
 * A key that is invalid, or for which updates wait. Every other key is valid. The paper's states (Hermes
 * §3.2):
 * - *valid*: `isValid`.
 * - *invalid*: not valid, and no `round`.
 * - *write* and *replay*: a `round` with and without answers.
 * - *invalid-write*: invalid, while an older round of the key is still in `HermesState.rounds`.
 */
export interface BusyKey {
  readonly key: Key
  /** The newest register of the key. */
  register: TaggedRegister
  isValid: boolean
  /** This member's open round for `register`. */
  round: InvalidationRound | null
  /** The member whose round has made the key invalid, the number of that round, and when its INV arrived. */
  invalidatedBy: HermesPeer | null
  invalidatedInRound: number
  invalidSinceMs: Millis
  /** The reads that wait until the key is valid, and the updates that wait for their round. */
  reads: RequestId[]
  writes: PendingUpdate[]
  rmws: PendingUpdate[]
  /** Whether the last round had RMWs. If both kinds of updates wait, their rounds alternate. */
  hadRmws: boolean
}

/** Another member, in one epoch. */
export interface HermesPeer {
  readonly server: ServerId
  /** Its bit in `InvalidationRound.acks`. */
  readonly bit: number
  /** Whether it is known to have reached this epoch. */
  hasReachedEpoch: boolean
  /** The `oldestOpen` of its last batch. */
  oldestOpen: number
  /** The newest of our probes that it has echoed. */
  echoed: number
  /** The time since which we have waited for its echo, or null if no probe is open. */
  echoAwaitedSinceMs: Millis | null
  /** The number of the last probe before INVs were last repeated to it. */
  repeatedAfterProbe: number
  /** The newest probe that it has sent to us. */
  newestProbeReceived: number
  /** Whether our echo to it waits for a sync. */
  isEchoWaiting: boolean
  /** The next batch for this peer, or null if there is nothing to send. */
  nextBatch: OutgoingPeerBatch | null
}

export interface OutgoingPeerBatch {
  readonly vals: Validation[]
  readonly invs: Invalidation[]
  readonly acks: number[]
  readonly overtaken: number[]
  probe: number
  echo: number
  /** The size of `invs`. */
  bytes: number
}

/** A reply to a peer. It may be sent once the log has synced the record `syncPoint`. */
export interface ReplyAwaitingSync {
  readonly type: 'ack' | 'overtaken' | 'echo'
  readonly peer: HermesPeer
  /** The number of the round or the probe. */
  readonly number: number
  readonly syncPoint: number
}

/** The answer to a read that found no lease. It may be sent once all peers have echoed `probe`. */
export interface UnconfirmedAnswer {
  readonly request: RequestId
  readonly result: ReadResult | WriteResult
  readonly probe: number
  /** The read-modify-write that it answers, which has changed nothing. It is null for a read. */
  readonly update: PendingUpdate | null
}

/** How far a new member has copied the store. */
export interface StoreCopyProgress {
  /** The last key that was copied, or null before the first page. */
  after: Key | null
  /** The open request for the next page, or null. */
  openRequest: { readonly source: HermesPeer; readonly atMs: Millis; readonly afterProbe: number } | null
}

export interface HermesState {
  readonly chain: ChainId
  readonly self: ServerId
  readonly limits: ChainLimits
  readonly registers: RegisterStore
  incarnation: Incarnation
  /** False from the loss of the coordinator session until the next incarnation, and after a disk failure. */
  alive: boolean
  storageFailed: boolean
  nowMs: Millis
  leaseUntil: Millis

  config: ChainConfig | null
  /**
   * This member's part in the group:
   * - `out`: it takes no part.
   * - `copying`: it acknowledges writes, and copies the store.
   * - `copied`: it has the whole store, and waits until the manager marks it as serving.
   * - `serving`: it answers clients.
   */
  phase: 'out' | 'copying' | 'copied' | 'serving'
  /** The record that must be synced before `copied` or `serving` counts, or the next page is requested. */
  phaseSyncPoint: number
  copy: StoreCopyProgress
  /** This member's position in `config`. */
  position: number
  peers: readonly HermesPeer[]
  lastReport: ReplicaReport | null

  readonly keys: ShortLivedMap<Key, BusyKey>
  /** The valid keys that have got updates in this iteration. */
  keysWithNewUpdates: BusyKey[]
  /** The open rounds by number, oldest first. */
  readonly rounds: ShortLivedMap<number, InvalidationRound>
  lastRound: number
  /** The rounds whose INVs wait to be sent, oldest first. Some may have ended. */
  unsent: InvalidationRound[]
  /** The size of the open rounds whose INVs were sent. */
  inFlightBytes: number
  /** The rounds that wait for this member's own sync, in the order of their sync points. */
  unsynced: { readonly round: InvalidationRound; readonly syncPoint: number }[]
  /** The replies to peers that wait for a sync, in the order of their sync points. */
  replies: ReplyAwaitingSync[]
  lastProbe: number
  unconfirmed: UnconfirmedAnswer[]

  /** The number and the size of the updates that have no answer yet. */
  updateCount: number
  updateBytes: number
  waitingReads: number
  /** The names are the chain's: a barrier is a probe that is sent for reads without a lease. */
  readonly counters: { writes: number; localReads: number; barriers: number; barrierReads: number }
}

export interface HermesOptions {
  readonly chain: ChainId
  readonly self: ServerId
  readonly incarnation: Incarnation
  readonly registers: RegisterStore
  readonly limits?: Partial<ChainLimits>
}

export const createHermesState = ({
  chain,
  self,
  incarnation,
  registers,
  limits,
}: HermesOptions): HermesState => ({
  chain,
  self,
  limits: checkChainLimits({ ...CHAIN_LIMITS, ...limits }),
  registers,
  incarnation,
  alive: true,
  storageFailed: false,
  nowMs: asMillis(0),
  leaseUntil: asMillis(0),
  config: null,
  phase: 'out',
  phaseSyncPoint: 0,
  copy: { after: null, openRequest: null },
  position: 0,
  peers: [],
  lastReport: null,
  keys: new ShortLivedMap(),
  keysWithNewUpdates: [],
  rounds: new ShortLivedMap(),
  lastRound: NO_INVALIDATION_ROUND,
  unsent: [],
  inFlightBytes: 0,
  unsynced: [],
  replies: [],
  lastProbe: 0,
  unconfirmed: [],
  updateCount: 0,
  updateBytes: 0,
  waitingReads: 0,
  counters: { writes: 0, localReads: 0, barriers: 0, barrierReads: 0 },
})

/** Returns the configuration's entry for this incarnation of the server, or null if it is not a member. */
export function selfMember({ config, self, incarnation, alive }: HermesState): Member | null {
  const member = config === null || !alive ? null : findMember(config, self)
  return member?.incarnation === incarnation ? member : null
}

export const isSelfJoining = ({ config, self, incarnation, alive }: HermesState): boolean =>
  alive && config?.joining?.server === self && config.joining.incarnation === incarnation

export const isCurrentPhaseSyncedToDisk = ({ registers, phaseSyncPoint }: HermesState): boolean =>
  registers.durable >= phaseSyncPoint

export const isServing = (state: HermesState): boolean =>
  state.phase === 'serving' && isCurrentPhaseSyncedToDisk(state)

export const hasLease = ({ nowMs, leaseUntil }: HermesState): boolean => nowMs < leaseUntil

/** Begins to track a valid key. */
export function beginTrackingKey(state: HermesState, key: Key, register: TaggedRegister): BusyKey {
  const busy: BusyKey = {
    key,
    register,
    isValid: true,
    round: null,
    invalidatedBy: null,
    invalidatedInRound: NO_INVALIDATION_ROUND,
    invalidSinceMs: state.nowMs,
    reads: [],
    writes: [],
    rmws: [],
    hadRmws: false,
  }
  state.keys.set(key, busy)
  return busy
}

/** Removes and returns the items at the front of a queue for which `isDue` holds. */
export function dequeueWhile<Item>(queue: Item[], isDue: (item: Item) => boolean): Item[] {
  const count = queue.findIndex((item) => !isDue(item))
  return queue.splice(0, count < 0 ? queue.length : count)
}
