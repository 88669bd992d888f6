/** Consecutive reads of one connection. They share a snapshot, so none shows an older state than the last. */
import { isRoot } from '../../../protocol/collections.ts'
import type { Failure, ReadResult, Versioned } from '../../../protocol/commands.ts'
import type { ChainId, Key, Seq } from '../../../protocol/ids.ts'
import type { Command } from './command.ts'
import { failureText } from './failures.ts'
import type { Holding } from './held-replies.ts'
import { Program, repliesOfRead } from './program.ts'
import { WRONG_TYPE } from './reply-error.ts'
import type { ReplyWriter } from './reply-writer.ts'
import { Args } from './request-reader.ts'
import type { DoorServices, RedisSession } from './session.ts'
import { LIMITS } from './settings.ts'
import type { Slice } from './slice.ts'
import { spaceOf } from './space.ts'

interface Run {
  readonly chain: ChainId
  /** Whether a replica has to run these commands, because they need more than the values of their keys. */
  readonly isProgram: boolean
  readonly keys: Key[]
  readonly items: ReadItem[]
  result: ReadResult | Failure | null
  /** How many items have been shown, and how many keys those had. */
  shown: number
  shownKeys: number
  /** Counts the memory of the result until it is shown. */
  readonly held: Holding
}

interface ReadItem {
  readonly command: Command
  /** The arguments are empty for commands that show the one value that they read. */
  readonly args: Args
  readonly keyCount: number
  readonly onShown: Read['onShown']
}

interface Read {
  readonly command: Command
  readonly args: Args
  readonly chain: ChainId
  readonly keys: Key[]
  /** Hears which commit the reply reflects, after it was written; null: nobody wants to know. */
  readonly onShown: ((at: Seq) => void) | null
}

const NO_ARGUMENTS = new Args()

/**
 * Reads that fail together like this may succeed alone: their values are too long for one answer, or the slot
 * of one of them has moved.
 */
const APART: ReadonlySet<Failure['code']> = new Set(['TOO_LARGE', 'WRONG_CHAIN', 'CROSS_CHAIN'])

export class ReadRuns {
  readonly #session: RedisSession
  readonly #door: DoorServices
  readonly #answered: () => void
  readonly #slice: Slice
  /** The run that further reads may join. */
  #growing: Run | null = null
  /** Complete runs in order. The store has been asked for the first one if `#asked`. */
  #runs: Run[] = []
  #asked = false
  #keysMax: number = LIMITS.readKeysFirst

  /** The store calls `answered` from inside. The slice limits the time for writing replies. */
  constructor(session: RedisSession, answered: () => void, slice: Slice) {
    this.#session = session
    this.#door = session.door
    this.#slice = slice
    this.#answered = answered
  }

  get isEmpty(): boolean {
    return this.#growing === null && this.#runs.length === 0
  }

  get isGrowing(): boolean {
    return this.#growing !== null
  }

  #runOf(chain: ChainId, keys: Key[], item: ReadItem): Run {
    const held = this.#door.heldReplies.begin()
    const isProgram = item.command.isProgram === true
    return { chain, isProgram, keys, items: [item], result: null, shown: 0, shownKeys: 0, held }
  }

  clear(): void {
    this.#growing = null
    for (const { held } of this.#runs) held.end()
    this.#runs = []
  }

  /** Adds a read. @returns false if the reads before it have to be answered first. */
  add({ command, args, chain, keys, onShown }: Read): boolean {
    const run = this.#growing
    // A call of a script by its name or hash may stand for megabytes, so it begins a run of its own.
    const mayJoin =
      run?.chain === chain && run.isProgram === (command.isProgram === true) && command.complete === undefined
    if (run !== null && (!mayJoin || run.keys.length + keys.length > this.#keysMax)) return false
    const item: ReadItem = {
      command,
      args: command.show === undefined ? args.keep() : NO_ARGUMENTS,
      keyCount: keys.length,
      onShown,
    }
    if (run === null) this.#growing = this.#runOf(chain, keys, item)
    else {
      for (const key of keys) run.keys.push(key)
      run.items.push(item)
    }
    return true
  }

  /** Ends the growing run, so that the store can be asked. */
  close(): void {
    if (this.#growing !== null) this.#runs.push(this.#growing)
    this.#growing = null
  }

  /** Whether `advance` has more to do. */
  get hasMore(): boolean {
    return this.#runs.length > 0
  }

  /**
   * Asks the store, and writes the replies that are known, until the buffer should be sent or the slice is
   * over.
   * @returns false if an answer of the store is still to come.
   */
  advance(reply: ReplyWriter): boolean {
    while (this.#runs.length > 0) {
      // Do not read values for a client that does not read its replies.
      if (reply.length > LIMITS.outputPauseBytes) return true
      const run = this.#runs[0] as Run
      if (!this.#asked) this.#ask(run)
      if (run.result === null) return false
      const begun = reply.length
      if (!this.#show(run, run.result, reply)) return true
      run.held.end()
      if (reply.length - begun > LIMITS.readBytesWanted) this.#keysMax = Math.ceil(this.#keysMax / 2)
      else if (this.#keysMax < LIMITS.readKeysMax) this.#keysMax *= 2
    }
    return true
  }

  #ask(run: Run): void {
    this.#asked = true
    const command = run.isProgram
      ? new Program(run.items, this.#session)
      : { type: 'get' as const, keys: run.keys }
    this.#door.store.read(run.chain, command, (result) => {
      // A connection that was closed meanwhile must not hold memory.
      run.result = this.#runs.includes(run) ? run.held.values(result) : result
      this.#answered()
    })
  }

  /** Writes the replies of a run. @returns false if the slice is over before the last one. */
  #show(run: Run, result: ReadResult | Failure, reply: ReplyWriter): boolean {
    const made =
      run.isProgram && result.type === 'values' ? repliesOfRead(result, run.items.length) : undefined
    const isApart =
      made === null || (result.type === 'failure' && APART.has(result.code) && run.items.length > 1)
    for (const item of isApart ? [] : run.items.slice(run.shown)) {
      const at = run.shownKeys
      if (made) this.#door.answer(reply, () => reply.relay(made[run.shown]))
      else if (result.type === 'values') this.#showItem(item, run.keys, result.values, at, reply)
      else if (result.type === 'failure')
        this.#door.refuse(reply, failureText(result, run.keys[at] ?? null, this.#door.topology))
      if (item.onShown !== null && result.type === 'values') item.onShown(result.at)
      run.shown++
      run.shownKeys += item.keyCount
      // Only commands with `args` may work on megabytes. The others take less time than a look at the clock.
      if (item.args !== NO_ARGUMENTS && run.shown < run.items.length && this.#slice.isOver) return false
    }
    this.#asked = false
    this.#runs.shift()
    if (isApart) this.#askApart(run)
    return true
  }

  /** Asks for each read alone. */
  #askApart(run: Run): void {
    let at = 0
    const apart = run.items.map((item) => {
      const keys = run.keys.slice(at, at + item.keyCount)
      at += item.keyCount
      return this.#runOf(run.chain, keys, item)
    })
    this.#runs.unshift(...apart)
  }

  #showItem(
    { command, args, keyCount }: ReadItem,
    keys: readonly Key[],
    values: readonly (Versioned | null)[],
    at: number,
    reply: ReplyWriter,
  ): void {
    const { statistics } = this.#door
    const found = values[at] ?? null
    if (found === null) statistics.misses++
    else statistics.hits++
    const wallMs = this.#door.wallMs()
    if (args === NO_ARGUMENTS) {
      const isWrong = command.group === 'string' && found !== null && isRoot(found.value)
      return isWrong ? this.#door.refuse(reply, WRONG_TYPE) : command.show?.(found, reply, wallMs)
    }
    const space = spaceOf(keys.slice(at, at + keyCount), values.slice(at, at + keyCount), wallMs)
    this.#door.answer(reply, () => command.run?.(space, args, reply))
  }
}
