/**
 * Keeps track of which replicas of this server are damaged (docs/internals/damage.md). Any code that finds
 * damage calls `report`. That sets a *mark*, which stays across restarts until a checked snapshot replaces
 * the data. A single damaged value sets no mark: the tracker tells the replica, which repairs that row.
 */

import type { DamagedRowError } from '../../../chain/store/clean-store.ts'
import { type ChainConfig, servingMembers } from '../../../protocol/chain-config.ts'
import { desiredChainLength } from '../../../protocol/cluster.ts'
import { decodeCollectionPartKey } from '../../../protocol/collections.ts'
import type { Entry } from '../../../protocol/entry.ts'
import type { ChainId, Key, RowId } from '../../../protocol/ids.ts'
import { ALL_SLOTS, mergeRanges, rangesContainRanges } from '../../../protocol/slots.ts'
import type { DamageStatus } from '../../../protocol/status.ts'
import { OWN_MARK_SUFFIX, type SetAsideCause } from '../../../storage/damage-files.ts'
import type { ClusterView } from '../cluster-view.ts'
import type { ServerContext } from '../context.ts'
import type { CurrentIteration } from '../current-iteration.ts'
import type { HostedReplicas } from './hosted-replicas.ts'

/** A longer reason is cut, because it is copied into registrations and reports. */
const REASON_CHARACTERS_MAX = 300
/** The log names at most this many damaged keys of one chain, because clients can ask for any number. */
const LOGGED_KEYS_MAX = 1000
/** A chain with this many serving members no longer needs a damaged log. */
const SAFE_MEMBER_COUNT = 2

export interface DataServerForDamage extends ServerContext {
  readonly iteration: Pick<CurrentIteration, 'schedule'>
  readonly replicas: Pick<HostedReplicas, 'get' | 'has' | 'incarnation' | 'atPresentTime'>
  readonly view: Pick<ClusterView, 'chains'>
  /** Tells an open replica that its data is damaged. */
  readonly tellDamaged: (chain: ChainId, reason: string) => void
}

export class DamageTracker {
  readonly #server: DataServerForDamage
  readonly #marks = new Map<ChainId, string>()
  readonly #markedByOperator = new Set<ChainId>()
  /** The chains in whose present stores damage was reported. A mark may be about an earlier store. */
  readonly #reportedStores = new Set<ChainId>()
  /** The chains whose replicas have not heard of their mark yet. */
  readonly #pendingMarks = new Set<ChainId>()
  /** The damaged rows that replicas have not heard of yet, each with its reason. */
  readonly #pendingRows = new Map<ChainId, Map<RowId, string>>()
  readonly #loggedKeys = new Map<ChainId, Set<string>>()
  /** Logs are set aside only at a start, so they need to be deleted only once. */
  #mayHaveLogsAside = true
  #foundCount = 0
  #repairCount = 0
  #lastRepair: DamageStatus['lastRepair'] = null

  constructor(server: DataServerForDamage) {
    this.#server = server
    for (const [chain, text] of server.environment.damage?.marks() ?? []) {
      this.#marks.set(chain, text.replace(OWN_MARK_SUFFIX, ''))
      if (!text.endsWith(OWN_MARK_SUFFIX)) this.#markedByOperator.add(chain)
    }
  }

  isMarkedByOperator(chain: ChainId): boolean {
    return this.#markedByOperator.has(chain)
  }

  /** Returns why a chain's data on this server is damaged, or null if no damage is known. */
  reasonFor(chain: ChainId): string | null {
    return this.#marks.get(chain) ?? null
  }

  /** Whether the log or the chain's store was set aside as damaged, so that the replica may lack writes. */
  hasLostFiles(chain: ChainId): boolean {
    return (this.#server.environment.damage?.listAside() ?? []).some(
      (files) => files.cause === 'log' || (files.chain === chain && files.cause !== 'diverged'),
    )
  }

  /**
   * Marks a chain's data on this server as damaged, durably. It may be called at any time, also in the middle
   * of a replica's step or before the replica is open: the replica gets the event `damaged` afterwards. Only
   * the first report about each open store counts. The mark keeps its first reason.
   */
  report(chain: ChainId, wholeReason: string): void {
    const { environment, iteration, replicas } = this.#server
    const isMarked = this.#marks.has(chain)
    if (isMarked && (this.#reportedStores.has(chain) || !replicas.has(chain))) return
    const reason = wholeReason.slice(0, REASON_CHARACTERS_MAX)
    this.#foundCount++
    environment.logger.error({ event: 'damaged', chain }, `${chain} is damaged on this server: ${reason}`)
    if (!isMarked) {
      this.#marks.set(chain, reason)
      this.#tryOnDisk(chain, 'store the damage mark', () =>
        environment.damage?.mark(chain, reason + OWN_MARK_SUFFIX),
      )
    }
    if (!replicas.has(chain)) return
    this.#reportedStores.add(chain)
    this.#pendingMarks.add(chain)
    iteration.schedule()
  }

  /** Handles damage that a store has found. Like `report`, it may be called at any time. */
  onStoreDamage(chain: ChainId, reason: string, where?: Pick<DamagedRowError, 'key' | 'row'>): void {
    const { key = null, row = null } = where ?? {}
    const hosted = this.#server.replicas.get(chain)
    if (row === null || (hosted !== undefined && hosted.onDamagedRow === undefined))
      this.report(chain, reason)
    else {
      this.#pendingRows.set(chain, (this.#pendingRows.get(chain) ?? new Map()).set(row, reason))
      if (hosted !== undefined) this.#server.iteration.schedule()
    }
    if (key !== null) this.#logKey(chain, key)
  }

  /** Logs and counts the beginning or the end of a row's repair, unless the whole store is to be rebuilt. */
  onRow(chain: ChainId, row: RowId, state: 'damaged' | 'repaired' | 'replaced'): void {
    if (this.#marks.has(chain)) return
    const { logger, clock } = this.#server.environment
    const what = typeof row === 'number' ? 'a client session' : 'a value'
    if (state === 'damaged') {
      this.#foundCount++
      return logger.error({ event: 'damaged-row', chain }, `${what} of ${chain} is damaged on this server`)
    }
    if (state === 'replaced') {
      // The rebuild at the end of the scrub counts as the repair.
      this.#foundCount++
      this.#lastRepair = { chain, reason: 'a newer version has outvoted a stale row', atWallMs: clock.wallMs }
      return logger.error(
        { event: 'stale-row', chain },
        `${what} of ${chain} was stale on this server, and was replaced`,
      )
    }
    this.#loggedKeys.delete(chain)
    this.#repairCount++
    this.#lastRepair = { chain, reason: `${what} did not match its checksum`, atWallMs: clock.wallMs }
    const name = typeof row === 'number' ? what : `the key ${quotedKey(row)}`
    logger.info({ event: 'repaired-row', chain }, `${name} of ${chain} was repaired`)
  }

  /**
   * Names a damaged key in the log, once. If no intact copy is left, the operator must replace that key. The
   * status does not name it, because users who may not see the key can read the status.
   */
  #logKey(chain: ChainId, storedKey: Key): void {
    const name = quotedKey(storedKey)
    const logged = this.#loggedKeys.get(chain) ?? new Set()
    if (logged.has(name) || logged.size >= LOGGED_KEYS_MAX) return
    this.#loggedKeys.set(chain, logged.add(name))
    this.#server.environment.logger.error(
      { event: 'damaged-key', chain },
      `the key ${name} cannot be read, because it is damaged`,
    )
  }

  /** Tells the replicas about new marks and damaged rows. No replica may be in the middle of a step. */
  tellReplicas(): void {
    if (this.#pendingMarks.size + this.#pendingRows.size === 0) return
    for (const chain of [...this.#pendingRows.keys()]) this.#tellRows(chain)
    for (const chain of this.#pendingMarks) this.tellReplica(chain)
  }

  #tellRows(chain: ChainId): void {
    const rows = this.#pendingRows.get(chain) ?? []
    this.#pendingRows.delete(chain)
    const hosted = this.#server.replicas.atPresentTime(chain)
    for (const [row, reason] of rows) {
      if (hosted?.onDamagedRow !== undefined) hosted.onDamagedRow(row, reason)
      else if (hosted !== undefined) this.report(chain, reason)
    }
  }

  tellReplica(chain: ChainId): void {
    this.#pendingMarks.delete(chain)
    const reason = this.#marks.get(chain)
    if (reason !== undefined) this.#server.tellDamaged(chain, reason)
  }

  /**
   * Moves a chain's store into the folder `aside`, together with `entries`, and leaves an empty store in its
   * place. `SetAsideCause` says what happens if the disk has no room.
   *
   * @returns whether the old store is kept.
   */
  setAside(chain: ChainId, cause: SetAsideCause, entries: readonly Entry[] = []): boolean {
    const { environment, replicas } = this.#server
    replicas.get(chain)?.store.catchUp()
    this.#reportedStores.delete(chain)
    const path = this.#tryOnDisk(chain, 'set the store aside', () =>
      environment.damage?.setAside(chain, cause, entries),
    )
    if (path === null) return false
    environment.logger.warn(
      { event: 'set-aside', chain, path },
      `the old store of ${chain} is kept in ${path}`,
    )
    return true
  }

  /** Clears the mark, because a checked snapshot has durably replaced the data. */
  onRepaired(chain: ChainId): void {
    const reason = this.#marks.get(chain)
    // The last batch of the snapshot may have found new damage, of which the replica has not heard yet.
    if (reason === undefined || this.#pendingMarks.has(chain)) return
    const { logger, clock } = this.#server.environment
    this.forget(chain)
    this.#repairCount++
    this.#lastRepair = { chain, reason, atWallMs: clock.wallMs }
    logger.info({ event: 'repaired', chain }, `${chain} was rebuilt from another server`)
  }

  /** Counts damage on the device that was repaired from the page cache, so that no row was affected. */
  onRewritten(chain: ChainId, reason: string): void {
    const { logger, clock } = this.#server.environment
    this.#foundCount++
    this.#repairCount++
    this.#lastRepair = { chain, reason, atWallMs: clock.wallMs }
    logger.error(
      { event: 'rewritten', chain },
      `${chain}: ${reason}. They were written again. Check the disk`,
    )
  }

  /** Clears the mark of a chain, and deletes the files that were set aside because of its damage. */
  forget(chain: ChainId): void {
    if (!this.#marks.delete(chain)) return
    this.#markedByOperator.delete(chain)
    this.#pendingMarks.delete(chain)
    this.#loggedKeys.delete(chain)
    this.#tryOnDisk(chain, 'clear the damage mark', () => this.#server.environment.damage?.clear(chain))
  }

  /**
   * Deletes the damaged logs that were set aside, once other servers are known to have every acknowledged
   * write. Usually a replica's rebuild deletes them, but this server may have had no replica. A damaged log
   * may hold records of any chain, so all chains are checked.
   */
  onTick(): void {
    if (!this.#mayHaveLogsAside || this.#marks.size > 0) return
    const { view, environment } = this.#server
    const chains = view.chains.filter(({ removed }) => !removed)
    const areAllKnown = rangesContainRanges(mergeRanges(chains.flatMap(({ slots }) => slots)), ALL_SLOTS)
    if (!areAllKnown || !chains.every((config) => this.#isSafeElsewhere(config))) return
    this.#mayHaveLogsAside = false
    this.#tryOnDisk(null, 'delete the damaged logs', () => environment.damage?.deleteLogs())
  }

  /** Whether other servers serve a chain, and the chain cannot have lost an acknowledged write. */
  #isSafeElsewhere(config: ChainConfig): boolean {
    const { id, replicas, environment } = this.#server
    const options = environment.savedState?.options
    if (!options || config.lastMembers !== undefined || config.wentOnAlone !== undefined) return false
    const serving = servingMembers(config)
    // A configuration that names an earlier incarnation may still rely on the records of the damaged log.
    if (serving.some(({ server, incarnation }) => server === id && incarnation !== replicas.incarnation))
      return false
    const wanted = Math.min(SAFE_MEMBER_COUNT, desiredChainLength(options, config.chain))
    return serving.length >= wanted && serving.some(({ server }) => server !== id)
  }

  get status(): DamageStatus {
    return {
      marks: Array.from(this.#marks, ([chain, reason]) => ({ chain, reason })),
      found: this.#foundCount,
      repairs: this.#repairCount,
      lastRepair: this.#lastRepair,
      aside: this.#listAsideForStatus(),
    }
  }

  /** Lists the files that were set aside. Returns an empty list after a system error such as `EMFILE`. */
  #listAsideForStatus(): DamageStatus['aside'] {
    try {
      return this.#server.environment.damage?.listAside() ?? []
    } catch (error) {
      if (!(error instanceof Error && 'syscall' in error)) throw error
      return []
    }
  }

  /**
   * Runs a disk operation, and returns null if it fails. The failure is only logged, because this server may
   * have the last copy, and must go on serving its other keys.
   */
  #tryOnDisk<Result>(chain: ChainId | null, what: string, work: () => Result | undefined): Result | null {
    try {
      return work() ?? null
    } catch (err) {
      this.#server.environment.logger.error({ err, chain }, `${chain ?? 'this server'}: cannot ${what}`)
      return null
    }
  }
}

/**
 * Returns the key that a client knows, for the log. For a part of a collection, that is the collection's key.
 */
function quotedKey(storedKey: Key): string {
  const key = decodeCollectionPartKey(storedKey)?.key ?? storedKey
  return JSON.stringify(new TextDecoder().decode(Uint8Array.from(key, (byte) => byte.charCodeAt(0))))
}
