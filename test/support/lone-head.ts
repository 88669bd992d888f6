import type { ReplicaEvent, ReplicaOutbox } from '../../chain/events.ts'
import { createReplica } from '../../chain/extensions/create-replica.ts'
import type { ProgramRunner } from '../../chain/extensions/programs/programs.ts'
import type { ChainLimits } from '../../chain/limits.ts'
import type { Replica } from '../../chain/state.ts'
import { step } from '../../chain/step.ts'
import type { ItemReadMode, ScanOptions, StoredItem } from '../../chain/store/clean-store.ts'
import { MemoryStore } from '../../chain/store/memory-store.ts'
import { NON_USER_SESSION_OWNER } from '../../protocol/access.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ChainMessage } from '../../protocol/chain-messages.ts'
import { type ReadCommand, STRONG_READ_OPTIONS, type WriteCommand } from '../../protocol/commands.ts'
import type { Entry } from '../../protocol/entry.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asKey,
  asMillis,
  asRequestId,
  asSeq,
  asServerId,
  type RequestId,
  type SessionId,
} from '../../protocol/ids.ts'

const [self, incarnation] = [asServerId('n1'), asIncarnation(1)]

/** A store that counts the items and bytes that are read from it. */
class CountingStore extends MemoryStore {
  read = { items: 0, bytes: 0 }

  #count(bytes: number): void {
    this.read.items++
    this.read.bytes += bytes
  }

  override get(key: StoredItem['key'], mode?: ItemReadMode) {
    const found = super.get(key, mode)
    this.#count(found?.value.length ?? 0)
    return found
  }

  override scan(options: ScanOptions) {
    const found = super.scan(options)
    for (const { key, value } of found) this.#count(key.length + value.length)
    return found
  }

  override expired(...args: Parameters<MemoryStore['expired']>) {
    const found = super.expired(...args)
    for (const { key } of found) this.#count(key.length)
    return found
  }

  override sessionsAfter(after: SessionId, limit: number) {
    const found = super.sessionsAfter(after, limit)
    for (const _ of found) this.#count(0)
    return found
  }
}

/**
 * The only member of a chain. Its entries commit when the test calls `commit`. Its clocks begin at 1,000 ms.
 */
export class LoneHead {
  readonly store = new CountingStore()
  readonly replica: Replica
  readonly entries: Entry[] = []
  readonly replies: Parameters<ReplicaOutbox['reply']>[1][] = []
  onReply: ReplicaOutbox['reply'] | null = null
  /** The requests whose clients have gone. */
  readonly unwanted = new Set<RequestId>()
  /** The messages that this head has sent to other chains. */
  readonly told: ChainMessage[] = []
  /** The most that one iteration of the event loop has read from the store. */
  readonly mostRead = { items: 0, bytes: 0 }
  /** The effects of the head. A test may add the optional ones. */
  readonly out: ReplicaOutbox = {
    persist: (record) => void (record.type === 'entries' && this.entries.push(...record.entries)),
    reply: (request, result) => {
      this.replies.push(result)
      this.onReply?.(request, result)
    },
    sendToChain: (_chain, _to, message) => void this.told.push(message),
    isWanted: (request) => !this.unwanted.has(request),
    send() {},
    report() {},
    flushStore() {},
    note() {},
  }

  constructor(
    options: { chain?: string; limits?: Partial<ChainLimits>; programRunner?: ProgramRunner } = {},
  ) {
    const { chain = 'c0', ...rest } = options
    this.replica = createReplica({ chain: asChainId(chain), self, incarnation, store: this.store, ...rest })
    this.setClock(1000)
    this.run({ type: 'lease', untilMs: asMillis(1e9) })
    this.configure({})
  }

  /** Runs one iteration of the event loop. */
  run(event: ReplicaEvent): void {
    this.store.read = { items: 0, bytes: 0 }
    step(this.replica, event, this.out)
    step(this.replica, { type: 'flush' }, this.out)
    this.mostRead.items = Math.max(this.mostRead.items, this.store.read.items)
    this.mostRead.bytes = Math.max(this.mostRead.bytes, this.store.read.bytes)
  }

  configure(fields: Partial<ChainConfig>): void {
    const { chain, config } = this.replica
    const members = [{ server: self, incarnation, serving: true, leaving: false }]
    const epoch = asEpoch((config?.epoch ?? 0) + 1)
    this.run({
      type: 'config',
      config: { chain, epoch, members, joining: null, slots: [[0, 16_383]], ...fields },
    })
  }

  setClock(ms: number): void {
    this.run({ type: 'clock', nowMs: asMillis(ms), wallMs: asMillis(ms) })
  }

  /** Puts a key into the store, as if it had always been there. */
  seed(key: string, expiresAt = 0, value: Uint8Array = new Uint8Array(1)): void {
    this.store.putSnapshotItem({
      key: asKey(key),
      value,
      version: asSeq(0),
      expiresAtWallMs: asMillis(expiresAt),
    })
  }

  has(key: string): boolean {
    return this.store.get(asKey(key)) !== null
  }

  /** Commits all current entries. */
  commit(): void {
    this.run({ type: 'durable', position: this.replica.log.lastPosition, rewrites: 0 })
  }

  /**
   * Delivers ticks. After each tick, it runs the event loop long enough for all background work that one tick
   * allows.
   */
  tick(times = 1): void {
    for (let tick = 0; tick < times; tick++) {
      this.run({ type: 'tick' })
      for (let i = 0; i < 16; i++) this.commit()
    }
  }

  hear(other: LoneHead): void {
    for (const message of other.told.splice(0)) this.run({ type: 'message', from: self, message })
    this.commit()
  }

  read(command: ReadCommand): void {
    this.run({ type: 'read', request: asRequestId(1), command, options: STRONG_READ_OPTIONS })
  }

  write(command: WriteCommand, request = asRequestId(2)): void {
    this.run({
      type: 'write',
      request,
      owner: NON_USER_SESSION_OWNER,
      identity: null,
      command,
    })
  }
}
