import type { ReplicaRecord } from '../../../chain/events.ts'
import {
  decodeStoredSlotMoveState,
  SLOT_HANDOVER_KEY,
  SLOT_MOVE_STATE_KEY,
} from '../../../chain/extensions/slots/slot-records.ts'
import { readsOfQueries } from '../../../chain/read-path.ts'
import type { IncomingSnapshot } from '../../../chain/recovery/snapshot-state.ts'
import {
  isHead,
  isTail,
  localDurableSeq,
  ownMemberRecord,
  type ReadQueryInFlight,
  type Replica,
} from '../../../chain/state.ts'
import {
  awaitsSecondMember,
  type ChainConfig,
  findMember,
  type Member,
} from '../../../protocol/chain-config.ts'
import { isReservedKey } from '../../../protocol/collections.ts'
import type { Entry, KeyWrite } from '../../../protocol/entry.ts'
import { asChainId, asSeq, type ChainId, isSameLogPosition, type LogPosition } from '../../../protocol/ids.ts'
import { subtractRanges } from '../../../protocol/slots.ts'
import { AcknowledgedWrites } from '../rules/acknowledged-writes.ts'
import { checkEntrySurvivesPowerCut } from '../rules/committed-entries.ts'
import {
  checkConfigTransition,
  describeChainConfig,
  findMemberByIncarnation,
} from '../rules/configurations.ts'
import { checkCopiedRows } from '../rules/copied-rows.ts'
import { checkHistoryRecord } from '../rules/history-records.ts'
import { IssuedNumbers } from '../rules/issued-numbers.ts'
import { checkNeighbourInvariants } from '../rules/neighbours.ts'
import { assertInvariant } from '../rules/violation.ts'
import { dumpStoreContent } from '../server/crashable-store.ts'
import { CommittedLog } from './committed-log.ts'
import {
  createObservedReplicaState,
  findNewReadWaitingForTail,
  matchesObservedState,
  type ObservedReplicaState,
  updateObservedState,
} from './observed-replica-state.ts'
import type { InvariantObserverOptions, ObservedCluster, ObservedServer } from './view.ts'

/** One chain: its committed log, its configurations, and its replicas as they were seen last. */
interface ObservedChain {
  readonly log: CommittedLog
  readonly issued: IssuedNumbers
  readonly acknowledged: AcknowledgedWrites
  /** Every configuration that the coordinators committed, by epoch. */
  readonly configs: Map<number, ChainConfig>
  /** Descriptions of the configurations whose epochs the coordinators reused after they had lost data. */
  readonly configsInLostEpochs: Set<string>
  /** The newest configuration. */
  newest: ChainConfig | null
  /** Replicas by server, also those of servers that are down now. */
  readonly seen: Map<string, ObservedReplicaState>
  /**
   * True while the chain is being reset by an operator, which may lose committed entries. It becomes false
   * when a replica serves again.
   */
  isBeingReset: boolean
  /**
   * True from the return of a chain that had a lone member until a replica serves, if entries that only this
   * member had may be lost. That is so if its files were harmed, or if the chain has not waited for it.
   */
  mayLoseLoneEntries: boolean
  /** The newest epoch in which a replica has begun to serve. */
  beganInEpoch: number
  /** Servers that have lost files, and have not served this chain since. */
  readonly wiped: Set<string>
  /** Set once a configuration has removed the whole chain. */
  isRemoved?: true
}

/**
 * Checks the invariants of a chain over all its replicas and all time. It is called after each step or
 * iteration of a server, and checks only what can have changed.
 */
export class ChainInvariantObserver {
  /** Called for each entry when the first replica commits it. */
  onCommitted: (chain: string, entry: Entry) => void = () => {}
  /** Called when a chain goes on after a reset, once the lost entries are removed from its committed log. */
  onReset: (survivor: Replica) => void = () => {}
  /** Called like `onReset` when a chain has lost writes that a lone member had shown, but not acknowledged. */
  onLoneWritesLost: (survivor: Replica) => void = () => {}
  /** The number of pages that each snapshot had when it was last checked. */
  readonly #checkedSnapshots = new WeakMap<IncomingSnapshot, number>()
  readonly #view: ObservedCluster
  readonly #hasSyncDurability: boolean
  readonly #leasesHold: boolean
  readonly #chains = new Map<string, ObservedChain>()

  constructor(view: ObservedCluster, options: InvariantObserverOptions = {}) {
    this.#view = view
    this.#hasSyncDurability = (options.durability ?? 'sync') === 'sync'
    this.#leasesHold = options.leasesHold ?? true
  }

  // Events that are reported to this observer.

  /** Called when the coordinators commit a configuration. Records it, and checks the change. */
  onConfig(before: ChainConfig | null, config: ChainConfig): void {
    const chain = this.#chain(config.chain)
    checkConfigTransition(before, config, chain.isBeingReset)
    // Coordinators that were restored from a backup may repeat the configuration that ends a slot move. Do
    // not compare the data of the two chains again, because the source chain may have deleted its copy by
    // now.
    const isRepeated = JSON.stringify(chain.configs.get(config.epoch)) === JSON.stringify(config)
    chain.configs.set(config.epoch, config)
    // The configuration that removes a chain is not recorded as its newest one. Members that have not
    // received it yet keep working in the previous configuration. That is harmless, because the chain owns no
    // keys.
    if (config.removed) chain.isRemoved = true
    else chain.newest = config
    if (!isRepeated) this.#checkMovedSlots(before, config)
    if (before?.lone !== undefined) this.#noteReturn(chain, before.lone.server, config)
    if (!this.#hasSyncDurability && before !== null) this.#resetLogAfterOutage(chain, before, config)
  }

  /** Sets `mayLoseLoneEntries` if this configuration restores a chain whose lone member was `lone`. */
  #noteReturn(chain: ObservedChain, lone: string, config: ChainConfig): void {
    if (config.histories?.at(-1)?.since !== config.epoch) return
    const store = this.#view.servers.find(({ name }) => name === lone)?.stores?.get(config.chain)
    const hasWaited = config.needsTwoCopies === true || config.wentOnAlone?.epoch !== config.epoch
    chain.mayLoseLoneEntries ||= chain.wiped.has(lone) || store?.wasTamperedWith === true || !hasWaited
  }

  /** Returns how many members a chain has dropped since it was created. */
  dropCount(chain: string): number {
    const lengths = [...this.#chain(chain).configs.values()].map(({ members }) => members.length)
    return lengths.reduce((sum, length, i) => sum + Math.max(0, (lengths[i - 1] ?? 0) - length), 0)
  }

  /** Coordinators that were set back have used an epoch again. The committed log does not change. */
  onConfigInLostEpoch(config: ChainConfig): void {
    this.#chain(config.chain).configsInLostEpochs.add(describeChainConfig(config))
  }

  /**
   * Without `sync`, an outage may lose entries. If a restarted member restores the chain, the committed log
   * is reset to that member's log.
   */
  #resetLogAfterOutage(chain: ObservedChain, before: ChainConfig, config: ChainConfig): void {
    const restorer = config.members.find(
      (one) => one.serving && findMemberByIncarnation(before, one) === null,
    )
    const log = restorer && chain.seen.get(restorer.server)?.replica.log
    if (log === undefined) return
    for (let seq = log.last; seq > log.commit.seq; seq--) {
      const entry = log.entryAt(asSeq(seq))
      if (entry !== null && chain.log.returnTo(entry)) return
    }
    chain.log.returnTo(log.commit)
  }

  /**
   * OneOwner: a chain that receives slots has committed exactly the same data in them as the old owner. The
   * old owner has given the slots up, so its data can no longer change.
   */
  #checkMovedSlots(before: ChainConfig | null, { chain, slots, moved }: ChainConfig): void {
    const gained = before === null ? [] : subtractRanges(slots, before.slots)
    if (gained.length === 0 || moved === undefined) return
    const [oldOwnerContent, newOwnerContent] = [moved.with, chain].map((one) =>
      this.#chain(one).log.contentOf(gained),
    )
    assertInvariant(
      'OneOwner',
      oldOwnerContent === newOwnerContent,
      chain,
      () => `${moved.with} has\n${oldOwnerContent}\nin its slots; ${chain} got\n${newOwnerContent}`,
    )
  }

  /** A server has written this record to its log. Checks its entries, and keeps them until they commit. */
  wrote(server: string, chain: string, record: ReplicaRecord): void {
    const { receivedEntries, replica } = this.#chain(chain).seen.get(server) ?? {}
    if (record.type === 'entries')
      for (const entry of record.entries) {
        if (replica !== undefined) checkRecalled(replica, entry)
        this.#checkHandover(chain, entry)
        receivedEntries?.set(entry.seq, entry)
      }
    else if (record.type === 'reset') receivedEntries?.clear()
    else if (record.type === 'truncate')
      for (const seq of receivedEntries?.keys() ?? []) if (seq > record.to.seq) receivedEntries?.delete(seq)
  }

  /**
   * Checks the invariant HandoverOnOrder. The old chain may give slots up only in an epoch whose
   * configuration orders a handover. The last page of the new chain's copy must come from such an epoch, too.
   */
  #checkHandover(chain: string, { epoch, writes }: Entry): void {
    const { key, value = null } = writes.at(-1) ?? {}
    if (key === SLOT_HANDOVER_KEY) this.#checkHandoverOrdered(chain, epoch)
    const copy =
      key === SLOT_MOVE_STATE_KEY && value !== null ? decodeStoredSlotMoveState({ value }).copy : null
    if (copy?.wholeIn != null) this.#checkHandoverOrdered(copy.from, copy.wholeIn)
  }

  #checkHandoverOrdered(chain: string, epoch: number): void {
    const config = this.#chain(chain).configs.get(epoch)
    const isOrdered = config === undefined || config.moving?.handover === true
    assertInvariant(
      'HandoverOnOrder',
      isOrdered,
      chain,
      () => `it hands slots over in epoch ${epoch}, without an order`,
    )
  }

  /** An operator orders a reset of this chain. Entries that only its former members hold are lost. */
  onResetOrdered(chain: string): void {
    this.#chain(chain).isBeingReset = true
  }

  /** A server tells a client that the write with this version has happened. */
  onAcknowledged(server: ObservedServer, name: ChainId, version: number): void {
    // A lone member does acknowledge a write that replaces a damaged key.
    if (server.stores?.get(name)?.wasTamperedWith) return
    const config = server.replicas?.get(name)?.config ?? null
    this.#chain(name).acknowledged.onAcknowledged(version, config, server.name)
  }

  /** A server has lost some or all of its files. */
  onWiped(server: string): void {
    for (const { wiped } of this.#chains.values()) wiped.add(server)
  }

  /** The committed log of a chain so far. */
  committed(chain: string): CommittedLog {
    return this.#chain(chain).log
  }

  #chain(name: string): ObservedChain {
    let chain = this.#chains.get(name)
    if (chain === undefined) {
      chain = {
        log: new CommittedLog(name),
        issued: new IssuedNumbers(),
        acknowledged: new AcknowledgedWrites(),
        mayLoseLoneEntries: false,
        configs: new Map(),
        configsInLostEpochs: new Set(),
        newest: null,
        seen: new Map(),
        isBeingReset: false,
        beganInEpoch: 0,
        wiped: new Set(),
      }
      this.#chains.set(name, chain)
    }
    return chain
  }

  // Checks.

  /** Called after a step or an iteration of this server. */
  checkAfterEvent(server: ObservedServer): void {
    for (const replica of server.replicas?.values() ?? []) this.#checkReplica(server, replica)
  }

  #checkReplica(server: ObservedServer, replica: Replica): void {
    const chain = this.#chain(replica.chain)
    let seen = chain.seen.get(server.name)
    if (replica.incoming !== null) this.#checkSnapshot(chain, server, replica.incoming)
    if (seen?.replica === replica && matchesObservedState(seen, replica)) return
    if (seen?.replica !== replica) {
      seen = createObservedReplicaState(replica)
      chain.seen.set(server.name, seen)
    }
    // The order matters. The start of serving may shorten the committed log, a commit then extends it, and
    // the later checks compare the replica with the result.
    if (replica.config !== seen.config) this.#checkConfig(chain, seen, replica)
    if (replica.serving && (!seen.serving || replica.incarnation !== seen.incarnation))
      this.#checkStartOfServing(chain, replica)
    if (replica.log.commit.seq !== seen.commit) this.#recordAndCheckCommit(chain, seen, replica)
    if (chain.newest !== null && replica.config?.epoch === chain.newest.epoch) checkTail(chain.log, replica)
    this.#checkReads(chain, seen, replica)
    checkNeighbourInvariants(replica, (name) => chain.seen.get(name)?.replica ?? null)
    updateObservedState(seen, replica)
  }

  /**
   * Checks the rows that a snapshot has copied so far. This is slow, so it is done only when the transfer
   * begins, or resumes after a restart or on a new link, and whenever its number of pages has doubled.
   */
  #checkSnapshot({ log }: ObservedChain, { stores, name }: ObservedServer, incoming: IncomingSnapshot): void {
    if (incoming.nextPage <= 2 * (this.#checkedSnapshots.get(incoming) ?? -1)) return
    this.#checkedSnapshots.set(incoming, incoming.nextPage)
    const store = stores?.get(asChainId(log.chain))
    // A sender with a damaged store may skip a row. The row counts reveal that only when the copy ends.
    const isDamaged = this.#view.servers.some((one) => one.stores?.get(asChainId(log.chain))?.wasTamperedWith)
    if (store !== undefined && !isDamaged)
      checkCopiedRows(dumpStoreContent(store), (seq) => log.at(seq), name)
  }

  /**
   * EpochFence: no replica goes back to an older configuration, and each uses exactly the configuration that
   * the coordinators have committed for its epoch.
   */
  #checkConfig(chain: ObservedChain, seen: ObservedReplicaState, { config, self }: Replica): void {
    if (config === null) return
    const before = seen.config
    assertInvariant(
      'EpochFence',
      before === null || config.epoch > before.epoch,
      self,
      () => `${describeChainConfig(config)} after ${describeChainConfig(before)}`,
    )
    const [obeyed, committed] = [config, chain.configs.get(config.epoch) ?? null].map(describeChainConfig)
    assertInvariant(
      'EpochFence',
      obeyed === committed || chain.configsInLostEpochs.has(describeChainConfig(config)),
      self,
      () => `obeys ${obeyed}; committed is ${committed}`,
    )
  }

  /**
   * HandoffBeforeServing: a replica that begins to serve durably holds every entry that was ever committed.
   */
  #checkStartOfServing(chain: ObservedChain, replica: Replica): void {
    const { log, self, config, incarnation } = replica
    // A joining replica may still receive its predecessor's data and begin to serve after the newest
    // configuration has removed it. That is harmless: it has no lease, and it commits only entries that the
    // other replicas have too.
    if (
      chain.newest !== null &&
      findMemberByIncarnation(chain.newest, { server: self, incarnation }) === null
    )
      return
    assertInvariant(
      'SecondCopyFirst',
      config === null || !awaitsSecondMember(config),
      self,
      () => `serves before a second member does: ${describeChainConfig(config)}`,
    )
    this.#acceptAllowedLoss(chain, replica)
    const { last } = chain.log
    const newest = chain.log.at(last)
    const holdsNewest = newest === null || holdsEntry(replica, newest)
    assertInvariant(
      'HandoffBeforeServing',
      holdsNewest && (!this.#hasSyncDurability || localDurableSeq(replica) >= last),
      self,
      () =>
        `serves from epoch ${config?.epoch} on with ${localDurableSeq(replica)} durable of ${log.last}; ` +
        `committed is up to ${last} of epoch ${newest?.epoch}`,
    )
    chain.wiped.delete(self)
  }

  /**
   * Removes from the committed log the entries that a replica lacks when it begins to serve, if their loss
   * is allowed. It is allowed after an operator's reset, and after a power cut without `sync`. Entries that
   * only a lone member had may be lost with its disk.
   */
  #acceptAllowedLoss(chain: ObservedChain, replica: Replica): void {
    const { config } = replica
    const servesAlone = config?.members.filter(({ serving }) => serving).length === 1
    const wasDown = [...chain.configs.values()].some(
      (one) => one.epoch > chain.beganInEpoch && awaitsSecondMember(one),
    )
    chain.beganInEpoch = Math.max(chain.beganInEpoch, config?.epoch ?? 0)
    const followsReset = servesAlone && chain.isBeingReset
    const followsLossyOutage = (servesAlone || wasDown) && !this.#hasSyncDurability
    const { mayLoseLoneEntries } = chain
    chain.mayLoseLoneEntries = false
    if (!followsReset && !followsLossyOutage) {
      // A member that goes on alone with harmed files promises nothing (see `GuaranteeSuspended`).
      const isOnlyCopyHarmed = servesAlone && chain.wiped.has(replica.self)
      if (mayLoseLoneEntries && !isOnlyCopyHarmed) this.#loseLoneEntries(chain, replica)
      return
    }
    chain.log.forgetAbove(newestSharedSeq(chain, replica))
    chain.acknowledged.onReset()
    chain.isBeingReset = false
    if (followsReset) this.onReset(replica)
  }

  #loseLoneEntries(chain: ObservedChain, replica: Replica): void {
    const { log, acknowledged, issued } = chain
    const keptCount = newestSharedSeq(chain, replica)
    acknowledged.checkKept(keptCount, replica.self)
    const lost = log.forgetAbove(keptCount)
    issued.keepOnlyVersionsOfValues()
    if (lost.some(({ writes }) => writes.length > 0)) this.onLoneWritesLost(replica)
  }

  /** Appends to the committed log the entries that this replica commits first, and checks the others. */
  #recordAndCheckCommit(chain: ObservedChain, seen: ObservedReplicaState, replica: Replica): void {
    const { log, self } = replica
    const upTo = log.commit.seq
    // A replica's commit point may go back only while it is not serving. That happens when it restarts from a
    // snapshot, or when a crash has lost the unsynced log record of its commit point.
    assertInvariant(
      'CleanMeansCommitted',
      upTo > seen.commit || !replica.serving,
      self,
      () => `${replica.chain}: commit ${upTo} after ${seen.commit}`,
    )
    // A server that returns late may have committed entries that a power cut or a reset has lost.
    if (!replica.serving && chain.log.isLost(log.commit)) return
    // Entries that the replica has already trimmed from its log can be taken from `seen.receivedEntries`.
    // Do that only for a serving replica. A joining replica's commit point may be ahead of
    // its log, and that log may still hold entries that the chain has discarded.
    const receivedEntries = replica.serving ? seen.receivedEntries : null
    const from = Math.min(seen.commit, upTo)
    let first: Entry | null = null
    for (let seq = from + 1; seq <= upTo; seq++) {
      const entry = log.entryAt(asSeq(seq)) ?? receivedEntries?.get(seq) ?? null
      if (entry === null) continue
      if (seq > chain.log.last) {
        first ??= entry
        chain.log.push(entry, self)
        chain.acknowledged.onCommitted(entry, replica.config)
        // Without `sync`, a power cut may set a chain back unnoticed.
        if (this.#hasSyncDurability)
          chain.issued.onCommitted(entry, replica.config?.wentOnAlone?.epoch ?? 0, self)
        if (this.#hasSyncDurability) checkHistoryRecord(entry, (before) => chain.log.at(before), self)
        this.onCommitted(replica.chain, entry)
      } else this.#checkSame(chain, entry, self)
    }
    this.#checkPosition(chain, log.commit, self)
    if (first !== null) this.#checkFirstCommit(chain, seen, replica, first)
  }

  /** Checks that an entry that a replica has committed is the same as in the committed log. */
  #checkSame(chain: ObservedChain, entry: Entry, self: string): void {
    assertInvariant('CleanMeansCommitted', chain.log.isSame(entry), self, () => {
      const known = chain.log.at(entry.seq)
      return `calls ${entry.seq} of epoch ${entry.epoch} committed; committed before: that of epoch ${known?.epoch}`
    })
  }

  /**
   * Checks that the epoch and seq of a committed entry match the committed log. Used when the entries
   * themselves are not available, because they were trimmed or came in a snapshot.
   */
  #checkPosition(chain: ObservedChain, position: LogPosition, self: string): void {
    if (position.seq === 0) return
    const known = chain.log.at(position.seq)
    assertInvariant(
      'CleanMeansCommitted',
      known !== null && isSameLogPosition(known, position),
      self,
      () => `commit is ${position.epoch}/${position.seq}; nobody committed that (${known?.epoch ?? 'none'})`,
    )
  }

  /**
   * Checks the first replica that commits an entry. It must be a tail, and the whole chain must hold the
   * entry.
   */
  #checkFirstCommit(chain: ObservedChain, seen: ObservedReplicaState, replica: Replica, first: Entry): void {
    const { self } = replica
    const epochBefore = seen.config?.epoch ?? 0
    const epochNow = replica.config?.epoch ?? 0
    const tailConfigNow = isTail(replica) && replica.serving ? replica.config : null
    // Also consider the configuration at the previous check. The replica may have committed as the tail, and
    // then adopted an epoch in which it is no longer the tail, all in one event-loop iteration.
    const tailConfigBefore = seen.serving && wasTail(seen, self) ? seen.config : null
    const config = tailConfigNow ?? tailConfigBefore
    // Skip the check if we cannot know whether the replica was the tail. It may have passed through an epoch
    // between two of our checks, or may have been the tail until its disk failed just now.
    const mayHaveBeenTailUnseen =
      epochNow > epochBefore + 1 || (replica.storageFailed && epochNow > epochBefore)
    if (config === null && mayHaveBeenTailUnseen) return
    assertInvariant(
      'CleanMeansCommitted',
      config !== null,
      self,
      () => `commits ${first.seq} first, and is not a serving tail of ${describeChainConfig(replica.config)}`,
    )
    const newest = chain.log.at(chain.log.last)
    if (newest === null) return
    // A tail of both epochs may have committed in either, so only the members of both must hold the entry.
    const wasTailInBothEpochs =
      epochNow !== epochBefore && tailConfigBefore !== null && tailConfigNow !== null
    const wasMemberBefore = (member: Member) =>
      tailConfigBefore !== null && findMemberByIncarnation(tailConfigBefore, member) !== null
    const members = config.members.filter(
      (member) =>
        (member.serving || member.server === self) && (!wasTailInBothEpochs || wasMemberBefore(member)),
    )
    if (this.#hasSyncDurability && !chain.isRemoved)
      checkEntrySurvivesPowerCut(newest, self, { members }, (member) =>
        this.#survivesAt(chain, member, newest, config.epoch),
      )
    this.#checkServingMembersHold(chain, newest, self)
  }

  /** Whether a member of this epoch has the entry on disk, or is no longer responsible for keeping it. */
  #survivesAt(chain: ObservedChain, member: Member, entry: Entry, epoch: number): boolean {
    const { server, incarnation } = member
    const replica = chain.seen.get(server)?.replica
    if (replica === undefined || chain.wiped.has(server)) return true
    // A member that has moved to a newer epoch may have discarded its copy. The serving members of the newer
    // epoch are then responsible for the entry.
    const movedOn =
      replica.incarnation === incarnation
        ? !replica.serving && (replica.config?.epoch ?? 0) > epoch
        : chain.newest !== null && chain.newest.epoch > epoch
    if (movedOn) return true
    const observed = this.#view.servers.find(({ name }) => name === server)
    return observed?.durablyHolds === undefined
      ? localDurableSeq(replica) >= entry.seq && holdsEntry(replica, entry)
      : observed.durablyHolds(replica.chain, entry) !== null
  }

  /**
   * Checks the invariant UpdatePropagation: every replica that serves in the newest configuration holds all
   * committed entries. That includes entries that a tail commits while it is still in an older epoch.
   */
  #checkServingMembersHold(chain: ObservedChain, newest: Entry, self: string): void {
    if (chain.newest === null) return
    for (const { server, incarnation } of chain.newest.members) {
      const replica = chain.seen.get(server)?.replica
      if (replica === undefined || !replica.serving || replica.incarnation !== incarnation) continue
      assertInvariant(
        'UpdatePropagation',
        holdsEntry(replica, newest),
        self,
        () =>
          `commits ${newest.seq} of epoch ${newest.epoch}, which ${server} lacks (${replica.log.last}) and serves`,
      )
    }
  }

  /**
   * Checks the invariant ReadUnderLease: once a committed configuration has removed a replica, that replica
   * answers no strong read locally, and lets no new read wait for acks alone.
   */
  #checkReads(chain: ObservedChain, seen: ObservedReplicaState, replica: Replica): void {
    const { counters, self, incarnation } = replica
    const answered = seen.queries !== replica.queries && hasAnsweredReadsByVersionReply(replica, seen.queries)
    const waitsForAcks = findNewReadWaitingForTail(seen, replica)?.newestDirtySeq !== undefined
    if (counters.localReads === seen.localReads && !answered && !waitsForAcks) return
    if (!this.#leasesHold || chain.newest === null) return
    assertInvariant(
      'ReadUnderLease',
      findMemberByIncarnation(chain.newest, { server: self, incarnation }) !== null,
      self,
      () =>
        `incarnation ${incarnation} answers strong reads under its lease; the newest is ${describeChainConfig(chain.newest)}`,
    )
  }

  /**
   * Checks that a tail holds a lease when it answers a version query. The lease of the asking replica does
   * not prove that, because the tail may have been replaced. Call this for each `version-reply` that carries
   * a commit point.
   */
  versionAnswered(replica: Replica): void {
    const { newest, log } = this.#chain(replica.chain)
    checkTail(log, replica)
    if (!this.#leasesHold || newest === null) return
    const { self, incarnation } = replica
    assertInvariant(
      'ReadUnderLease',
      findMemberByIncarnation(newest, { server: self, incarnation }) !== null,
      self,
      () =>
        `incarnation ${incarnation} answers a version query; the newest is ${describeChainConfig(newest)}`,
    )
  }

  /** Checks every log and every clean store as a whole, which is slow. */
  checkWholeState(): void {
    for (const chain of this.#chains.values()) {
      for (const { replicas, name } of this.#view.servers) {
        const replica = [...(replicas?.values() ?? [])].find((one) => one.chain === chain.log.chain)
        if (replica !== undefined) this.#checkLogAndStore(chain, replica, name)
      }
    }
  }

  #checkLogAndStore(chain: ObservedChain, replica: Replica, self: string): void {
    const { log, store } = replica
    // A former member keeps the entries that a reset has lost, until it joins again.
    if (!replica.serving && chain.log.isLost(log.commit)) return
    for (let seq = log.base.seq + 1; seq <= log.commit.seq; seq++) {
      const entry = log.entryAt(asSeq(seq))
      if (entry !== null) this.#checkSame(chain, entry, self)
    }
    this.#checkPosition(chain, log.commit, self)
    if (log.commit.seq === chain.log.last && replica.incoming === null) chain.log.checkStore(store, self)
    const newest = chain.log.at(chain.log.last)
    const member = chain.newest === null ? null : findMember(chain.newest, replica.self)
    if (newest === null || !replica.serving || member?.incarnation !== replica.incarnation) return
    assertInvariant(
      'UpdatePropagation',
      holdsEntry(replica, newest),
      self,
      () => `serves without ${newest.seq}, which is committed`,
    )
  }
}

/**
 * Checks the invariant CleanMeansCommitted at a tail: its commit point includes every entry that was ever
 * committed. So a new tail must commit all that the former tail may have returned to clients, before it
 * answers anything. A tail of an old epoch may know less, but it has no lease and cannot answer.
 */
function checkTail({ last }: CommittedLog, replica: Replica): void {
  if (!replica.serving || !isTail(replica)) return
  assertInvariant(
    'CleanMeansCommitted',
    replica.log.commit.seq >= last,
    replica.self,
    () =>
      `is the tail of ${describeChainConfig(replica.config)} at commit ${replica.log.commit.seq}; committed is up to ${last}`,
  )
}

/**
 * Checks the invariant RecallBeforeAppend: the head appends no write of a key that a client still caches. The
 * head's own deletions of expired keys may hit a delegated key after a jump of its clock, so a deletion is
 * checked only if it comes from a client's session.
 */
function checkRecalled(replica: Replica, { writes, origin, copied }: Entry): void {
  const { delegations } = replica
  if (delegations.count === 0 || !isHead(replica)) return
  // A mirror has no keys of other chains, and does not show a key that has expired.
  const isMirrored = ({ key, value, expiresAtWallMs }: KeyWrite) =>
    copied === undefined &&
    !isReservedKey(key) &&
    (value !== null || expiresAtWallMs === 0) &&
    delegations.has(key)
  const cached = writes.find(
    (write) =>
      isMirrored(write) || ((write.value !== null || origin !== null) && delegations.isCached(write.key)),
  )
  assertInvariant(
    'RecallBeforeAppend',
    cached === undefined,
    replica.self,
    () => `appends a write of ${JSON.stringify(cached?.key)}, which a client still caches`,
  )
}

const wasTail = ({ config, incarnation }: ObservedReplicaState, self: string): boolean => {
  const tail = config?.members.at(-1)
  return tail?.server === self && tail.incarnation === incarnation
}

/** Whether a log has this very entry, or has trimmed it. */
const holdsEntry = ({ log }: Replica, entry: LogPosition): boolean =>
  entry.seq < log.base.seq || log.has(entry)

/**
 * Returns the seq of the newest committed entry that a replica has. That may be less than its last seq,
 * because it may have appended an empty entry at the seq of a lost one.
 */
function newestSharedSeq({ log: committed, seen }: ObservedChain, replica: Replica): number {
  for (let seq = Math.min(committed.last, replica.log.last); seq > 0; seq--) {
    const entry = committed.at(seq)
    if (entry === null) return seq
    // The replica may have committed and trimmed a different entry in the step in which it began to serve.
    const trimmed = seq < replica.log.base.seq ? seen.get(replica.self)?.receivedEntries.get(seq) : undefined
    if (trimmed === undefined ? holdsEntry(replica, entry) : trimmed.epoch === entry.epoch) return seq
  }
  return 0
}

/**
 * Whether the replica has answered reads because of a version reply, since it had the queries `before` in
 * flight. It has if those reads are no longer waiting and the replica still serves. If it has stopped
 * serving, it has refused the reads instead.
 */
function hasAnsweredReadsByVersionReply(replica: Replica, before: readonly ReadQueryInFlight[]): boolean {
  const ended = before.filter((query) => !replica.queries.includes(query))
  // The reply to a barrier needs no lease, and also answers the queries before that barrier.
  const versionQueries = ended.slice(ended.findLastIndex(({ kind }) => kind === 'barrier') + 1)
  // Acks may have answered the other reads, for which no lease is needed any more.
  const read = readsOfQueries(versionQueries).find(
    ({ newestDirtySeq }) => newestDirtySeq === undefined || newestDirtySeq > replica.log.commit.seq,
  )
  if (read === undefined || !replica.serving || ownMemberRecord(replica)?.leaving !== false) return false
  return !replica.waitingReads.includes(read) && !readsOfQueries(replica.queries).includes(read)
}
