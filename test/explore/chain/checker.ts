/** Records what clients have observed, and checks it against the store's guarantees. */
import type { Failure, ReadResult, WriteResult } from '../../../protocol/commands.ts'
import type { Entry } from '../../../protocol/entry.ts'
import { ERRORS } from '../../../protocol/errors.ts'
import type { RequestId } from '../../../protocol/ids.ts'
import { deepFreeze } from '../../../workbench/sim/deep-freeze.ts'
import { StringInterner } from '../../../workbench/sim/interner.ts'
import { serializePlainData } from '../canonical.ts'
import { NumberAndObjectKeyedMemo } from '../memo.ts'
import { GuaranteeViolationError } from '../search.ts'

/** The state of a write, as its client knows it. */

type WriteState = 'unsent' | 'sent' | 'acknowledged' | 'refused' | 'unknown'

interface Committed {
  readonly name: string
  /** Number of the write that created the entry, or 0 if no write did. */
  readonly write: number
  /** Whether the key is absent after the entry, because it or an earlier one has deleted it. */
  readonly deletes: boolean
}

/** The part of the history that later checks depend on. */
export interface ClientHistoryState {
  /** The committed entries, in commit order. */
  readonly order: readonly Committed[]
  readonly writes: readonly WriteState[]
  /** The lowest commit point that each read may return, or -1 once the read has completed. */
  readonly reads: readonly number[]
  /**
   * The highest commit point that any client may have seen. A read that begins later must not return an older
   * state.
   */
  readonly floor: number
}

export const FIRST_READ_REQUEST_ID = 100

const nameOf = ({ epoch, seq }: Pick<Entry, 'epoch' | 'seq'>) => `${epoch}/${seq}`

/** The number of the only write that may delete the key. */
export const DELETING_WRITE = 2

/** Each other write stores its own number, so a value identifies its write. */
const writeOf = ({ writes: [write] }: Entry): number =>
  write === undefined ? 0 : (write.value?.[0] ?? DELETING_WRITE)

/**
 * Checks what clients can observe. Each distinct state of the checker is stored once and named by a number.
 * Besides the reads that the model sends, it checks implicit reads: whenever a replica would answer a strong
 * read locally, that answer counts as observed. So every pair of local reads is checked, at any two replicas
 * and in every state.
 */
export class ClientHistoryChecker {
  readonly #records = new StringInterner<ClientHistoryState>()
  readonly #committed = new NumberAndObjectKeyedMemo<
    Entry,
    { readonly id: number; readonly isNew: boolean }
  >()
  readonly #replied = new NumberAndObjectKeyedMemo<object, number>()
  readonly #writeSent = new NumberAndObjectKeyedMemo<
    ClientHistoryState,
    { readonly id: number; readonly write: number }
  >()
  readonly #readSent = new NumberAndObjectKeyedMemo<
    ClientHistoryState,
    { readonly id: number; readonly request: number }
  >()
  readonly #seen = new Map<number, number>()
  readonly #readless = new Map<number, number>()

  record(id: number): ClientHistoryState {
    return this.#records.value(id)
  }

  intern(record: ClientHistoryState): number {
    return this.#records.id(serializePlainData(record), deepFreeze(record))
  }

  begin(writes: number): number {
    return this.intern({
      order: [],
      writes: Array.from({ length: writes }, () => 'unsent'),
      reads: [],
      floor: 0,
    })
  }

  /** Sends the next write. @returns its number, from 1. */
  sendWrite(id: number): { readonly id: number; readonly write: number } {
    return this.#writeSent.get(id, this.record(id), () => {
      const record = this.record(id)
      const index = record.writes.indexOf('unsent')
      return { id: this.#setWrite(record, index, 'sent'), write: index + 1 }
    })
  }

  sendRead(id: number): { readonly id: number; readonly request: number } {
    return this.#readSent.get(id, this.record(id), () => {
      const record = this.record(id)
      const next = { ...record, reads: [...record.reads, record.floor] }
      return { id: this.intern(next), request: FIRST_READ_REQUEST_ID + record.reads.length }
    })
  }

  /**
   * Records that a replica considers this entry committed.
   *
   * @returns `isNew` is true if no replica has done so before.
   */
  committed(id: number, entry: Entry): { readonly id: number; readonly isNew: boolean } {
    return this.#committed.get(id, entry, () => this.#commit(id, entry))
  }

  #commit(id: number, entry: Entry): { readonly id: number; readonly isNew: boolean } {
    const record = this.record(id)
    const name = nameOf(entry)
    const known = record.order[entry.seq - 1]
    if (known !== undefined) {
      if (known.name === name) return { id, isNew: false }
      throw new GuaranteeViolationError(
        `CleanMeansCommitted: ${name} is called committed, and ${known.name} was`,
      )
    }
    if (entry.seq !== record.order.length + 1)
      throw new GuaranteeViolationError(
        `CleanMeansCommitted: ${name} is called committed, the order ends at ${record.order.length}`,
      )
    const write = writeOf(entry)
    if (record.writes[write - 1] === 'refused')
      throw new GuaranteeViolationError(`write ${write} was refused, and it is committed`)
    const deletes = write === 0 ? record.order.at(-1)?.deletes === true : entry.writes[0]?.value === null
    return { id: this.intern({ ...record, order: [...record.order, { name, write, deletes }] }), isNew: true }
  }

  reply(id: number, request: RequestId, result: WriteResult | ReadResult | Failure): number {
    return this.#replied.get(id * 256 + request, result, () => {
      const record = this.record(id)
      return request < FIRST_READ_REQUEST_ID
        ? this.#onWriteReply(record, request, result)
        : this.#onReadReply(record, request - FIRST_READ_REQUEST_ID, result)
    })
  }

  #onWriteReply(
    record: ClientHistoryState,
    write: number,
    result: WriteResult | ReadResult | Failure,
  ): number {
    if (record.writes[write - 1] !== 'sent')
      throw new GuaranteeViolationError(`write ${write} is answered twice`)
    if (result.type === 'failure') {
      const definite = ERRORS[result.code].outcome === 'definite'
      if (definite && record.order.some((entry) => entry.write === write))
        throw new GuaranteeViolationError(`write ${write} is refused, and it was committed`)
      return this.#setWrite(record, write - 1, definite ? 'refused' : 'unknown')
    }
    // A deletion of an absent key has no effect that could be checked.
    if (result.type === 'unmatched') return this.#setWrite(record, write - 1, 'acknowledged')
    const version = result.type === 'written' ? result.version : 0
    if (record.order[version - 1]?.write !== write)
      throw new GuaranteeViolationError(
        `write ${write} is acknowledged at ${version}, and it is not committed there`,
      )
    const floor = Math.max(record.floor, version)
    return this.#setWrite({ ...record, floor }, write - 1, 'acknowledged')
  }

  #onReadReply(
    record: ClientHistoryState,
    index: number,
    result: WriteResult | ReadResult | Failure,
  ): number {
    const least = record.reads[index] ?? -1
    if (least < 0) throw new GuaranteeViolationError(`read ${index + 1} is answered twice`)
    const reads = record.reads.with(index, -1)
    if (result.type === 'failure') return this.intern({ ...record, reads })
    if (result.type !== 'values') throw new GuaranteeViolationError(`a read is answered with ${result.type}`)
    if (!result.committed) throw new GuaranteeViolationError('a strong read shows what is not committed')
    const [value] = result.values
    const isDeleted = value == null && record.order[result.at - 1]?.deletes === true
    const shown = isDeleted ? result.at : (value?.version ?? 0)
    if (shown > record.order.length)
      throw new GuaranteeViolationError(`a read shows version ${shown}, committed are ${record.order.length}`)
    if (shown < least)
      throw new GuaranteeViolationError(
        `not linearizable: a read shows version ${shown}, ${least} had been seen before it began`,
      )
    const write = record.order[shown - 1]?.write ?? 0
    if (!isDeleted && write !== (value?.value[0] ?? 0))
      throw new GuaranteeViolationError(`a read shows a value that was not written at ${shown}`)
    return this.intern({ ...record, reads, floor: Math.max(record.floor, shown) })
  }

  /** Records that this server would answer a strong read locally, at this commit point. */
  seen(id: number, server: string, commit: number): number {
    const known = this.#seen.get(id * 4096 + commit)
    if (known !== undefined) return known
    const record = this.record(id)
    if (commit < record.floor)
      throw new GuaranteeViolationError(
        `not linearizable: a strong read at ${server} would show commit point ${commit}; ${record.floor} has been seen`,
      )
    const next = commit === record.floor ? id : this.intern({ ...record, floor: commit })
    this.#seen.set(id * 4096 + commit, next)
    return next
  }

  /** Records that a server has died, and that the requests waiting there are lost. */
  lose(id: number, waiting: (request: number) => boolean): number {
    const record = this.record(id)
    const writes = record.writes.map(
      (state, i): WriteState => (state === 'sent' && waiting(i + 1) ? 'unknown' : state),
    )
    const reads = record.reads.map((least, i) => (waiting(FIRST_READ_REQUEST_ID + i) ? -1 : least))
    return this.intern({ ...record, writes, reads })
  }

  /**
   * Returns the checker state `id` with its list of reads cleared, if all reads have completed. Otherwise
   * returns `id` unchanged.
   */
  withoutEndedReads(id: number): number {
    const known = this.#readless.get(id)
    if (known !== undefined) return known
    const record = this.record(id)
    const other = record.reads.every((least) => least < 0) ? this.intern({ ...record, reads: [] }) : id
    this.#readless.set(id, other)
    return other
  }

  #setWrite(record: ClientHistoryState, index: number, state: WriteState): number {
    return this.intern({ ...record, writes: record.writes.with(index, state) })
  }
}
