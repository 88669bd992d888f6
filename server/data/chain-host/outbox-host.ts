import { trimLogToBytes } from '../../../chain/commit.ts'
import type {
  CacheDelegationHolder,
  LogReadEvent,
  ReplicaEvent,
  ReplicaOutbox,
  ReplicaRecord,
  ResumedRequestEvent,
} from '../../../chain/events.ts'
import type { EndedRecall } from '../../../chain/extensions/client-caches/cache-events.ts'
import { awaitsDifferingKeys } from '../../../chain/extensions/scrub/scrub.ts'
import type { ScrubConditions } from '../../../chain/extensions/scrub/scrub-state.ts'
import { hasCorruptLog } from '../../../chain/recovery/decode-failures.ts'
import {
  buildCheckpointRecords,
  discardDamagedData,
  restoreReplica,
} from '../../../chain/recovery/restore.ts'
import { isHead, type Replica } from '../../../chain/state.ts'
import { type CrossChainRecipient, findMember, servingMembers } from '../../../protocol/chain-config.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import { desiredChainLength, type ReplicaReport } from '../../../protocol/cluster.ts'
import { CodecError } from '../../../protocol/codec/field-reader.ts'
import type { Entry } from '../../../protocol/entry.ts'
import {
  asEpoch,
  asKey,
  type ChainId,
  type Epoch,
  type Key,
  type LogPosition,
  NO_EPOCH,
  NO_SEQ,
  type RequestId,
  type RowId,
  type Seq,
} from '../../../protocol/ids.ts'
import type { SetAsideCause } from '../../../storage/damage-files.ts'
import { BaseHost, type MessageCodec, type ProtocolEvent } from '../hosting/base-host.ts'
import type { ReplicaHostOptions } from '../hosting/host-options.ts'
import type { ReplicaHost } from '../hosting/replica-host.ts'

/** The events that only a replica from chain/ handles. */
type OwnEvent = ResumedRequestEvent | LogReadEvent | Extract<ReplicaEvent, { type: 'damaged-row' }>
export type ChainHostEvent = ProtocolEvent<ChainMessage> | OwnEvent

/** Damaged data is deleted only if at least this many other servers have the chain. */
const COPIES_BEFORE_DISCARD_MIN = 2

/** Passes the chain's messages through unchanged, because the codec between servers already knows them. */
const CHAIN_MESSAGES: MessageCodec<ChainMessage> = {
  pack: (message) => message,
  unpack: (message) => {
    if (message.type === 'encoded') throw new CodecError('a chain received a message of another protocol')
    return message
  },
}

/**
 * Hosts a `Replica` from chain/ in a server. It gives the replica its events, performs its effects as its
 * `ReplicaOutbox`, and describes its state to the server. It also tells the server when readers need the
 * lease, and discards damaged data that other servers have replaced. Primary/backup uses this class too.
 */
export abstract class ChainOutboxHost extends BaseHost<ChainMessage, OwnEvent> implements ReplicaOutbox {
  abstract readonly replica: Replica
  /** Whether the replica has had a reader in this iteration for which the server must keep its lease. */
  #needsLease = false
  /** Whether a reader has asked this replica, as the head, for a delegation in this iteration. */
  #hasCachingReader = false
  /** Whether damaged data has been discarded, and the store has not yet written that to the disk. */
  #isDiscarding = false
  /** Whether `isStoreBehind` has paused the replica, which then needs a flush when a batch is written. */
  #awaitsStore = false
  /** The setting `history`, and its prefixes as keys. */
  #history: { setting?: readonly string[] | undefined; prefixes: readonly Key[] } = { prefixes: [] }

  constructor(options: ReplicaHostOptions) {
    super(options, CHAIN_MESSAGES)
  }

  /** Passes an event on. It also notes readers, counts snapshot bytes, and may discard damaged data. */
  override step(event: ChainHostEvent): void {
    if (needsLease(event, this.replica)) this.noteReader()
    if (event.type === 'message' && event.message.type === 'snapshot-page')
      this.server.space.spend(event.message.rows.contentBytes)
    if (asksForDelegation(event) && isHead(this.replica)) this.#hasCachingReader = true
    super.step(event)
    if (event.type !== 'tick') return
    if (this.replica.damage !== null || this.replica.damagedRows.size > 0) this.#discardIfReplaced()
  }

  onDamagedRow(row: RowId, reason: string): void {
    const { damagedRows } = this.replica
    if (damagedRows.has(row)) return
    this.run({ type: 'damaged-row', row, reason })
    // Request a flush only if the row has just been marked as damaged. A flush may itself read the row, such
    // as the record of a slot move. If each such read requested another flush, the flushes would never end.
    if (damagedRows.has(row)) this.scheduleFlush()
  }

  /**
   * Deletes damaged data that will not be rebuilt, because the chain has enough members on other servers.
   * Otherwise the store would stay marked as damaged for ever.
   */
  #discardIfReplaced(): void {
    const { replica, server } = this
    if (this.#isDiscarding || !this.#isReplaced()) return
    // Only single rows are damaged. Mark the whole store first, so that a later tick discards it.
    if (replica.damage === null) return this.reportDamage('a row is damaged, and only members repair rows')
    // This store may have the only good copy of a key on which the members differ. Wait to learn those keys.
    if (awaitsDifferingKeys(replica)) return
    this.#isDiscarding = true
    discardDamagedData(replica, this)
    this.store
      .flush()
      .then(
        () => {
          this.#isDiscarding = false
          // If the replica has begun to join again meanwhile, it stays marked until it has been rebuilt.
          if (!this.#isReplaced() || replica.incoming !== null || replica.log.last > NO_SEQ) return
          replica.damage = null
          server.damage.forget(this.chain)
        },
        (error) => server.failStorage(error),
      )
      .catch(server.environment.onBug)
  }

  /** Whether other servers serve the chain with all the members that it wants, and no server is joining. */
  #isReplaced(): boolean {
    const { server } = this
    const options = server.environment.savedState?.options
    if (!options) return false
    const wantedMemberCount = Math.max(COPIES_BEFORE_DISCARD_MIN, desiredChainLength(options, this.chain))
    const { members = [], joining = null, epoch = NO_EPOCH } = this.config ?? {}
    // A configuration from the disk may be outdated. Trust it only if it is newer than the last epoch in
    // which this server was a member.
    if (epoch <= this.store.meta.memberEpoch) return false
    const areAllServingElsewhere = members.every((member) => member.serving && member.server !== server.id)
    return areAllServingElsewhere && joining === null && members.length >= wantedMemberCount
  }

  /** Records a reader. The next flush then tells the server to keep its lease. */
  protected noteReader(): void {
    this.#needsLease = true
  }

  override flush(): void {
    if (this.#needsLease) this.server.options.onReader?.(this.#hasCachingReader)
    this.#needsLease = false
    this.#hasCachingReader = false
    super.flush()
  }

  /** Describes the data on this replica's disk (see `describeStoredData`). */
  get held(): ReplicaHost['held'] {
    const held = describeStoredData(this.replica)
    const mayLackWrites = held?.damage !== undefined && this.server.damage.hasLostFiles(this.chain)
    return mayLackWrites ? { ...held, mayLackWrites } : held
  }

  get writesOrdered(): number {
    return this.replica.counters.writes
  }

  get loggedBytes(): number {
    const { addedBytes, dirtyBytes } = this.replica.log
    return addedBytes - dirtyBytes
  }

  get uncommittedBytes(): number {
    return this.replica.log.dirtyBytes
  }

  *uncommittedEntries(): Generator<Entry, void> {
    const { log } = this.replica
    // Stop before an unreadable entry, because the entries after it may depend on its writes.
    const upTo = Math.min(log.last, (this.held?.unreadable ?? Infinity) - 1)
    for (const entries of log.batchesAfter(log.commit.seq, upTo)) yield* entries
  }

  retain(bytesMax: number): void {
    trimLogToBytes(this.replica, bytesMax)
  }

  restore(records: readonly ReplicaRecord[]): void {
    restoreReplica(this.replica, records, this)
    this.server.environment.retainedLog?.onRestored(this.chain, this.replica.log.lastPosition)
  }

  readLog(range: { readonly after: Seq; readonly upTo: Seq }): void {
    const { environment, replicas } = this.server
    environment.retainedLog
      ?.read(this.chain, range)
      .then((batches) => {
        if (replicas.atPresentTime(this.chain) === this) this.step({ type: 'log-read', batches })
      })
      .catch(environment.onBug)
  }

  checkpointRecords(): readonly ReplicaRecord[] | null {
    return buildCheckpointRecords(this.replica)
  }

  sendToChain(chain: ChainId, to: CrossChainRecipient, message: ChainMessage): void {
    this.server.peers.sendToChain(chain, to, message)
  }

  setStoreAside(cause: SetAsideCause, entries?: readonly Entry[]): boolean {
    return this.server.damage.setAside(this.chain, cause, entries)
  }

  isMarkedByOperator(): boolean {
    return this.server.damage.isMarkedByOperator(this.chain)
  }

  /**
   * Whether the scrub is left to the replica's protocol. This is false only if the chain serves without this
   * replica. The server then checks the replica's rows by themselves. That check must not run while the chain
   * is down: the replica would forget the rows on which the members' votes were tied, and it may be the only
   * replica that knows of them.
   */
  get scrubsItself(): boolean {
    const { config, self } = this.replica
    return config === null || findMember(config, self) !== null || servingMembers(config).length === 0
  }

  get scrubConditions(): ScrubConditions {
    return this.server.scrubs
  }

  reportDamage(reason: string): void {
    this.server.damage.report(this.chain, reason)
  }

  reportRepair(): void {
    this.server.damage.onRepaired(this.chain)
  }

  /**
   * Whether the replica must pause until its store has written more, because the disk is slow or short of
   * space. If so, this also arranges a flush of the replica for when the store has written a batch. One
   * waiting batch is normal, because it is filled while the previous one is written.
   */
  isStoreBehind(): boolean {
    this.#awaitsStore = this.store.waitingBatchCount > 1 || this.server.space.mustPause
    return this.#awaitsStore
  }

  override onStoreFlushed(applied: LogPosition, memberEpoch: Epoch): void {
    super.onStoreFlushed(applied, memberEpoch)
    if (this.#awaitsStore) this.scheduleFlush()
  }

  /** Reports the state of a row's repair to the operator, and starts to write the store to the disk. */
  reportRow(row: RowId, state: 'damaged' | 'repaired' | 'replaced'): void {
    this.server.damage.onRowRepair(this.chain, row, state)
    this.store.flush().catch((error) => this.server.failStorage(error))
  }

  hasSyncPolicy(): boolean {
    return this.server.durability.policy === 'sync'
  }

  defer(event: ResumedRequestEvent): void {
    this.later(event.request, () => this.step(event))
  }

  recall(holder: CacheDelegationHolder, key: Key): void {
    this.server.delegations.recall(holder, this.chain, key)
  }

  historyPrefixes(): readonly Key[] {
    const setting = this.server.environment.savedState?.options?.history
    if (setting !== this.#history.setting) {
      const prefixes = setting?.map(keyFromText) ?? []
      const isSame = JSON.stringify(setting) === JSON.stringify(this.#history.setting)
      this.#history = { setting, prefixes: isSame ? this.#history.prefixes : prefixes }
    }
    return this.#history.prefixes
  }

  cpuShareForMirrors(): number {
    return this.server.delegations.cpuShareOfEachHead
  }

  onRecallsOpen(): void {
    this.server.delegations.onRecallsOpen()
  }

  onRecallEnded(recall: EndedRecall): void {
    this.server.delegations.onRecallEnded(recall)
  }

  onWriteHeld(request: RequestId): void {
    this.server.native.onHeld(request)
  }

  report(report: ReplicaReport): void {
    this.server.options.onReport(this.chain, report)
  }
}

const keyFromText = (text: string): Key => asKey(String.fromCharCode(...new TextEncoder().encode(text)))

const asksForDelegation = (event: ChainHostEvent): boolean =>
  event.type === 'read'
    ? event.holder !== undefined
    : event.type === 'changes' && event.sender?.mayDelegate === true

/** Whether an event shows that the replica has a reader for which the server must keep its lease. */
function needsLease(event: ChainHostEvent, replica: Replica): boolean {
  if (event.type === 'read') return event.options.consistency.type !== 'eventual'
  if (event.type === 'message')
    return event.message.type === 'version-query' || event.message.type === 'slots-query'
  return event.type === 'changes' || (event.type === 'tick' && replica.changefeed.requests.count > 0)
}

/**
 * Describes the replica's data on disk. The server puts this into its registration, so that the manager can
 * restart the chain from it. Returns null if the replica is empty and never served, or if its snapshot is
 * incomplete.
 */
export function describeStoredData(replica: Replica): ReplicaHost['held'] {
  const { store, log, incoming, damage, servedAs } = replica
  // Either epoch may be missing. A chain that was never written has no entry. After a power cut, a new member
  // may have lost the record of its membership, but it still has the entries that it confirmed.
  const epoch = asEpoch(Math.max(store.meta.memberEpoch, log.lastPosition.epoch))
  if (epoch === NO_EPOCH || incoming !== null) return null
  return {
    epoch,
    last: log.last,
    lastEpoch: log.lastPosition.epoch,
    commit: log.commit.seq,
    ...(hasCorruptLog(replica) && { unreadable: replica.decodeFailure?.seq ?? NO_SEQ }),
    ...(damage !== null && { damage }),
    ...(servedAs !== null && { servedAs }),
  }
}
