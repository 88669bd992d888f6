/** One data server in the exhaustive search: a real replica and its disk, and how both react to an event. */

import type { ReplicaEvent, ReplicaRecord } from '../../../chain/events.ts'
import { DelegationTable } from '../../../chain/extensions/client-caches/delegation-table.ts'
import { createReplica } from '../../../chain/extensions/create-replica.ts'
import { CHAIN_LIMITS } from '../../../chain/extensions/limits.ts'
import { WaitingWriteQueue } from '../../../chain/extensions/waiting-writes/queue.ts'
import type { ChainLimits } from '../../../chain/limits.ts'
import { InMemoryChainLog } from '../../../chain/log.ts'
import { readsOfQueries } from '../../../chain/read-path.ts'
import { orIfDamaged } from '../../../chain/recovery/damage.ts'
import { isHead, isLeaseValid, isTail, ownMemberRecord, type Replica } from '../../../chain/state.ts'
import { type ChainConfig, type CrossChainRecipient, findMember } from '../../../protocol/chain-config.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import type { ReplicaReport, StoredChainData } from '../../../protocol/cluster.ts'
import type { ChangefeedPage, Failure, ReadResult, WriteResult } from '../../../protocol/commands.ts'
import type { Entry } from '../../../protocol/entry.ts'
import {
  asChainId,
  asIncarnation,
  asKey,
  asMillis,
  asSeq,
  type ChainId,
  type RequestId,
  type ServerId,
} from '../../../protocol/ids.ts'
import { ShortLivedMap } from '../../../protocol/short-lived-map.ts'
import { describeStoredData } from '../../../server/data/chain-host/outbox-host.ts'
import { stepWithBrokenRule } from '../../../workbench/sim/broken/broken-replica.ts'
import type { BrokenReplicaBehaviour } from '../../../workbench/sim/broken/rule.ts'
import { deepFreeze } from '../../../workbench/sim/deep-freeze.ts'
import type { StringInterner } from '../../../workbench/sim/interner.ts'
import { CrashableStore, dumpStoreContent } from '../../../workbench/sim/server/crashable-store.ts'
import type { WalRecoveryReplayer } from '../../../workbench/sim/server/recovery-replayer.ts'
import { FAR_FUTURE_MS, StandaloneReplica } from '../../support/bare-replica.ts'
import { type CanonicalRules, serializeCanonically, serializePlainData } from '../canonical.ts'
import type { ProcessStateMachine } from '../process-states.ts'

export const MODEL_CHAIN_ID = asChainId('c0')
export const MODEL_KEY = asKey('k')

/** An event that may happen to one server. */
export type ServerEvent =
  /** The replica handles this event, as the only one in an iteration of its event loop. */
  | { readonly type: 'step'; readonly event: ReplicaEvent }
  | { readonly type: 'sync' }
  | { readonly type: 'flush-store' }
  | { readonly type: 'crash' }
  /** A bit in the key's value flips, and the store meets that row. */
  | { readonly type: 'flip' }
  /** `choice` selects one of the possible contents of the disk after the crash. */
  | { readonly type: 'start'; readonly choice: number }
  /** The coordinator has ended the server's session, and the server has opened a new one. */
  | { readonly type: 'new-session' }
  | { readonly type: 'time'; readonly ms: number }

/** An effect of an event. */
type ServerEffect =
  | {
      readonly type: 'reply'
      readonly request: RequestId
      readonly result: WriteResult | ReadResult | Failure
    }
  | { readonly type: 'report'; readonly report: ReplicaReport }
  /** The replica sends the message with this number to the head of another chain. */
  | {
      readonly type: 'to-chain'
      readonly chain: ChainId
      readonly to: 'head' | 'members'
      readonly packet: number
    }
  /** The replica considers this entry committed. */
  | { readonly type: 'committed'; readonly entry: Entry }

export interface ServerEffects {
  /** `to` is the number of a server, `packet` the number of a message. */
  readonly sends: { readonly to: number; readonly packet: number }[]
  readonly others: ServerEffect[]
  readonly notes: string[]
}

/** Everything that the model reads from one server's state. */
export interface ServerSummary {
  readonly up: boolean
  readonly incarnation: number
  readonly config: ChainConfig | null
  readonly epoch: number
  /** Whether the server is a member of the configuration that it knows. */
  readonly named: boolean
  readonly serving: boolean
  readonly leased: boolean
  /** Whether the server would append a write to its log. */
  readonly takesWrites: boolean
  /** Whether the server would accept a strong read. */
  readonly takesReads: boolean
  /**
   * The commit point at which the server would answer a strong read locally, or -1 if it could not answer by
   * itself.
   */
  readonly answersAt: number
  /** The state of the key's row. It is `hidden` if it is damaged, and the replica does not know that. */
  readonly value: 'absent' | 'sound' | 'damaged' | 'hidden'
  readonly canSync: boolean
  readonly flushes: boolean
  /** Number of possible contents of the disk after a crash. */
  readonly crashChoices: number
  readonly base: number
  /** The log entries after the seq `base`, each written as `epoch/seq`. */
  readonly entries: readonly string[]
  readonly commit: number
  /** Requests of clients that wait at this server. */
  readonly waiting: readonly number[]
  readonly surviving: Pick<WalRecoveryReplayer, 'holds'>
  /**
   * How far the server's log reaches, as the server reports it when it registers with the coordinators. Null
   * if it has no data.
   */
  readonly holds: StoredChainData | null
}

interface ServerOptions {
  readonly ids: readonly ServerId[]
  /** The chain of each server. Default: all belong to `CHAIN`. */
  readonly chains?: readonly ChainId[]
  /**
   * If set, the replica is told after each event that all its log records are durable. With `sync` they
   * really are on the disk; with `memory` they are not yet. If not set, each disk sync is a separate event.
   */
  readonly durability?: 'sync' | 'memory'
  readonly limits: Partial<ChainLimits>
  /**
   * If false, no server ever restarts. Only the synced part of a dead server's disk is then kept in its
   * state, because the checks need nothing else.
   */
  readonly restarts: boolean
  /** The protocol rule that is disabled in every server. */
  readonly broken: BrokenReplicaBehaviour
  readonly packets: StringInterner<ChainMessage | null>
}

/** Time passes in steps of this length, each followed by a tick. */
export const TIME_STEP_MS = 250
/** The initial clock value. It is so late that a timestamp that was never set counts as long ago. */
const BEGINNING_MS = 10_000

/**
 * Rules for serializing a replica, so that equivalent states get the same text. They skip what cannot affect
 * the replica's behaviour: counters, a look-up cache, the constant limits, and the measured delay between
 * neighbours (only bounded-age reads use it, and this model has none).
 *
 * A timestamp is written as its age. Once its timeout has passed, a greater age makes no difference, so the
 * age is capped at the timeout. Some timeouts are checked only at the next tick, when the age is one time
 * step greater, so their cap is one step lower. `test/explore/chain.full.test.ts` compares runs with and
 * without these rules.
 */
function rulesAt(nowMs: number): CanonicalRules {
  const { retryMs, heartbeatMs, stallMs, queryGapMsMin } = CHAIN_LIMITS
  const age = (limitMs: number) => (at: unknown) => Math.min(limitMs, nowMs - Number(at))
  const ageAtTick = (limitMs: number) => age(Math.max(0, limitMs - TIME_STEP_MS))
  return {
    properties: {
      counters: 'skip',
      selfCache: 'skip',
      hopMs: 'skip',
      groupCommit: 'skip', // no head collects writes here
      confirmedAt: 'skip', // it matters only for a measured distance
      limits: 'skip',
      hooks: 'skip',
      includes: 'skip', // the filter of a recount follows from its name
      progress: 'skip', // the progress of a slot move is never reported here
      cleanShift: 'skip', // derived from the log and the store
      programRunner: 'skip', // this model runs no scripts or other programs
      store: 'skip', // the disk is serialized separately
      nowMs: 'skip',
      wallMs: 'skip',
      leaseUntil: (until) => nowMs < Number(until),
      pausedUntil: (until) => Math.max(0, Number(until) - nowMs),
      gathersUntil: (until) => nowMs < Number(until),
      requestedAt: ageAtTick(retryMs),
      askedAt: age(queryGapMsMin),
      beganAt: age(retryMs * 8), // a round of a join
      committedAt: age(retryMs * 2),
      // A request for the data of moving slots is checked for a timeout after every event, not only at ticks.
      // So it needs `age` instead of `ageAtTick`.
      pageRequest: (value) => {
        const request = value as Replica['slots']['pageRequest']
        return request === null ? null : [request, age(retryMs)(request.askedAt)]
      },
      heardAt: ageAtTick(stallMs), // `stallMs` is its longest timeout
      progressAt: ageAtTick(retryMs * 8),
      sentAt: age(heartbeatMs),
      ackedAt: age(heartbeatMs),
      since: age(stallMs),
      leavingSince: (at) => (at === null ? null : age(retryMs * 4)(at)),
      clientSessions: 'skip', // no session expires here, and the rest follows from the log
      background: 'skip', // no key expires here, and no collection is deleted
      collections: 'skip',
      searchCursor: 'skip',
      hasExpiringKeys: 'skip',
      deletions: 'skip', // only Redis's WATCH asks for them
      readsAwaitingVerdict: 'skip',
      changefeed: 'skip', // no client watches here
    },
    open: (value) => {
      if (value instanceof InMemoryChainLog) return openLog(value)
      if (value instanceof WaitingWriteQueue) return value.all
      if (value instanceof ShortLivedMap) return new Map(value)
      // No client of this model caches keys, so the table of delegations (permissions to cache) should be
      // empty. For any other object, return undefined, which makes the serializer throw.
      return value instanceof DelegationTable && value.count === 0 ? {} : undefined
    },
  }
}

/**
 * Returns the content of a log as plain data, for serializing. The indexes of dirty keys follow from the
 * entries, but are included anyway.
 */
const openLog = (log: InMemoryChainLog) => ({
  base: log.base,
  commit: log.commit,
  entries: entriesOf(log),
  bytes: [log.retainedBytes, log.dirtyBytes],
  dirty: [...log.dirtyKeys()].map((key) => [key, log.dirtyVersions(key)?.map(({ seq }) => seq) ?? null]),
})

function entriesOf(log: InMemoryChainLog): Entry[] {
  const entries: Entry[] = []
  for (let seq = log.base.seq + 1; seq <= log.last; seq++) {
    const entry = log.entryAt(asSeq(seq))
    if (entry !== null) entries.push(entry)
  }
  return entries
}

/**
 * Removes timestamps from messages, so that otherwise equal states are merged. The timestamps only measure
 * the delay between neighbours.
 */
const withoutTime = (message: ChainMessage): ChainMessage => {
  if (message.type === 'append') return { ...message, sentAt: asMillis(0) }
  return message.type === 'ack' ? { ...message, echo: asMillis(-1) } : message
}

export function serverMachine(
  options: ServerOptions,
): ProcessStateMachine<ExploredServer, ServerEvent, ServerEffects, ServerSummary> {
  return {
    create: (root) => new ExploredServer(options, root),
    apply: (node, event) => node.apply(event),
    canonical: (node) => {
      const { replica, log, store, incarnation, flushes } = node
      // The disk's log need not be part of the state. No server restarts, so the log is never read, and with
      // `sync` it has no unsynced records.
      if (options.durability === 'sync' && !options.restarts)
        return serializeCanonically(
          replica && { replica, stored: dumpStoreContent(store) },
          rulesAt(node.nowMs),
        )
      // This server is dead and will never restart. Keep only what the checker reads: its `incarnation`, and
      // the entries that survive a power cut (`surviving`).
      if (replica === null && !options.restarts) {
        const { epochs, base } = log.surviving
        return serializePlainData({ dead: [...epochs], base, incarnation })
      }
      const disk = {
        records: log.records,
        durable: log.durablePosition,
        incarnationStart: log.incarnationStart,
        stored: [dumpStoreContent(store), store.hasUnflushed ? dumpStoreContent(store.flushed) : 'same'],
      }
      return serializeCanonically(
        { replica, disk, incarnation, flushes, damage: [store.damage, store.hasUnflushedRepairs] },
        rulesAt(node.nowMs),
      )
    },
    summarize: (node) => summarize(node, options.broken),
  }
}

/** A replica whose effects are collected as data, for the model to carry out. */
export class ExploredServer extends StandaloneReplica<CrashableStore> {
  nowMs = BEGINNING_MS
  readonly #options: ServerOptions
  #effects: ServerEffects = { sends: [], others: [], notes: [] }

  constructor(options: ServerOptions, root: number) {
    const { ids, chains, limits, broken } = options
    const self = ids[root]
    if (self === undefined) throw new RangeError(`there is no server ${root}`)
    super({
      chain: chains?.[root] ?? MODEL_CHAIN_ID,
      self,
      limits,
      store: new CrashableStore(),
      core: (given) => {
        const replica = createReplica(given)
        return { replica, step: (event, out) => stepWithBrokenRule(broken, replica, deepFreeze(event), out) }
      },
    })
    this.#options = options
    this.store.onApply = (entry) => this.#effects.others.push({ type: 'committed', entry })
    this.start()
  }

  apply(event: ServerEvent): ServerEffects {
    this.#effects = { sends: [], others: [], notes: [] }
    this.#onEvent(event)
    if (this.#options.durability !== undefined) this.#countAsDurable()
    return this.#effects
  }

  #onEvent(event: ServerEvent): void {
    const { log, store } = this
    switch (event.type) {
      case 'step':
        return this.iterate([event.event])
      case 'sync': {
        log.syncNext()
        const durable = log.durableEvent()
        return durable === null ? undefined : this.iterate([durable])
      }
      case 'flush-store':
        store.seal()
        store.flushSealed()
        for (; this.flushes > 0; this.flushes--) this.iterate([{ type: 'store-flushed' }])
        return
      case 'crash':
        if (!this.#options.restarts) log.forget(0)
        return this.crash()
      case 'flip':
        store.damageRow('item', MODEL_KEY)
        orIfDamaged(() => store.get(MODEL_KEY), null)
        return this.iterate([])
      case 'start': {
        const { records, batches } = crashChoices(this)[event.choice] ?? { records: 0, batches: 1 }
        log.forget(records)
        store.seal()
        store.forget(batches)
        return this.start()
      }
      case 'new-session':
        this.incarnation = asIncarnation(this.incarnation + 1)
        this.iterate([{ type: 'session-lost' }])
        this.iterate([{ type: 'incarnation', incarnation: this.incarnation }])
        return this.iterate([{ type: 'lease', untilMs: FAR_FUTURE_MS }])
      case 'time':
        this.nowMs += event.ms
        return this.iterate([{ type: 'tick' }])
      default:
        return event satisfies never
    }
  }

  #countAsDurable(): void {
    const { log, replica } = this
    for (let told = -1; replica !== null && told < log.lastPosition;) {
      told = log.lastPosition
      if (this.#options.durability === 'sync') log.onSynced(told)
      const durable = log.durableEvent(told)
      if (durable !== null && durable.position.seq > replica.walDurable) this.iterate([durable])
    }
  }

  protected get clock() {
    return { nowMs: this.nowMs, wallMs: this.nowMs }
  }

  protected override append(record: ReplicaRecord): void {
    super.append(deepFreeze(record))
  }

  send(to: ServerId, message: ChainMessage): void {
    this.#effects.sends.push({ to: this.#options.ids.indexOf(to), packet: this.#packetOf(message) })
  }

  sendToChain(chain: ChainId, to: CrossChainRecipient, message: ChainMessage): void {
    if (typeof to === 'object') this.send(to.server, message)
    else this.#effects.others.push({ type: 'to-chain', chain, to, packet: this.#packetOf(message) })
  }

  #packetOf(message: ChainMessage): number {
    const { broken, packets } = this.#options
    const plain = deepFreeze(withoutTime((this.replica && broken.sends?.(this.replica, message)) ?? message))
    return packets.id(serializePlainData(plain), plain)
  }

  hasSyncPolicy(): boolean {
    return this.#options.durability !== 'memory'
  }

  reply(request: RequestId, result: WriteResult | ReadResult | ChangefeedPage | Failure): void {
    if (result.type === 'changes') throw new Error('nobody watches here')
    this.#effects.others.push({ type: 'reply', request, result })
  }

  report(report: ReplicaReport): void {
    this.#effects.others.push({ type: 'report', report })
  }

  note(text: string): void {
    this.#effects.notes.push(text)
  }
}

/**
 * Lists the disk states that a crash may leave: any prefix of the unsynced log, with or without the store's
 * unflushed writes.
 */
function crashChoices({ log, store }: ExploredServer): { records: number; batches: number }[] {
  const choices: { records: number; batches: number }[] = []
  for (let records = 0; records <= log.unsynced; records++) {
    choices.push({ records, batches: 1 })
    if (store.hasUnflushed) choices.push({ records, batches: 0 })
  }
  return choices
}

function summarize(node: ExploredServer, { ignoresLease }: BrokenReplicaBehaviour): ServerSummary {
  const { replica, log, incarnation } = node
  const surviving = log.surviving
  const down = {
    up: false,
    incarnation,
    config: null,
    epoch: 0,
    named: false,
    serving: false,
    leased: false,
    takesWrites: false,
    takesReads: false,
    answersAt: -1,
    value: 'absent' as const,
    canSync: false,
    flushes: false,
    crashChoices: crashChoices(node).length,
    base: 0,
    entries: [],
    commit: 0,
    waiting: [],
    surviving,
    holds: null,
  }
  if (replica === null) return down
  const member = ownMemberRecord(replica)
  const takesReads = replica.serving && member !== null && !member.leaving
  const mayAnswer = isLeaseValid(replica) || ignoresLease === 'always'
  const clean = isTail(replica) || !replica.log.isDirty(MODEL_KEY)
  return {
    ...down,
    up: true,
    config: replica.config,
    epoch: replica.config?.epoch ?? 0,
    named: replica.config !== null && configIncludesServer(replica.config, node.id),
    serving: replica.serving,
    leased: isLeaseValid(replica),
    takesWrites: isHead(replica) && replica.serving,
    takesReads,
    answersAt: takesReads && mayAnswer && clean ? replica.log.commit.seq : -1,
    value: stateOfValue(node, replica),
    canSync: log.canSync,
    flushes: node.flushes > 0,
    base: replica.log.base.seq,
    entries: entriesOf(replica.log).map(({ epoch, seq }) => `${epoch}/${seq}`),
    commit: replica.log.commit.seq,
    waiting: waitingOf(replica),
    holds: describeStoredData(replica),
  }
}

function stateOfValue({ store }: ExploredServer, { damagedRows }: Replica): ServerSummary['value'] {
  if (store.damage === null) return store.hasRow(MODEL_KEY) ? 'sound' : 'absent'
  return damagedRows.has(MODEL_KEY) ? 'damaged' : 'hidden'
}

export const configIncludesServer = (config: ChainConfig, server: ServerId): boolean =>
  findMember(config, server) !== null || config.joining?.server === server

function waitingOf(replica: Replica): number[] {
  const reads = [...replica.waitingReads, ...replica.readsAwaitingCatchUp, ...readsOfQueries(replica.queries)]
  const parkedReads = replica.parkedReads.map(({ read }) => read)
  const writes = replica.waitingWrites.all.map(({ write }) => write)
  return [...reads, ...parkedReads, ...writes, ...replica.writesAwaitingCommit].map(({ request }) => request)
}
