/** Bare Hermes cores with disks and a manager that a scenario controls. It must not import vitest. */
import assert from 'node:assert/strict'
import type { ChainLimits } from '../../../../chain/limits.ts'
import { MemoryStore } from '../../../../chain/store/memory-store.ts'
import { type ChainConfig, findMember } from '../../../../protocol/chain-config.ts'
import { STRONG_READ_OPTIONS, type WriteCommand } from '../../../../protocol/commands.ts'
import {
  asChainId,
  asEpoch,
  asIncarnation,
  asKey,
  asMillis,
  asSeq,
  asServerId,
  type RequestId,
} from '../../../../protocol/ids.ts'
import type { HermesMessage } from '../../../../workbench/protocols/hermes/core/messages.ts'
import { createHermesState, type HermesState } from '../../../../workbench/protocols/hermes/core/state.ts'
import { type HermesEvent, step } from '../../../../workbench/protocols/hermes/core/step.ts'
import { HERMES_CODEC } from '../../../../workbench/protocols/hermes/wire.ts'
import { RegisterStore } from '../../../../workbench/protocols/leaderless/register-store.ts'
import type { KvInput } from '../../../../workbench/sim/checker/operations.ts'
import { bytesOf, type Parcel, Stage } from '../leaderless/stage.ts'

export type HermesParcel = Parcel<string, HermesMessage>

const CHAIN = asChainId('c0')

export class HermesGroup extends Stage<string, HermesMessage> {
  /** The manager's newest configuration. */
  config: ChainConfig = { chain: CHAIN, epoch: asEpoch(0), members: [], joining: null, slots: [] }
  readonly names: readonly string[]
  readonly #limits: Partial<ChainLimits>
  readonly #servers = new Map<string, { readonly core: HermesState; readonly disk: MemoryStore }>()
  #nowMs = 0

  /** Starts the servers, and makes all of them serving members with a lease. */
  constructor(names: readonly string[] = ['n1', 'n2', 'n3'], limits: Partial<ChainLimits> = {}) {
    super(({ from, to, message }) => {
      const sent = HERMES_CODEC.unpack(HERMES_CODEC.pack(message))
      this.iterate(to, { type: 'message', from: asServerId(from), message: sent })
    })
    this.names = names
    this.#limits = limits
    for (const name of names) this.restart(name)
    this.configure(names.join(' '))
    this.settle()
  }

  core(name: string): HermesState {
    return this.#servers.get(name)?.core ?? assert.fail(`there is no server ${name}`)
  }

  /** Runs one iteration of a server's event loop. */
  iterate(name: string, ...events: HermesEvent[]): void {
    const core = this.core(name)
    const nowMs = asMillis(this.#nowMs)
    for (const event of [{ type: 'clock', nowMs, wallMs: nowMs }, ...events, { type: 'flush' }] as const)
      step(core, event, {
        send: (to, message) => this.send(name, to, message),
        reply: (request, result) => this.reply(request, result),
        report: () => {},
        note: () => {},
      })
    core.registers.takeRecords()
  }

  // Disks and time.

  sync(...names: string[]): void {
    for (const name of names) {
      const { registers } = this.core(name)
      const position = { epoch: asEpoch(1), seq: asSeq(registers.syncPoint) }
      if (position.seq === registers.durable) continue
      registers.onDurable(position.seq)
      this.iterate(name, { type: 'durable', position, rewrites: 0 })
    }
  }

  /** Starts a server anew, with what it has synced. */
  restart(name: string): void {
    const old = this.#servers.get(name)
    const disk = old?.disk ?? new MemoryStore()
    const core = createHermesState({
      chain: CHAIN,
      self: asServerId(name),
      incarnation: asIncarnation((old?.core.incarnation ?? 0) + 1),
      registers: new RegisterStore(disk),
      limits: this.#limits,
    })
    this.#servers.set(name, { core, disk })
  }

  /** Cuts the power of all servers. `survivor` returns alone, with the new members in `behind`. */
  cutPower(survivor: string, behind: readonly string[] = []): void {
    for (const name of this.names) if (!behind.includes(name)) this.restart(name)
    this.wire = []
    this.configure([survivor, ...behind.map((name) => `${name}*`)].join(' '))
    this.sync(survivor)
  }

  /** Lets the time for a retry pass at a server. */
  tick(name: string): void {
    this.#nowMs += this.core(name).limits.retryMs
    this.iterate(name, { type: 'tick' })
  }

  // The manager.

  /**
   * Writes the next configuration, such as `n1 n2 n3*`. A star marks a member that does not serve yet. The
   * lease of a member that is dropped ends first.
   *
   * @param told - the servers that learn of it now. Default: its members.
   */
  configure(list: string, told?: readonly string[]): void {
    const members = list.split(' ').map((word) => {
      const { self, incarnation } = this.core(word.replace('*', ''))
      return { server: self, incarnation, serving: !word.endsWith('*'), leaving: false }
    })
    this.config = { ...this.config, epoch: asEpoch(this.config.epoch + 1), members }
    for (const name of this.names) if (findMember(this.config, asServerId(name)) === null) this.endLease(name)
    for (const name of told ?? members.map(({ server }) => server)) this.tell(name)
  }

  /** Tells a server the newest configuration. A member then gets a lease. */
  tell(name: string): void {
    const untilMs = asMillis(findMember(this.config, asServerId(name)) === null ? 0 : Number.MAX_SAFE_INTEGER)
    this.iterate(name, { type: 'config', config: this.config }, { type: 'lease', untilMs })
  }

  endLease(name: string): void {
    this.iterate(name, { type: 'lease', untilMs: asMillis(0) })
  }

  // The network.

  /** Delivers messages and syncs disks until nothing is left to do. `isLost` says which messages are lost. */
  settle(isLost: (parcel: HermesParcel) => boolean = () => false): void {
    for (let rounds = 0; rounds < 1000; rounds++) {
      this.sync(...this.names)
      if (this.wire.length === 0) return
      this.deliverLate(this.wire.splice(0).filter((parcel) => !isLost(parcel)))
    }
    assert.fail('the members never stop sending')
  }

  /** Lets enough time pass without faults that all that was lost is repeated or replayed. */
  heal(): void {
    for (let i = 0; i < 4; i++) {
      this.settle()
      for (const name of this.names) this.tick(name)
    }
    this.settle()
  }

  // The clients.

  /** Records a call, and returns its event for a core. */
  call(input: KvInput): Extract<HermesEvent, { type: 'read' | 'write' }> {
    const request = this.begin(input)
    if (input.f !== 'get')
      return { type: 'write', request, owner: '', identity: null, command: commandOf(input) }
    return {
      type: 'read',
      request,
      command: { type: 'get', keys: [asKey(input.key)] },
      options: STRONG_READ_OPTIONS,
    }
  }

  ask(name: string, input: KvInput): RequestId {
    const event = this.call(input)
    this.iterate(name, event)
    return event.request
  }

  get(name: string, key = 'k'): RequestId {
    return this.ask(name, { f: 'get', key })
  }

  put(name: string, value: number, key = 'k'): RequestId {
    return this.ask(name, { f: 'put', key, value: String(value) })
  }

  increment(name: string, by: number): RequestId {
    return this.ask(name, { f: 'increment', key: 'k', by })
  }
}

function commandOf(input: KvInput): WriteCommand {
  assert('key' in input && input.f !== 'get', `Hermes has no write "${input.f}"`)
  const key = asKey(input.key)
  if (input.f === 'increment') return { type: 'increment', key, by: input.by }
  if (input.f === 'delete') return { type: 'delete', key, condition: null }
  const value = bytesOf(input.value)
  if (input.f === 'append') return { type: 'append', key, value }
  const put = { type: 'put', key, value, expiry: { type: 'keep' } } as const
  if (input.f === 'put') return { ...put, condition: null }
  assert('value' in input.expect, 'the history has no versions')
  const expected = input.expect.value
  return {
    ...put,
    condition: expected === null ? { type: 'absent' } : { type: 'value', value: bytesOf(expected) },
  }
}
