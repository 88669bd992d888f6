/**
 * The read path of a quorum. Any member answers a strong read once it has applied everything that the leader
 * had committed when the read arrived (ReadIndex, Raft §8). The leader may also answer under its lease, and
 * so may a follower under a read lease. An eventual read returns what this member has applied, which is
 * committed but may be stale. Every read is atomic, because the store is always at one applied index.
 */

import { newFailure, validateReadFields } from '../../../chain/commands/validation.ts'
import type { ReplicaEvent } from '../../../chain/events.ts'
import {
  type ProgramRunner,
  readOnlyProgramAnswer,
  runReadOnlyProgram,
} from '../../../chain/extensions/programs/programs.ts'
import {
  UndeclaredKeyCollector,
  validateKeysUsedByProgram,
} from '../../../chain/extensions/programs/undeclared-keys.ts'
import { scanVisibleKeys } from '../../../chain/extensions/scans/visible-keys.ts'
import type { ChainLimits } from '../../../chain/limits.ts'
import { orIfDamaged } from '../../../chain/recovery/damage.ts'
import { readItem } from '../../../chain/store/byte-table/table-reads.ts'
import type { LogIndex, ReadIndexRequestId } from '../../../coordinator/raft/ids.ts'
import type { RaftLog } from '../../../coordinator/raft/log.ts'
import type { RaftNodeState } from '../../../coordinator/raft/state.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type {
  Failure,
  ReadCommand,
  ReadOptions,
  ReadResult,
  VersionedValue,
} from '../../../protocol/commands.ts'
import { entryVersion } from '../../../protocol/entry.ts'
import type { Millis, RequestId, Seq } from '../../../protocol/ids.ts'
import { unreachable } from '../../../protocol/invariants.ts'
import { ShortLivedMap } from '../../../protocol/short-lived-map.ts'
import type { DeferredStore } from '../../../storage/deferred-store.ts'
import { ReadIndexRequests, type WaitingRead } from './read-index-requests.ts'
import { UnappliedWrites } from './unapplied-writes.ts'

/** The fields and methods of `QuorumHost` that the read path uses. They are documented there. */
interface ReadingHost {
  readonly raft: RaftNodeState | null
  readonly store: DeferredStore
  /** `count` is the number of committed commands and confirmed reads that wait in the applier's queue. */
  readonly applier: { readonly count: number }
  readonly limits: ChainLimits
  readonly config: ChainConfig | null
  readonly programRunner: ProgramRunner
  readonly nowMs: Millis
  readonly wallMs: Millis
  readonly leadsUnderLease: boolean
  readonly holdsReadLease: boolean
  readonly leaderConfirmedAtMs: number | null
  reply(request: RequestId, result: ReadResult | Failure): void
  isWanted(request: RequestId): boolean
  later(request: RequestId, work: () => void): void
}

type ReadEvent = Extract<ReplicaEvent, { type: 'read' | 'cleared-read' }>

const STOPPED = newFailure('NOT_SERVING', 'this member takes no part in its quorum; ask another one')

export class QuorumReadHandler {
  /**
   * Counters for the server's status. They have the same names as a chain's counters, so asking the leader
   * for its commit index counts as a `versionQuery`, and each read that had to wait as a `versionQueryRead`.
   */
  readonly counters = { localReads: 0, versionQueries: 0, versionQueryReads: 0 }
  readonly #quorumHost: ReadingHost
  readonly #limits: ChainLimits
  readonly #readIndexRequests = new ReadIndexRequests()
  readonly #unappliedWrites = new UnappliedWrites()
  /** The reads under a read lease that wait for an entry, by its index. Each also asks the leader. */
  readonly #readsByEntry = new ShortLivedMap<number, WaitingRead[]>()

  constructor(options: { readonly quorumHost: ReadingHost; readonly limits: ChainLimits }) {
    this.#quorumHost = options.quorumHost
    this.#limits = options.limits
  }

  get waiting(): number {
    return this.#readIndexRequests.count
  }

  onRead({ request, command, options }: ReadEvent): void {
    const quorumHost = this.#quorumHost
    const refusal = this.#validateRead(command)
    if (refusal !== null) return quorumHost.reply(request, refusal)
    if (this.#mayAnswerHere(options)) return this.#replyAtOnce(request, this.#answer(command))
    const read = { request, command, since: quorumHost.nowMs, isAnswered: false }
    const { raft, holdsReadLease } = quorumHost
    if (raft !== null && holdsReadLease && options.consistency.type === 'strong')
      this.#readUnderLease(read, raft)
    else this.#readIndexRequests.add(read)
  }

  #replyAtOnce(request: RequestId, answer: ReadResult | Failure): void {
    this.counters.localReads++
    this.#quorumHost.reply(request, answer)
  }

  /**
   * Reads at a follower whose log has every committed entry. If an entry that is not applied may change the
   * result, the read waits for that entry and also asks the leader. Whichever comes first ends the wait.
   */
  #readUnderLease(read: WaitingRead, { log }: RaftNodeState): void {
    const { request, command } = read
    let awaitedIndex = this.#newestWriteOf(command, log)
    if (awaitedIndex === null) {
      // A program's keys are known only after it has run, which fills `undeclared`. If an unapplied entry may
      // write one of them, this answer is discarded.
      const undeclared = this.#collectorFor(command)
      const answer = this.#answer(command, undeclared)
      // Mutant: holder-ignores-undeclared-keys
      const usedKeys = undeclared?.usedKeys ?? null
      if (usedKeys !== null) awaitedIndex = this.#newestWriteOf(usedKeys, log)
      if (awaitedIndex === null) return this.#replyAtOnce(request, answer)
    }
    // A script may use other keys when it runs again, so a program waits for the whole log.
    // Mutant: program-waits-for-named-keys
    if (command.type === 'call') awaitedIndex = log.last
    const others = this.#readsByEntry.get(awaitedIndex)
    if (others === undefined) this.#readsByEntry.set(awaitedIndex, [read])
    else others.push(read)
    // Mutant: holder-only-waits
    this.#readIndexRequests.add(read)
  }

  /** Returns the newest entry that is not applied and may change the result of a read, or null. */
  // Mutant: holder-reads-written-keys
  #newestWriteOf(command: ReadCommand, log: RaftLog): LogIndex | null {
    const applied: number = this.#quorumHost.store.meta.applied.seq
    if (log.last <= applied) return null
    return command.type === 'scan'
      ? log.last
      : this.#unappliedWrites.newestWriteOf(command.keys, log, applied)
  }

  /** Answers the reads that have waited for this entry. */
  // Mutant: holder-only-asks
  onApplied(index: Seq): void {
    const reads = this.#readsByEntry.get(index)
    if (reads === undefined) return
    this.#readsByEntry.delete(index)
    this.#answerWaitingReads(reads)
  }

  /** Stops waiting for entries, because a snapshot skips them. The reads still wait for the leader. */
  onSnapshotInstalled(): void {
    this.#readsByEntry.clear()
  }

  #validateRead(command: ReadCommand): Failure | null {
    if (this.#quorumHost.raft === null) return STOPPED
    if (this.#readIndexRequests.count >= this.#limits.waitingReadsMax)
      return newFailure('OVERLOADED', `${this.#readIndexRequests.count} reads wait; try again later`)
    return validateReadFields(command, this.#limits)
  }

  /**
   * Whether this member's store is fresh enough to answer the read immediately. If it is not, the read asks
   * the leader, as a strong read does. So a client never gets an older result than it has already seen.
   */
  #mayAnswerHere({ consistency, atLeast }: ReadOptions): boolean {
    const { nowMs, leaderConfirmedAtMs, store } = this.#quorumHost
    switch (consistency.type) {
      case 'strong':
        return this.#mayAnswerAsLeader()
      case 'eventual':
      case 'bounded-versions': // a quorum never returns uncommitted values
        return atLeast <= store.meta.applied.seq
      case 'bounded-age':
        // The store is older than the leader's last message while committed entries wait to be applied.
        if (this.#quorumHost.applier.count > 0) return false
        return (
          atLeast <= store.meta.applied.seq &&
          leaderConfirmedAtMs !== null &&
          nowMs - leaderConfirmedAtMs <= consistency.maxAgeMs
        )
      default:
        return unreachable(consistency)
    }
  }

  /**
   * Whether this member is the leader, has a valid lease, and has applied all that earlier leaders committed
   * (Raft §8).
   */
  #mayAnswerAsLeader(): boolean {
    // Do not answer while committed entries still wait to be applied here. A follower may already have
    // applied one of them, and returned its value to a client.
    return this.#quorumHost.applier.count === 0 && this.#quorumHost.leadsUnderLease
  }

  /**
   * Asks Raft for one read index for all reads that have arrived since the last call. Called at the end of
   * each event loop iteration.
   */
  requestReadIndex(askRead: (id: ReadIndexRequestId) => void): void {
    const id = this.#readIndexRequests.beginRequest()
    if (id === null) return
    this.counters.versionQueries++
    askRead(id)
  }

  /** Answers the reads of a request, because this member has applied the log up to its read index. */
  onReady(id: ReadIndexRequestId): void {
    this.#answerWaitingReads(this.#readIndexRequests.take(id))
  }

  #answerWaitingReads(reads: readonly WaitingRead[]): void {
    for (const read of reads) {
      if (read.isAnswered) continue
      read.isAnswered = true
      this.counters.versionQueryReads++
      const { request, command } = read
      this.#quorumHost.later(request, () => this.#quorumHost.reply(request, this.#answer(command)))
    }
  }

  onRefused(id: ReadIndexRequestId): void {
    this.#readIndexRequests.onRefused(id)
  }

  /** Retries the reads for which Raft has refused a read index, and fails those that have timed out. */
  retry(): void {
    const { nowMs } = this.#quorumHost
    const late = this.#readIndexRequests.retry(nowMs, (request) => this.#quorumHost.isWanted(request))
    this.#fail(late, newFailure('NOT_SERVING', 'no leader of the quorum is known here; ask another member'))
  }

  failAll(failure: Failure): void {
    this.#fail(this.#readIndexRequests.takeAll(), failure)
  }

  #fail(reads: readonly WaitingRead[], failure: Failure): void {
    for (const read of reads) {
      if (!read.isAnswered) this.#quorumHost.reply(read.request, failure)
      read.isAnswered = true
    }
  }

  /** Returns a collector of the keys that a program uses without naming them. Other reads need none. */
  #collectorFor(command: ReadCommand): UndeclaredKeyCollector | undefined {
    return command.type === 'call' ? new UndeclaredKeyCollector(command, this.#quorumHost.config) : undefined
  }

  #answer(command: ReadCommand, undeclared = this.#collectorFor(command)): ReadResult | Failure {
    if (this.#quorumHost.raft === null) return STOPPED
    // A read that meets a damaged row gets the same failure, so that its client asks another member.
    return orIfDamaged(() => this.#read(command, undeclared), null) ?? STOPPED
  }

  #read(command: ReadCommand, undeclared: UndeclaredKeyCollector | undefined): ReadResult | Failure {
    const { store } = this.#quorumHost
    const at = entryVersion(store.meta.applied)
    if (command.type === 'scan') {
      const { prefix, after, limit } = command
      const { items, more } = scanVisibleKeys(store, {
        prefix,
        after,
        limit,
        bytesMax: this.#limits.pageBytesMax,
      })
      const keys = items.map(({ key }) => key)
      const keyCountField = prefix === '' ? { keyCount: store.keyCount } : null
      return { type: 'page', keys, values: items, more, committed: true, at, ...keyCountField }
    }
    if (command.type === 'call') {
      const outcome = runReadOnlyProgram(command, this.#quorumHost, { at, undeclared })
      const usedKeys = undeclared?.usedKeys
      return (
        (usedKeys && validateKeysUsedByProgram(usedKeys, this.#quorumHost)) ??
        readOnlyProgramAnswer(outcome, at, this.#limits)
      )
    }
    const values: (VersionedValue | null)[] = []
    let bytes = 0
    for (const key of command.keys) {
      const value = readItem(store, key)
      values.push(value)
      bytes += value?.value.length ?? 0
      if (bytes > this.#limits.readBytesMax) {
        const message = `get: the values of these keys have more than ${this.#limits.readBytesMax} bytes together; read fewer at a time`
        return newFailure('TOO_LARGE', message)
      }
    }
    return { type: 'values', values, committed: true, at }
  }
}
