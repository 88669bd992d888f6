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
import { type ChainId, isSessionRow, type Key, type RowId } from '../../../protocol/ids.ts'
import { keyToText } from '../../../protocol/key-bytes.ts'
import { ALL_SLOTS, mergeRanges, rangesContainRanges } from '../../../protocol/slots.ts'
import type { DamageStatus, FilesSetAside } from '../../../protocol/status.ts'
import { OWN_MARK_SUFFIX, type SetAsideCause } from '../../../storage/damage-files.ts'
import type { ClusterView } from '../cluster-view.ts'
import type { ServerContext } from '../context.ts'
import type { CurrentIteration } from '../current-iteration.ts'
import type { HostedReplicas } from './hosted-replicas.ts'

/** The reason for a mark is cut to this length, because it is copied into registrations and reports. */
const REASON_CHARACTERS_MAX = 300
/** The logger names at most this many damaged keys of one chain, because clients can ask for any number. */
const LOGGED_KEYS_MAX = 1000
/** Damaged write-ahead logs stay until each chain has this many serving members, or all that it wants. */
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
  /** Maps each marked chain to the reason for its mark. */
  readonly #marks = new Map<ChainId, string>()
  readonly #markedByOperator = new Set<ChainId>()
  /** The chains whose open store was reported as damaged. A mark may also be about an earlier store. */
  readonly #chainsWithReportedStore = new Set<ChainId>()
  /** The chains whose replicas have not heard of their mark yet. */
  readonly #pendingMarks = new Set<ChainId>()
  /** The damaged rows that replicas have not heard of yet, each with its reason. */
  readonly #pendingRows = new Map<ChainId, Map<RowId, string>>()
  /** The damaged keys that the logger has already named, for each chain. */
  readonly #loggedKeys = new Map<ChainId, Set<string>>()
  /** False once `onTick` has tried to delete damaged write-ahead logs. Only a start sets them aside. */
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

  /** Whether an operator has created the chain's mark by hand, and not the server itself. */
  isMarkedByOperator(chain: ChainId): boolean {
    return this.#markedByOperator.has(chain)
  }

  /** Returns why a chain's data on this server is damaged, or null if no damage is known. */
  reasonFor(chain: ChainId): string | null {
    return this.#marks.get(chain) ?? null
  }

  /**
   * Whether the write-ahead log or the chain's store was set aside as damaged. Writes may then be lost. If
   * the files cannot be listed, the result is true, so that the manager does not rely on this copy.
   */
  hasLostFiles(chain: ChainId): boolean {
    const aside = this.#tryListAside()
    if (aside === null) return true
    // A store that has `diverged` was not damaged: it had committed entries that the chain lacks.
    return aside.some(
      (files) => files.cause === 'log' || (files.chain === chain && files.cause !== 'diverged'),
    )
  }

  /**
   * Marks a chain's data on this server as damaged, durably. It may be called at any time, also in the middle
   * of a replica's step or before the replica is open: the replica gets the event `damaged` afterwards. Only
   * the first report about each open store counts. The mark keeps its first reason.
   */
  report(chain: ChainId, fullReason: string): void {
    const { environment, iteration, replicas } = this.#server
    const isMarked = this.#marks.has(chain)
    if (isMarked && (this.#chainsWithReportedStore.has(chain) || !replicas.has(chain))) return
    const reason = fullReason.slice(0, REASON_CHARACTERS_MAX)
    this.#foundCount++
    environment.logger.error({ event: 'damaged', chain }, `${chain} is damaged on this server: ${reason}`)
    if (!isMarked) {
      this.#marks.set(chain, reason)
      this.#tryOnDisk(chain, 'store the damage mark', () =>
        environment.damage?.mark(chain, reason + OWN_MARK_SUFFIX),
      )
    }
    if (!replicas.has(chain)) return
    this.#chainsWithReportedStore.add(chain)
    this.#pendingMarks.add(chain)
    iteration.schedule()
  }

  /**
   * Handles damage that a store has found. If it is limited to one row, and the replica can repair rows, the
   * replica is told later. Otherwise the whole chain is marked. Like `report`, it may be called at any time.
   */
  onStoreDamage(chain: ChainId, reason: string, where?: Pick<DamagedRowError, 'key' | 'row'>): void {
    const { key = null, row = null } = where ?? {}
    const hosted = this.#server.replicas.get(chain)
    // If the replica is not open yet, `#tellRows` finds out later whether it can repair rows.
    const mayRepairRows = hosted === undefined || hosted.onDamagedRow !== undefined
    if (row === null || !mayRepairRows) this.report(chain, reason)
    else {
      const rows = this.#pendingRows.get(chain) ?? new Map<RowId, string>()
      this.#pendingRows.set(chain, rows.set(row, reason))
      if (hosted !== undefined) this.#server.iteration.schedule()
    }
    if (key !== null) this.#logKey(chain, key)
  }

  /**
   * Logs and counts a step in the repair of one row, unless the whole store is to be rebuilt.
   *
   * @param state - `damaged` begins a repair, and `repaired` ends it. `replaced` means that the row was
   * intact but stale, and now has the newest version.
   */
  onRowRepair(chain: ChainId, row: RowId, state: 'damaged' | 'repaired' | 'replaced'): void {
    if (this.#marks.has(chain)) return
    const { logger, clock } = this.#server.environment
    const what = isSessionRow(row) ? 'a client session' : 'a value'
    if (state === 'damaged') {
      this.#foundCount++
      return logger.error({ event: 'damaged-row', chain }, `${what} of ${chain} is damaged on this server`)
    }
    if (state === 'replaced') {
      // Do not count a repair yet. The scrub has this replica rebuilt when it ends, and that is counted.
      this.#foundCount++
      this.#lastRepair = { chain, reason: 'a newer version has outvoted a stale row', atWallMs: clock.wallMs }
      return logger.error(
        { event: 'stale-row', chain },
        `${what} of ${chain} was stale on this server, and was replaced`,
      )
    }
    // A report that still waits is about the old row, and would make the replica repair it a second time.
    this.#pendingRows.get(chain)?.delete(row)
    this.#loggedKeys.delete(chain)
    this.#repairCount++
    this.#lastRepair = { chain, reason: `${what} did not match its checksum`, atWallMs: clock.wallMs }
    const name = isSessionRow(row) ? what : `the key ${quotedKey(row)}`
    logger.info({ event: 'repaired-row', chain }, `${name} of ${chain} was repaired`)
  }

  /**
   * Logs the name of a damaged key, once. If no intact copy is left, the operator must replace that key. The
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
    for (const chain of this.#pendingMarks) this.tellMark(chain)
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

  /** Tells an open replica that its chain is marked, if it is. The replica must not be in a step. */
  tellMark(chain: ChainId): void {
    this.#pendingMarks.delete(chain)
    const reason = this.#marks.get(chain)
    if (reason !== undefined) this.#server.tellDamaged(chain, reason)
  }

  /**
   * Moves a chain's store into the folder `aside`, and leaves an empty store in its place. `SetAsideCause`
   * says what happens if the disk has no room.
   *
   * @param entries - entries of the chain to keep in a file beside the old store.
   * @returns whether the old store was moved into `aside`.
   */
  setAside(chain: ChainId, cause: SetAsideCause, entries: readonly Entry[] = []): boolean {
    const { environment, replicas } = this.#server
    replicas.get(chain)?.store.catchUp()
    this.#chainsWithReportedStore.delete(chain)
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

  /** Logs and counts pages that were wrong on the disk, and were written again from the page cache. */
  onRewritten(chain: ChainId, reason: string): void {
    const { logger, clock } = this.#server.environment
    this.#foundCount++
    this.#repairCount++
    this.#lastRepair = { chain, reason, atWallMs: clock.wallMs }
    logger.error(
      { event: 'rewritten', chain },
      `${chain}: ${reason}. These pages were written again. Check the disk`,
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
   * Deletes the damaged write-ahead logs that were set aside, once other servers are known to have every
   * acknowledged write. Usually a replica's rebuild deletes them, but this server may have had no replica. A
   * write-ahead log may hold records of any chain, so all chains are checked.
   */
  onTick(): void {
    if (!this.#mayHaveLogsAside || this.#marks.size > 0) return
    const { view, environment } = this.#server
    const chains = view.chains.filter(({ removed }) => !removed)
    // If the chains do not cover all slots, this server has not heard of some chain yet.
    const knownSlots = mergeRanges(chains.flatMap(({ slots }) => slots))
    const areAllChainsKnown = rangesContainRanges(knownSlots, ALL_SLOTS)
    if (!areAllChainsKnown || !chains.every((config) => this.#isSafeElsewhere(config))) return
    this.#mayHaveLogsAside = false
    this.#tryOnDisk(null, 'delete the damaged logs', () => environment.damage?.deleteLogs())
  }

  /** Whether enough members serve a chain, one of them elsewhere, and it has lost no acknowledged write. */
  #isSafeElsewhere(config: ChainConfig): boolean {
    const { id, replicas, environment } = this.#server
    const options = environment.savedState?.options
    // A chain may lack writes while it recovers from an outage, or after a member has gone on alone.
    const mayLackWrites = config.lastMembers !== undefined || config.wentOnAlone !== undefined
    if (!options || mayLackWrites) return false
    const serving = servingMembers(config)
    // A configuration that names an earlier incarnation may still rely on the damaged write-ahead log.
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
      aside: this.#tryListAside() ?? [],
    }
  }

  /** Lists the files that were set aside. Returns null after a system error such as `EMFILE`. */
  #tryListAside(): FilesSetAside[] | null {
    try {
      return this.#server.environment.damage?.listAside() ?? []
    } catch (error) {
      if (!(error instanceof Error && 'syscall' in error)) throw error
      return null
    }
  }

  /**
   * Runs a disk operation, and returns its result, or null if it has none or fails. A failure is only logged,
   * because this server may have the last copy of the data, and must go on serving its intact keys.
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
 * Formats a stored key for the logger, as quoted UTF-8 text. For a part of a collection, such as a hash
 * field, it gives the collection's key, because clients know only that one.
 */
function quotedKey(storedKey: Key): string {
  const key = decodeCollectionPartKey(storedKey)?.key ?? storedKey
  return JSON.stringify(keyToText(key))
}
