import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { ReplicaReport } from '../../../protocol/cluster.ts'
import { NO_EPOCH } from '../../../protocol/ids.ts'
import type { ReplicaStatus } from '../../../protocol/status.ts'
import type { ReplicaHostOptions } from '../../../server/data/hosting/host-options.ts'
import type { ReplicaHost } from '../../../server/data/hosting/replica-host.ts'
import { RegisterHost } from '../leaderless/register-host.ts'
import { describeHermesRole } from './core/membership.ts'
import type { HermesMessage } from './core/messages.ts'
import { stalledPeer } from './core/repair.ts'
import {
  createHermesState,
  type HermesOutbox,
  type HermesState,
  hasLease,
  isServing,
  selfMember,
} from './core/state.ts'
import { type HermesEvent, step } from './core/step.ts'
import { HERMES_CODEC } from './wire.ts'

/** Runs a member of a Hermes group in a data server (`--replication hermes`). The protocol is in core/. */
export class HermesHost extends RegisterHost<HermesMessage> implements HermesOutbox {
  readonly state: HermesState
  /** Whether this iteration has had a read, for which the server must keep its lease. */
  #hadRead = false

  constructor(options: ReplicaHostOptions) {
    super(options, HERMES_CODEC)
    this.state = createHermesState({ ...options, registers: this.registers })
  }

  protected run(event: HermesEvent): void {
    if (event.type === 'read') this.#hadRead = true
    step(this.state, event, this)
  }

  override flush(): void {
    super.flush()
    // A read-modify-write that changes nothing is a read, too. Without a lease, it waits in `unconfirmed`.
    const isCaching = false // Hermes has no client caches
    if (this.#hadRead || this.state.unconfirmed.length > 0) this.server.options.onReader?.(isCaching)
    this.#hadRead = false
  }

  report(report: ReplicaReport): void {
    this.server.options.onReport(this.chain, report)
  }

  get config(): ChainConfig | null {
    return this.state.config
  }

  get held(): ReplicaHost['held'] {
    const { memberEpoch, durable } = this.registers
    return memberEpoch === NO_EPOCH ? null : { epoch: memberEpoch, last: durable, commit: durable }
  }

  get isIdle(): boolean {
    const { keys, rounds, peers, phase } = this.state
    const hasNoWork = keys.size + rounds.size === 0 && phase !== 'copying'
    return hasNoWork && peers.every(({ echoAwaitedSinceMs }) => echoAwaitedSinceMs === null)
  }

  get status(): ReplicaStatus {
    const { state, config } = this
    return {
      chain: this.chain,
      role: describeHermesRole(state),
      epoch: config?.epoch ?? 0,
      members: config?.members ?? [],
      joining: config?.joining ?? null,
      serving: isServing(state),
      leaving: selfMember(state)?.leaving ?? false,
      keys: this.keyCount,
      sessions: 0,
      waitingReads: state.waitingReads + state.unconfirmed.length,
      counters: { ...state.counters },
      receivingSnapshot: state.phase === 'copying',
      isLeaseValid: hasLease(state),
      leaseMs: Math.max(0, Math.round(state.leaseUntil - state.nowMs)),
      suspects: stalledPeer(state, this),
    }
  }
}
