/** Writes of one connection that are on their way to the head, which carries them out in order. */
import type { Principal } from '../../../protocol/access.ts'
import type { Failure, WriteResult } from '../../../protocol/commands.ts'
import { ERRORS } from '../../../protocol/errors.ts'
import type { ChainId, Key } from '../../../protocol/ids.ts'
import type { ClientState } from './client-state.ts'
import { type Command, type HeadOperation, isWrite } from './command.ts'
import { failureText } from './failures.ts'
import { publishAfter } from './program.ts'
import { WRONG_TYPE } from './reply-error.ts'
import type { ReplyWriter } from './reply-writer.ts'
import type { Args } from './request-reader.ts'
import type { DoorServices } from './session.ts'
import { LIMITS } from './settings.ts'

interface Slot {
  readonly command: Command
  readonly operation: HeadOperation
  readonly args: Args | null
  readonly key: Key
  readonly chain: ChainId
  result: WriteResult | Failure | null
  /** Errors that answer the requests right behind this write. */
  refusals: string[] | null
}

const REFUSALS_IN_ROW_MAX = 16

/** A write that the chain's own command could not do. It has to run as a program. */
export interface FallenBack {
  readonly command: Command
  readonly args: Args
  readonly chain: ChainId
}

/** Counts the writes of each user that are on their way, in all connections of that user. */
export class WritesOnWay {
  readonly #counts = new WeakMap<Principal, number>()

  of(user: Principal): number {
    return this.#counts.get(user) ?? 0
  }

  add(user: Principal, by: 1 | -1): void {
    this.#counts.set(user, this.of(user) + by)
  }
}

export interface QueueDoor extends DoorServices {
  readonly writesOnWay: WritesOnWay
}

/** A read has no effect, so its client may always repeat it. */
const withoutDoubt = (result: WriteResult | Failure): WriteResult | Failure =>
  result.type === 'failure' && ERRORS[result.code].outcome === 'indefinite'
    ? { type: 'failure', code: 'OVERLOADED', message: 'the head has changed while this read was under way' }
    : result

export class WriteQueue {
  readonly #door: QueueDoor
  readonly #client: ClientState
  readonly #answered: () => void
  #slots: Slot[] = []
  /** The number of reads that have followed the newest write. */
  readsInRow = 0

  /** The store calls `answered` from inside, so that function must not call the store. */
  constructor(door: QueueDoor, client: ClientState, answered: () => void) {
    this.#door = door
    this.#client = client
    this.#answered = answered
  }

  /** Returns the user for whom the next writes count. Processes of the cluster have no limit. */
  #user(): Principal | null {
    const { principal } = this.#client
    return principal?.member === false ? principal : null
  }

  get isEmpty(): boolean {
    return this.#slots.length === 0
  }

  clear(): void {
    this.#slots = []
  }

  /**
   * Whether an operation may follow those that are on their way. After one that may have to run on a
   * snapshot, only operations of that kind may follow: they wait for each other.
   */
  takes(chain: ChainId, { ifRefused }: HeadOperation): boolean {
    const last = this.#slots.at(-1)
    if (last === undefined) return true
    const user = this.#user()
    // Each connection of a busy user goes on with one write at a time, which leaves room for other users.
    if (user !== null && this.#door.writesOnWay.of(user) >= LIMITS.writesOfUserMax) return false
    return (
      last.chain === chain &&
      this.#slots.length < LIMITS.writesMax &&
      (last.operation.ifRefused === undefined) === (ifRefused === undefined)
    )
  }

  add(
    command: Command,
    args: Args,
    operation: HeadOperation,
    { chain, key }: { chain: ChainId; key: Key },
  ): void {
    const kept = operation.ifRefused === undefined ? null : args.keep()
    const slot: Slot = { command, operation, args: kept, key, chain, result: null, refusals: null }
    this.#slots.push(slot)
    const isRead = !isWrite(command)
    this.readsInRow = isRead ? this.readsInRow + 1 : 0
    const user = this.#user()
    if (user !== null) this.#door.writesOnWay.add(user, 1)
    this.#door.store.write(chain, operation.command, (result) => {
      if (user !== null) this.#door.writesOnWay.add(user, -1)
      slot.result = isRead ? withoutDoubt(result) : result
      publishAfter(operation.command, result, this.#door)
      if (result.type === 'written' || result.type === 'read-back')
        this.#door.tracking.wrote(this.#client, operation.command, result.version)
      this.#answered()
    })
  }

  /**
   * Puts an error behind the replies of these writes, so that the next requests need not wait for them. After
   * a move of slots, each `MOVED` in a pipeline would otherwise cost the time of one commit.
   *
   * @returns false if the request has to wait.
   */
  refuseNext(text: string): boolean {
    const last = this.#slots.at(-1)
    // The reply to a write that falls back is not written here.
    if (last === undefined || last.args !== null) return false
    last.refusals ??= []
    if (last.refusals.length >= REFUSALS_IN_ROW_MAX) return false
    last.refusals.push(text)
    return true
  }

  /** Whether `advance` has more replies to write. */
  get hasMore(): boolean {
    return (this.#slots[0]?.result ?? null) !== null
  }

  /**
   * Writes the replies that are known, in order, until the buffer should be sent.
   * @returns a write that has to run on a snapshot before the next reply.
   */
  advance(reply: ReplyWriter): FallenBack | null {
    let ended = 0
    let fallen: FallenBack | null = null
    for (const slot of this.#slots) {
      if (slot.result === null || fallen !== null || reply.length > LIMITS.outputPauseBytes) break
      ended++
      fallen = this.#show(slot, slot.result, reply)
      if (slot.refusals !== null) for (const text of slot.refusals) this.#door.refuse(reply, text)
    }
    if (ended > 0) this.#slots.splice(0, ended)
    return fallen
  }

  #show({ operation, args, key, command, chain }: Slot, result: WriteResult | Failure, reply: ReplyWriter) {
    if (result.type === 'failure') this.#door.refuse(reply, failureText(result, key, this.#door.topology))
    else if (result.type === 'refused' && result.code === 'WRONG_TYPE') this.#door.refuse(reply, WRONG_TYPE)
    else if (args !== null && result.type === 'refused') return { command, args, chain }
    else this.#door.answer(reply, () => operation.show(result, reply))
    return null
  }
}
