/**
 * Reads the change feed while a Redis client needs it for keyspace events or client-side caching. A proxy
 * reads the feed of all chains. Any other server reads the feed of the chains whose reads it answers.
 *
 * A silent feed does not prove that nothing has changed, because its replica may be cut off or far behind. So
 * this module also sends a strong read (a *probe*) to each chain twice a second. When the feed reaches the
 * commit point of that read, it has delivered every change that was acknowledged before the read began. The
 * chain is then *confirmed* up to that time. Each `KeyChangeConsumer` reacts when the last confirmation is
 * too old.
 */

import type { ChangeFeedItem } from '../../../client/chain-feed.ts'
import { ChangeFeed } from '../../../client/change-feed.ts'
import { sleep } from '../../../client/sleep.ts'
import { type ChainConfig, hasNeverOwnedSlots, lastSlotMoveNumber } from '../../../protocol/chain-config.ts'
import type { ChangefeedPage, ReadResult } from '../../../protocol/commands.ts'
import { StoreError } from '../../../protocol/errors.ts'
import { asKey, asMillis, type ChainId, type Key } from '../../../protocol/ids.ts'
import { KEY_EVENTS_CHANGE_KEY } from '../../../protocol/key-events.ts'
import { GREATEST_KEY } from '../../../protocol/limits.ts'
import { supportsFeature } from '../../../protocol/replication.ts'
import {
  ALL_SLOTS,
  mergeRanges,
  rangesContainRanges,
  rangesContainSlot,
  SLOT_COUNT,
  type SlotRange,
  slotOfKey,
  subtractRanges,
} from '../../../protocol/slots.ts'
import type { EventLoop, TimerHandle } from '../../../protocol/timers.ts'
import {
  callStoreAsPromise,
  createLiveClusterMapForScan,
  findChainConfig,
  ownedSlotRanges,
} from '../routing/client-adapter.ts'
import type { RedisStore } from '../routing/redis-store.ts'
import type { RedisClusterTopology } from '../routing/topology.ts'

export interface KeyChangeConsumer {
  /** Whether any client needs the changes now. */
  readonly needsChanges: boolean
  /** An estimate of the steps needed to deliver one change to all clients. If absent, that work is small. */
  readonly fanOut?: number
  /** Set if `onChanges` also wants the keyspace events of each entry, which come before its changes. */
  readonly wantsEvents?: true
  /** Receives committed changes. The changes of one key arrive in order. */
  onChanges(items: readonly ChangeFeedItem[]): void
  /**
   * Called when some changes of `chain` will never be delivered. Null means that any chain may be affected.
   */
  onLost(chain: ChainId | null): void
  /**
   * Called when the change feed begins to cover more hash slots.
   * @param added - the chain of these slots, if we have only just begun to follow that chain and so have
   * missed its earlier changes. Otherwise null.
   */
  onBegun(added: ChainId | null): void
  /**
   * Called ten times a second, so that the consumer can check how long the change feed has been unconfirmed
   * (`unconfirmedMs`).
   */
  onTick(): void
}

/** Records up to which time the change feed of one chain is known to have delivered every change. */
interface Progress {
  confirmedAtMs: number
  /**
   * The current probe: a strong read that finds out the chain's commit point `at`. It stays here until the
   * change feed has reached that point. `at` is null while the read is in flight.
   */
  probe: { readonly beganAtMs: number; at: number | null } | null
  nextProbeAtMs: number
}

interface FollowerServices {
  readonly store: RedisStore
  readonly topology: RedisClusterTopology
  /** Whether this server is a proxy. */
  readonly proxies: boolean
  readonly environment: EventLoop
  readonly onBug: (error: unknown) => void
}

const TICK_MS = 100
const PROBE_INTERVAL_MS = 500
/**
 * The longest time that a request for changes waits at the replica. If new log entries contain no visible
 * change, the feed moves past them only when this wait ends.
 */
const WAIT_MS = asMillis(500)
const RETRY_MS = 20
/** Longest time that a new consumer waits for the feed to begin. */
const BEGIN_TIMEOUT_MS = 2_000
/**
 * The feed keeps running for this long without consumers, so that a client that reconnects finds it running.
 */
const LINGER_MS = 5_000
/** The maximum number of changes that are delivered in one batch. */
const CHANGES_PER_BATCH_MAX = 100
/**
 * Limits the work for one batch of changes. If the estimated steps for delivering a batch exceed this number,
 * the batch gets fewer changes.
 */
const BATCH_STEPS = 20_000
const EMPTY_PREFIX = asKey('')

export class ChangeFollower {
  readonly consumers: KeyChangeConsumer[] = []
  /** False in a cluster whose replication protocol has no change feed. */
  readonly isSupported: boolean
  readonly #services: FollowerServices
  #feed: ChangeFeed | null = null
  #ticker: TimerHandle | null = null
  /** The last time at which a consumer needed the changes. */
  #neededAtMs = 0
  readonly #progress = new Map<ChainId, Progress>()
  /**
   * The hash slots whose changes the feed delivers. A slot stays in this list when it moves to another chain.
   */
  #followedSlots: readonly SlotRange[] = []
  /**
   * For each hash slot, the version that the change feed has reached. Changes up to that version were already
   * delivered, or happened before the feed started.
   */
  readonly #versionBySlot = new Float64Array(SLOT_COUNT)
  /**
   * The chains that already existed before the change feed covered all slots. Any other chain was created
   * later, so all of its changes must be delivered.
   */
  readonly #oldChains = new Set<ChainId>()
  /**
   * True while a change has been read from the feed but not delivered yet, because the delivery waits for the
   * scheduler.
   */
  #hasUndeliveredChange = false
  /** The time after which `untilBegun` no longer waits. */
  #beginByMs = 0
  #waiting: (() => void)[] = []
  #closed = false

  constructor(services: FollowerServices) {
    this.#services = services
    this.isSupported = supportsFeature(services.store.view.protocol, 'changes')
  }

  /** Starts to follow the changes, unless that is already running. */
  begin(): void {
    this.#neededAtMs = this.#nowMs
    if (this.#ticker !== null || this.#closed) return
    this.#beginByMs = this.#nowMs + BEGIN_TIMEOUT_MS
    this.#ticker = this.#services.environment.timers.every(TICK_MS, () => this.#onTick())
    this.#probeChains()
  }

  /**
   * Starts to follow the changes. The promise resolves when all later changes are certain to be delivered, or
   * after `BEGIN_TIMEOUT_MS`. Returns null if there is no need to wait.
   */
  untilBegun(): Promise<void> | null {
    this.begin()
    return this.#isWorthWaiting ? new Promise((resolve) => this.#waiting.push(resolve)) : null
  }

  /**
   * True if the change feed may not deliver all changes of this key after `version`. Either the feed has
   * already moved past that version, or it does not cover the key's slot.
   */
  hasPassed(key: Key, version: number): boolean {
    const slot = slotOfKey(key)
    return version < (this.#versionBySlot[slot] ?? 0) || !rangesContainSlot(this.#followedSlots, slot)
  }

  /**
   * Returns how many milliseconds ago a chain's change feed was last confirmed to be complete. With several
   * chains, it returns the maximum. By default it checks all chains that this server follows.
   */
  unconfirmedMs(configs: readonly ChainConfig[] = this.#wantedChains): number {
    const ages = configs
      .filter((config) => !hasNeverOwnedSlots(config))
      .map(({ chain }) => this.#nowMs - (this.#progress.get(chain)?.confirmedAtMs ?? this.#nowMs))
    return Math.max(0, ...ages)
  }

  close(): void {
    this.#closed = true
    this.#stop()
  }

  get #nowMs(): number {
    return this.#services.environment.timers.nowMs()
  }

  get #wantedChains(): readonly ChainConfig[] {
    const { proxies, store, topology } = this.#services
    if (proxies) return store.chains.filter(({ removed }) => !removed)
    return topology.routes.filter(({ isReader }) => isReader).map(({ config }) => config)
  }

  get #isWorthWaiting(): boolean {
    if (!this.isSupported || this.#ticker === null || this.#nowMs >= this.#beginByMs) return false
    return !rangesContainRanges(this.#followedSlots, ownedSlotRanges(this.#wantedChains))
  }

  #releaseWaiting(): void {
    if (this.#waiting.length > 0 && !this.#isWorthWaiting)
      for (const resolve of this.#waiting.splice(0)) resolve()
  }

  #onTick(): void {
    if (this.consumers.some(({ needsChanges }) => needsChanges)) this.#neededAtMs = this.#nowMs
    if (this.#nowMs - this.#neededAtMs > LINGER_MS) return this.#stop()
    this.#dropChains()
    this.#confirm()
    this.#probeChains()
    for (const consumer of this.consumers) consumer.onTick()
    this.#releaseWaiting()
  }

  #stop(): void {
    this.#ticker?.cancel()
    this.#ticker = null
    this.#closeFeed()
    this.#progress.clear()
    this.#forgetSlots()
    this.#releaseWaiting()
  }

  #closeFeed(): void {
    this.#feed?.close()
    this.#feed = null
    this.#oldChains.clear()
    this.#versionBySlot.fill(0) // versions start again after a chain is reset
  }

  #forgetSlots(): void {
    this.#followedSlots = []
    for (const progress of this.#progress.values()) progress.probe = null
  }

  /**
   * Tells the consumers that some changes will never be delivered. It also forgets which slots the feed
   * covers; the next probes find that out again.
   */
  #reportLostChanges(chain: ChainId | null): void {
    this.#forgetSlots()
    this.#beginByMs = this.#nowMs + BEGIN_TIMEOUT_MS
    for (const consumer of this.consumers) consumer.onLost(chain)
  }

  /** Stops following the chains that this server has left. The feed of a removed chain ends by itself. */
  #dropChains(): void {
    const wanted = this.#wantedChains
    for (const chain of this.#progress.keys()) {
      if (wanted.some((config) => config.chain === chain)) continue
      this.#progress.delete(chain)
      if (findChainConfig(this.#services.store, chain)?.removed) continue
      this.#feed?.remove(chain)
      this.#reportLostChanges(chain)
    }
  }

  #probeChains(): void {
    const nowMs = this.#nowMs
    for (const config of this.#wantedChains) {
      const { chain } = config
      if (!this.#followsAll) this.#oldChains.add(chain)
      const progress = this.#progress.get(chain) ?? {
        confirmedAtMs: nowMs,
        probe: null,
        nextProbeAtMs: nowMs,
      }
      this.#progress.set(chain, progress)
      if (this.isSupported && progress.probe === null && nowMs >= progress.nextProbeAtMs)
        this.#probe(config, progress).catch(this.#services.onBug)
    }
  }

  /** Whether this server is a proxy whose change feed covers all slots. */
  get #followsAll(): boolean {
    return this.#services.proxies && rangesContainRanges(this.#followedSlots, ALL_SLOTS)
  }

  /**
   * Finds out a chain's commit point with a strong read, and makes sure that the change feed covers the
   * chain. The chain refuses the read if its slots differ from those in `config`.
   */
  async #probe(config: ChainConfig, progress: Progress): Promise<void> {
    const { store } = this.#services
    const { chain } = config
    const probe: Progress['probe'] = { beganAtMs: this.#nowMs, at: null }
    progress.probe = probe
    // A scan after the greatest key finds nothing, so its result is only the commit point.
    const command = {
      type: 'scan',
      prefix: EMPTY_PREFIX,
      after: GREATEST_KEY,
      limit: 1,
      lastMove: lastSlotMoveNumber(config),
    } as const
    const page = await callStoreAsPromise<ReadResult>(store, (done) =>
      store.read(chain, command, done),
    ).catch((error: unknown) => {
      if (error instanceof StoreError) return null
      throw error
    })
    if (this.#progress.get(chain)?.probe !== probe) return // the feed was reset meanwhile
    if (page === null) {
      progress.probe = null
      return
    }
    probe.at = page.at
    progress.nextProbeAtMs = probe.beganAtMs + PROBE_INTERVAL_MS
    this.#feed ??= this.#openFeed()
    const added = this.#feed.has(chain) ? null : chain
    const seen = page.type === 'page' && page.stamp ? [{ stamp: page.stamp, version: page.at }] : []
    if (this.#isNewChain(chain)) this.#feed.addNew(chain)
    else this.#feed.add({ chain, fromSeq: page.at + 1, seen, snapshot: false })
    if (!this.#followSlots(config.slots, page.at)) return
    for (const consumer of this.consumers) consumer.onBegun(added)
    this.#releaseWaiting()
  }

  #isNewChain(chain: ChainId): boolean {
    return this.#followsAll && !this.#oldChains.has(chain)
  }

  /**
   * Records that the feed contains every change of these slots after `version`.
   * @returns whether any of the slots is newly followed.
   */
  #followSlots(slots: readonly SlotRange[], version: number): boolean {
    const newSlots = subtractRanges(slots, this.#followedSlots)
    for (const [first, last] of newSlots)
      for (let slot = first; slot <= last; slot++) this.#advanceSlotVersion(slot, version)
    this.#followedSlots = mergeRanges([...this.#followedSlots, ...newSlots])
    return newSlots.length > 0
  }

  #advanceSlotVersion(slot: number, version: number): void {
    this.#versionBySlot[slot] = Math.max(version, this.#versionBySlot[slot] ?? 0)
  }

  /** Confirms each chain whose changes have been delivered up to the commit point of its probe. */
  #confirm(): void {
    if (this.#hasUndeliveredChange) return
    for (const [chain, progress] of this.#progress) {
      const { probe } = progress
      if (probe?.at == null || this.#feed?.hasDelivered(chain, probe.at) !== true) continue
      progress.confirmedAtMs = probe.beganAtMs
      progress.probe = null
    }
  }

  #openFeed(): ChangeFeed {
    const { store, environment, onBug } = this.#services
    const feed: ChangeFeed = new ChangeFeed([], {
      prefix: EMPTY_PREFIX,
      waitMs: () => WAIT_MS,
      map: createLiveClusterMapForScan(store, () => []), // starts empty: `#probe` adds each chain
      askChanges: (chain, command) =>
        callStoreAsPromise<ChangefeedPage>(store, (done) =>
          store.changes(chain, { ...command, withEvents: true }, done),
        ),
      // This feed delivers only new changes, and never reads the existing keys first. So it needs no way to
      // read them.
      readPage: () => Promise.reject(new Error('the listener reads no snapshot')),
      readMembers: async function* () {},
      pause: () => sleep(environment.timers, RETRY_MS),
      onUnknownChain: (from, to) => {
        if (feed !== this.#feed) return
        if (this.#isNewChain(to)) feed.addNew(to)
        else this.#reportLostChanges(from)
      },
    })
    this.#deliverChanges(feed).catch((error: unknown) => {
      if (!(error instanceof StoreError)) return onBug(error)
      if (feed !== this.#feed) return
      this.#closeFeed()
      this.#reportLostChanges(null)
    })
    return feed
  }

  /**
   * Delivers the changes through the scheduler, so that they share the event loop fairly with the
   * connections.
   */
  async #deliverChanges(feed: ChangeFeed): Promise<void> {
    const queue = this.#services.store.scheduler.queue()
    for (let first = await feed.next(); first !== null; first = await feed.next()) {
      let next: ChangeFeedItem | null = first
      this.#hasUndeliveredChange = true
      await new Promise<void>((resolve) =>
        queue.add(() => {
          this.#hasUndeliveredChange = false
          while (next !== null && feed === this.#feed) {
            this.#deliverBatch(feed, next)
            next = queue.isOver ? null : feed.take()
          }
          this.#confirm()
          resolve()
        }),
      )
    }
  }

  #deliverBatch(feed: ChangeFeed, first: ChangeFeedItem): void {
    const items = [first]
    const countMax = Math.min(
      CHANGES_PER_BATCH_MAX,
      ...this.consumers.map(({ fanOut = 0 }) => BATCH_STEPS / fanOut),
    )
    while (items.length < countMax) {
      const item = feed.take()
      if (item === null) break
      items.push(item)
    }
    const changes = items.filter(({ change }) => change.key !== KEY_EVENTS_CHANGE_KEY)
    for (const { change } of changes) this.#advanceSlotVersion(slotOfKey(change.key), change.seq)
    for (const consumer of this.consumers) consumer.onChanges(consumer.wantsEvents ? items : changes)
  }
}
