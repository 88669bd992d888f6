/**
 * Finds the entries of a follower's log that may write a key, and are not applied yet. The log holds commands,
 * whose effects are known only when they are applied. So a command counts for every key that it could write.
 */
import { asLogIndex, type LogIndex, NO_LOG_INDEX, NO_TERM } from '../../../coordinator/raft/ids.ts'
import type { RaftLog } from '../../../coordinator/raft/log.ts'
import { keysOfCommand } from '../../../protocol/command-keys.ts'
import type { Key } from '../../../protocol/ids.ts'
import { unreachable } from '../../../protocol/invariants.ts'
import { ShortLivedMap } from '../../../protocol/short-lived-map.ts'
import { decodeQuorumCommand, type QuorumCommand } from './commands.ts'

/**
 * Returns the keys that a command may write, or `any`. A collection counts as its key, because its parts are
 * read only through its root.
 */
export function keysThatMayBeWritten(command: QuorumCommand): readonly Key[] | 'any' {
  switch (command.type) {
    case 'write':
      // Keys that the command only reads or compares count too, because it deletes them if they have expired.
      return keysOfCommand(command.command)
    case 'expire':
      return command.keys
    case 'finish-trims':
      return 'any' // it does not name its collection
    case 'empty-tombstones': // no root leads to the parts that it deletes
    case 'expire-sessions':
      return []
    default:
      return unreachable(command)
  }
}

/** Indexes the unapplied entries by key. It decodes them only for a read, so it is free without readers. */
export class UnappliedWrites {
  /** The decoded entries that may write some keys, oldest first. */
  #entries: { readonly index: LogIndex; readonly keys: readonly Key[] }[] = []
  readonly #newestByKey = new ShortLivedMap<Key, LogIndex>()
  #newestForAnyKey = NO_LOG_INDEX
  #lastDecoded = { index: NO_LOG_INDEX, term: NO_TERM }

  /** Returns the newest entry after `applied` that may write one of these keys, or null if there is none. */
  newestWriteOf(keys: readonly Key[], log: RaftLog, applied: number): LogIndex | null {
    this.#forgetApplied(applied)
    this.#decodeNewEntries(log, applied)
    let newest: number = this.#newestForAnyKey
    for (const key of keys) newest = Math.max(newest, this.#newestByKey.get(key) ?? 0)
    return newest > applied ? asLogIndex(newest) : null
  }

  #forgetApplied(applied: number): void {
    let count = 0
    for (const { index, keys } of this.#entries) {
      if (index > applied) break
      for (const key of keys) if (this.#newestByKey.get(key) === index) this.#newestByKey.delete(key)
      count++
    }
    if (count > 0) this.#entries.splice(0, count)
  }

  #decodeNewEntries(log: RaftLog, applied: number): void {
    // A new leader may have replaced entries that we have decoded.
    // Mutant: keeps-replaced-entries
    if (log.termAt(this.#lastDecoded.index) !== this.#lastDecoded.term) this.#clear()
    const after = Math.max(this.#lastDecoded.index, applied)
    if (after >= log.last) return
    for (const { index, command } of log.slice(asLogIndex(after + 1), log.last)) {
      if (command === null) continue
      const keys = keysThatMayBeWritten(decodeQuorumCommand(command))
      if (keys === 'any') this.#newestForAnyKey = index
      else {
        this.#entries.push({ index, keys })
        for (const key of keys) this.#newestByKey.set(key, index)
      }
    }
    this.#lastDecoded = { index: log.last, term: log.lastTerm }
  }

  #clear(): void {
    if (this.#lastDecoded.index === NO_LOG_INDEX) return
    this.#entries = []
    this.#newestByKey.clear()
    this.#newestForAnyKey = NO_LOG_INDEX
    this.#lastDecoded = { index: NO_LOG_INDEX, term: NO_TERM }
  }
}
