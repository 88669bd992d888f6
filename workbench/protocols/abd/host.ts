/** Runs a member of an ABD group in a data server (`--replication abd`, `abd-no-write-back`). */
import { newFailure, validateReadFields, validateWriteFields } from '../../../chain/commands/validation.ts'
import { CHAIN_LIMITS } from '../../../chain/extensions/limits.ts'
import type { ChainLimits } from '../../../chain/limits.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { asMillis, asSeq, type Incarnation, NO_EPOCH, type ServerId } from '../../../protocol/ids.ts'
import { unreachable } from '../../../protocol/invariants.ts'
import { unsupportedFeatureMessage } from '../../../protocol/replication.ts'
import type { ReplicaStatus } from '../../../protocol/status.ts'
import {
  createMessageCodec,
  type MessageCodec,
  type ProtocolEvent,
} from '../../../server/data/hosting/base-host.ts'
import type { ReplicaHostOptions } from '../../../server/data/hosting/host-options.ts'
import type { ReplicaHost, ReplicaHostEvent } from '../../../server/data/hosting/replica-host.ts'
import { RegisterHost } from '../leaderless/register-host.ts'
import type { AbdMessage } from './core/messages.ts'
import { type AbdEvent, type AbdOutbox, type AbdState, createAbdState } from './core/state.ts'
import { step } from './core/step.ts'
import { decodeAbdMessage, encodeAbdMessage } from './wire.ts'

interface AbdHostOptions extends ReplicaHostOptions {
  /** Whether a read stores its value at a majority before it answers. Linearizability needs that. */
  readonly writesBack: boolean
}

export class AbdHost extends RegisterHost<AbdMessage> {
  /** The group's configuration, or null until one names this server. Its members never change. */
  config: ChainConfig | null = null
  /** The state of the core. It is null as long as `config` is null. */
  abd: AbdState | null = null
  readonly outbox: AbdOutbox = {
    send: (to, message) => {
      const server = this.#members[to]
      if (server !== undefined) this.send(server, message)
    },
    reply: (request, result) => this.reply(request, result),
    queuedBytes: (to) => this.server.outgoing.sender.waitingBytes?.(this.#members[to] ?? '') ?? 0,
  }
  readonly #writesBack: boolean
  readonly #limits: ChainLimits
  /** The servers of the group. The core names each member by its index in this list. */
  #members: readonly ServerId[] = []
  #currentIncarnation: Incarnation
  #nowMs = asMillis(0)
  #hasStorageFailed = false

  constructor(options: AbdHostOptions) {
    super(options, createCachingCodec())
    this.#writesBack = options.writesBack
    this.#limits = { ...CHAIN_LIMITS, ...options.limits }
    this.#currentIncarnation = options.incarnation
  }

  get held(): ReplicaHost['held'] {
    const { memberEpoch, durable } = this.registers
    return memberEpoch === NO_EPOCH
      ? null
      : { epoch: memberEpoch, last: asSeq(durable), commit: asSeq(durable) }
  }

  get isIdle(): boolean {
    return (this.abd?.waiting ?? 0) === 0
  }

  get status(): ReplicaStatus {
    const { abd, config } = this
    // A member's first log record marks its disk (see `createAbdState`). If the member restarts before that
    // record is durable, it can never serve. So it does not report that it is serving until then.
    const serving = abd?.refusal === null && this.registers.durable > 0
    return {
      chain: this.chain,
      role: serving ? 'member' : 'none',
      epoch: config?.epoch ?? 0,
      members: config?.members ?? [],
      serving,
      keys: this.keyCount,
      sessions: 0,
      waitingReads: abd?.waitingReads ?? 0,
      counters: { writes: 0, ...abd?.counters },
    }
  }

  protected run(event: ProtocolEvent<AbdMessage>): void {
    switch (event.type) {
      case 'clock':
        this.#nowMs = event.nowMs
        return this.#stepCore(event)
      case 'read':
        return this.#onRead(event)
      case 'write':
        return this.#onWrite(event)
      case 'message': {
        const from = this.#members.indexOf(event.from)
        return from === -1 ? undefined : this.#stepCore({ type: 'message', from, message: event.message })
      }
      case 'peer-down': {
        const member = this.#members.indexOf(event.server)
        return member === -1 ? undefined : this.#stepCore({ type: 'peer-down', member })
      }
      case 'durable':
      case 'flush':
      case 'tick':
        return this.#stepCore(event)
      case 'storage-failed':
        this.#hasStorageFailed = true
        return this.#stepCore(event)
      case 'config':
        return this.#onConfig(event.config)
      case 'incarnation':
        this.#currentIncarnation = event.incarnation
        return
      case 'lease':
      case 'session-lost':
        return // the members are fixed, so ABD does not depend on the coordinators
      case 'damaged':
        return // `RegisterHost.step` has already stopped this member
      case 'store-flushed':
      case 'space':
      case 'returned':
      case 'changes':
        return // ABD has no store flushes of its own, no space limits, no client caches and no changefeed
      default:
        return unreachable(event)
    }
  }

  /** Gives an event to the core. While there is no core, it refuses requests and drops all other events. */
  #stepCore(event: AbdEvent): void {
    if (this.abd !== null) step(this.abd, event, this.outbox)
    else if ('request' in event)
      this.reply(event.request, newFailure('NOT_SERVING', `${this.server.id} takes no part in ${this.chain}`))
  }

  /** Creates the core from the first configuration that names this server, and ignores all later ones. */
  #onConfig(config: ChainConfig): void {
    const self = config.members.findIndex(({ server }) => server === this.server.id)
    const foundingIncarnation = config.members[self]?.incarnation
    if (this.abd !== null || foundingIncarnation === undefined || this.#hasStorageFailed) return
    this.config = config
    this.#members = config.members.map(({ server }) => server)
    // This process is a *founder* if the group was formed with it, and not with an earlier process of this
    // server. A process gets a new incarnation with each coordinator session, so any of those counts.
    const firstIncarnation = this.server.options.incarnation
    const isFounder =
      firstIncarnation <= foundingIncarnation && foundingIncarnation <= this.#currentIncarnation
    this.abd = createAbdState({
      self,
      memberCount: config.members.length,
      incarnation: firstIncarnation,
      isFounder,
      writesBack: this.#writesBack,
      registers: this.registers,
    })
    this.#stepCore({ type: 'clock', nowMs: this.#nowMs })
    const { refusal } = this.abd
    if (refusal !== null)
      this.server.environment.logger.error(
        { chain: this.chain },
        `takes no part in ${this.chain}: ${refusal}`,
      )
  }

  /** Treats every read as a strong read, which also satisfies the weaker consistency levels. */
  #onRead({ request, command }: Extract<ReplicaHostEvent, { type: 'read' }>): void {
    const refusal = validateReadFields(command, this.#limits)
    if (refusal !== null) return this.reply(request, refusal)
    // The server has already refused a `get` of several keys, because ABD lacks the feature `multi-get`.
    const key = command.type === 'get' ? command.keys[0] : undefined
    if (key === undefined) return this.reply(request, newFailure('BAD_ARGUMENT', 'a read must name one key'))
    this.#stepCore({ type: 'read', request, key })
  }

  #onWrite({ request, command }: Extract<ReplicaHostEvent, { type: 'write' }>): void {
    const refusal = validateWriteFields(command, this.#limits)
    if (refusal !== null) return this.reply(request, refusal)
    if (command.type !== 'put' && command.type !== 'delete')
      return this.reply(request, newFailure('BAD_ARGUMENT', unsupportedFeatureMessage(command.type)))
    const value = command.type === 'put' ? command.value : null
    this.#stepCore({ type: 'write', request, key: command.key, value })
  }
}

/** Returns ABD's `MessageCodec`. A message that goes to several members in a row is encoded only once. */
function createCachingCodec(): MessageCodec<AbdMessage> {
  let last: { readonly message: AbdMessage; readonly payload: Uint8Array } | null = null
  return createMessageCodec((message) => {
    if (last?.message !== message) last = { message, payload: encodeAbdMessage(message) }
    return last.payload
  }, decodeAbdMessage)
}
