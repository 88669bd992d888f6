/**
 * One data server of the simulated cluster: real replicas of one or many chains, which share one processor,
 * one network card and one disk.
 */
import type { LogRecord, Outbox, ReplicaEvent } from '../../../chain/events.ts'
import { MemoryStore } from '../../../chain/memory-store.ts'
import { createReplica, type Replica } from '../../../chain/state.ts'
import { step } from '../../../chain/step.ts'
import type { ChainMessage } from '../../../protocol/chain-messages.ts'
import type { ReplicaReport } from '../../../protocol/cluster.ts'
import type { Failure, ReadResult, WriteResult } from '../../../protocol/commands.ts'
import { type Entry, type Position, resultBytes } from '../../../protocol/entry.ts'
import {
  asIncarnation,
  asMillis,
  type ChainId,
  type Incarnation,
  type RequestId,
  type ServerId,
} from '../../../protocol/ids.ts'
import type { Scheduler } from '../../../sim/kernel/scheduler.ts'
import type { Costs } from '../costs.ts'
import { Machine } from './machine.ts'

export type Result = WriteResult | ReadResult | Failure

/** The surroundings of a server. `atUs`: the time at which the bytes have left the sender's card. */
export interface Surroundings {
  readonly scheduler: Scheduler
  readonly costs: Costs
  deliver(packet: Packet, atUs: number): void
  reply(request: RequestId, answer: Answer, atUs: number): void
  report(chain: ChainId, report: ReplicaReport): void
}

export interface Packet {
  readonly from: ServerId
  readonly to: ServerId
  readonly chain: ChainId
  readonly message: ChainMessage
  /** Number of questions or answers that are paid for. */
  readonly weight: number
}

export interface Answer {
  readonly result: Result
  /** True: the read had to ask the tail. */
  readonly asked: boolean
}

const FOREVER = asMillis(1e15)

export class ChainServer {
  readonly id: ServerId
  readonly site: string
  readonly machine: Machine
  readonly #around: Surroundings
  readonly #hosted = new Map<ChainId, Hosted>()
  /** Replicas that have handled something in this turn. */
  #touched = new Set<Hosted>()
  incarnation: Incarnation = asIncarnation(1)
  alive = true

  constructor(id: ServerId, site: string, around: Surroundings) {
    this.id = id
    this.site = site
    this.#around = around
    this.machine = new Machine(around.scheduler, around.costs, () => this.#endTurn())
  }

  /** Handles an event with a known price. Messages that it causes leave at the end of the turn. */
  handle(chain: ChainId, event: ReplicaEvent, costUs: number, weight = 1): void {
    if (!this.alive) return
    this.machine.work(costUs, () => {
      const hosted = this.hosted(chain)
      const isFirst = !this.#touched.has(hosted)
      this.#touched.add(hosted)
      hosted.step(event, { isFirst, weight })
    })
  }

  receive({ chain, from, message, weight }: Packet): void {
    this.handle(chain, { type: 'message', from, message }, this.#priceOf(message, weight), weight)
  }

  /** A tick. The work that only ticks cause has no price here. */
  tick(): void {
    for (const chain of this.#hosted.keys()) this.handle(chain, { type: 'tick' }, 0)
  }

  crash(): void {
    this.alive = false
    this.machine.stop()
    this.#hosted.clear()
    this.#touched.clear()
  }

  /** Starts the server again, as another life with an empty disk. */
  restart(): void {
    this.incarnation = asIncarnation(this.incarnation + 1)
    this.alive = true
  }

  /** The replica of a chain. It is made where there is none. */
  hosted(chain: ChainId): Hosted {
    let hosted = this.#hosted.get(chain)
    if (hosted === undefined) {
      hosted = new Hosted(chain, this, this.#around)
      this.#hosted.set(chain, hosted)
    }
    return hosted
  }

  #endTurn(): void {
    const touched = this.#touched
    this.#touched = new Set()
    for (const hosted of touched) hosted.endTurn()
  }

  #priceOf(message: ChainMessage, weight: number): number {
    const { costs } = this.#around
    switch (message.type) {
      case 'append': {
        const { entries } = message
        if (entries.length === 0) return costs.messageUs
        return entries.length * costs.appendUs + valueBytes(entries) * costs.byteUs
      }
      case 'ack':
        return costs.ackUs
      case 'version-query':
        return costs.queryUs * weight
      case 'version-reply':
        return costs.askUs * weight
      default:
        return costs.messageUs
    }
  }
}

/** One replica at its server, with its log on the server's disk. */
class Hosted implements Outbox {
  readonly chain: ChainId
  readonly replica: Replica
  readonly #server: ChainServer
  readonly #around: Surroundings
  #isAnswering = false
  #isSyncing = false
  #logged: { readonly position: Position; readonly rewrites: number } | null = null
  /** Weight of the message that is being handled. The answer gets the same. */
  #weight = 1

  constructor(chain: ChainId, server: ChainServer, around: Surroundings) {
    this.chain = chain
    this.#server = server
    this.#around = around
    const { id: self, incarnation } = server
    this.replica = createReplica({ chain, self, incarnation, store: new MemoryStore() })
    step(this.replica, { type: 'lease', untilMs: FOREVER }, this)
  }

  /** @param turn.isFirst - of the turn, at whose beginning the replica looks at the clock. */
  step(event: ReplicaEvent, turn: { readonly isFirst: boolean; readonly weight: number }): void {
    if (turn.isFirst) {
      const nowMs = asMillis(this.#around.scheduler.nowUs / 1000)
      step(this.replica, { type: 'clock', nowMs, wallMs: nowMs }, this)
    }
    this.#weight = turn.weight
    this.#isAnswering = event.type === 'read'
    step(this.replica, event, this)
    this.#isAnswering = false
  }

  endTurn(): void {
    this.#sync()
    step(this.replica, { type: 'flush' }, this)
  }

  persist(record: LogRecord): void {
    if (record.type === 'commit' || record.type === 'member') return
    const { epoch, seq } = record.type === 'entry' ? record.entry : record.to
    this.#logged = { position: { epoch, seq }, rewrites: this.replica.rewrites }
  }

  send(to: ServerId, message: ChainMessage): void {
    const weight = this.#weightOf(message)
    const bytes = (this.#around.costs.headerBytes + payloadBytes(message)) * weight
    const packet = { from: this.#server.id, to, chain: this.chain, message, weight }
    this.#around.deliver(packet, this.#server.machine.sentAtUs(bytes))
  }

  reply(request: RequestId, result: Result): void {
    const atUs = this.#server.machine.sentAtUs(this.#around.costs.headerBytes + replyBytes(result))
    this.#around.reply(request, { result, asked: !this.#isAnswering }, atUs)
  }

  report(report: ReplicaReport): void {
    this.#around.report(this.chain, report)
  }

  flushStore(): void {
    this.#server.handle(this.chain, { type: 'store-flushed' }, 0)
  }

  note(): void {}

  #weightOf(message: ChainMessage): number {
    if (this.#around.costs.questions === 'shared') return 1
    if (message.type === 'version-query') return Math.max(1, this.replica.question?.reads.length ?? 1)
    return message.type === 'version-reply' ? this.#weight : 1
  }

  /** Only one sync runs at a time. Records that are logged meanwhile share the next one. */
  #sync(): void {
    const { costs, scheduler } = this.#around
    const logged = this.#logged
    if (this.#isSyncing || logged === null) return
    this.#logged = null
    if (costs.syncUs === 0) return step(this.replica, { type: 'durable', ...logged }, this)
    this.#isSyncing = true
    const { incarnation } = this.#server
    scheduler.after(costs.syncUs, () => {
      if (!this.#server.alive || this.#server.incarnation !== incarnation) return
      this.#isSyncing = false
      this.#server.handle(this.chain, { type: 'durable', ...logged }, 0)
    })
  }
}

function payloadBytes(message: ChainMessage): number {
  if (message.type === 'append') return valueBytes(message.entries)
  return message.type === 'snapshot-page' ? sum(message.items.map(({ value }) => value.length)) : 0
}

function valueBytes(entries: readonly Entry[]): number {
  let bytes = 0
  for (const entry of entries) for (const write of entry.writes) bytes += write.value?.length ?? 0
  return bytes
}

const replyBytes = (result: Result): number =>
  result.type === 'values' || result.type === 'page'
    ? sum(result.values.map((found) => found?.value.length ?? 0))
    : resultBytes(result)

const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0)
