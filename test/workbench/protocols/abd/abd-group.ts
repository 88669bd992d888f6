/** A group of bare ABD cores on a `Stage`, with disks that sync only when they are told to. */
import assert from 'node:assert/strict'
import { MemoryStore } from '../../../../chain/store/memory-store.ts'
import { asKey, asMillis, type RequestId } from '../../../../protocol/ids.ts'
import type { AbdMessage } from '../../../../workbench/protocols/abd/core/messages.ts'
import {
  type AbdEvent,
  type AbdOptions,
  type AbdState,
  createAbdState,
} from '../../../../workbench/protocols/abd/core/state.ts'
import { step } from '../../../../workbench/protocols/abd/core/step.ts'
import { decodeAbdMessage, encodeAbdMessage } from '../../../../workbench/protocols/abd/wire.ts'
import { RegisterStore } from '../../../../workbench/protocols/leaderless/register-store.ts'
import { bytesOf, Stage } from '../leaderless/stage.ts'

export const [A, B, C, D, E] = [0, 1, 2, 3, 4] as const

type GroupOptions = Partial<Pick<AbdOptions, 'memberCount' | 'writesBack' | 'limits'>>

export class AbdGroup extends Stage<number, AbdMessage> {
  nowMs = 0
  /** The bytes that every link claims to have in its queue. */
  queuedBytes = 0
  readonly #options: Pick<AbdOptions, 'memberCount' | 'writesBack' | 'limits'>
  /** A store holds exactly what is synced, so it stands for the disk. */
  readonly #disks: MemoryStore[] = []
  readonly #cores: AbdState[] = []
  #incarnations = 0

  constructor(options: GroupOptions = {}) {
    super(({ from, to, message }) => this.iterate(to, { type: 'message', from, message }))
    this.#options = { memberCount: 3, writesBack: true, ...options }
    for (let member = 0; member < this.#options.memberCount; member++) {
      this.#start(member, { isFounder: true })
      this.sync(member)
    }
  }

  core(member: number): AbdState {
    const abd = this.#cores[member]
    assert(abd !== undefined)
    return abd
  }

  /** Gives a member one event, without ending its iteration. Messages pass through the real encoding. */
  step(member: number, event: AbdEvent): void {
    const abd = this.core(member)
    abd.nowMs = asMillis(this.nowMs)
    step(abd, event, {
      send: (to, message) => this.send(member, to, decodeAbdMessage(encodeAbdMessage(message))),
      reply: (request, result) => this.reply(request, result),
      queuedBytes: () => this.queuedBytes,
    })
  }

  /** Gives a member the events of one iteration. */
  iterate(member: number, ...events: readonly AbdEvent[]): void {
    for (const event of [...events, { type: 'flush' } as const]) this.step(member, event)
    this.core(member).registers.takeRecords()
  }

  // Clients.

  reading(key = 'k'): Extract<AbdEvent, { type: 'read' }> {
    return { type: 'read', request: this.begin({ f: 'get', key }), key: asKey(key) }
  }

  writing(value: string | null, key = 'k'): Extract<AbdEvent, { type: 'write' }> {
    const request = this.begin(value === null ? { f: 'delete', key } : { f: 'put', key, value })
    return { type: 'write', request, key: asKey(key), value: value === null ? null : bytesOf(value) }
  }

  get(member: number, key = 'k'): RequestId {
    const event = this.reading(key)
    this.iterate(member, event)
    return event.request
  }

  put(member: number, value: string | null, key = 'k'): RequestId {
    const event = this.writing(value, key)
    this.iterate(member, event)
    return event.request
  }

  // Disks, time and faults.

  sync(member: number): void {
    const { registers } = this.core(member)
    registers.takeRecords()
    registers.onDurable(registers.syncPoint)
    this.iterate(member, { type: 'durable' })
  }

  /** Lets time pass, and then gives a member a tick. */
  tick(member: number, afterMs: number): void {
    this.nowMs += afterMs
    this.iterate(member, { type: 'tick' })
  }

  /** Restarts a member with what it has synced. Its messages stay on the wire. */
  cutPower(member: number): void {
    this.#start(member, { isFounder: false })
  }

  loseDisk(member: number): void {
    this.#disks[member] = new MemoryStore()
    this.cutPower(member)
  }

  #start(self: number, { isFounder }: { readonly isFounder: boolean }): void {
    const disk = this.#disks[self] ?? new MemoryStore()
    this.#disks[self] = disk
    const [registers, incarnation] = [new RegisterStore(disk), ++this.#incarnations]
    this.#cores[self] = createAbdState({ ...this.#options, self, incarnation, isFounder, registers })
  }

  // Longer steps.

  /** Widens a member's queries, and completes a round trip to one peer. Nothing is synced. */
  ask(member: number, peer: number): void {
    this.tick(member, 1000)
    this.roundTrip(member, peer)
  }

  /** Carries a member's operations through both phases with one peer. What it sends to others is lost. */
  finish(member: number, peer: number): void {
    this.ask(member, peer)
    this.deliver(member, peer)
    this.sync(member)
    this.sync(peer)
    this.deliver(peer, member)
    this.wire = this.wire.filter(({ from }) => from !== member)
  }

  /** Reads at a member that reaches only one peer. */
  read(member: number, peer: number): RequestId {
    const request = this.get(member)
    this.finish(member, peer)
    return request
  }
}
