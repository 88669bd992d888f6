/**
 * Drives a data server (docs/internals/server.md). All input of one iteration of the event loop goes to
 * the replicas first. Then `end` performs the effects, in an order on which durability depends. So each peer
 * gets one payload, and the log gets one write (group commit).
 */

import type { TimerHandle } from '../../protocol/timers.ts'
import type { ChainLog } from '../../storage/chain-log/chain-log.ts'
import type { WalDurabilitySetting } from '../../storage/chain-log/durability-setting.ts'
import type { ClientActivity } from './activity/activity.ts'
import type { LocalCalls } from './clients/local-calls.ts'
import type { NativeProtocolListener } from './clients/native-listener.ts'
import type { ServerContext } from './context.ts'
import type { CurrentIteration } from './current-iteration.ts'
import type { HealthMonitor } from './health/health-monitor.ts'
import type { Interruptions } from './health/interruptions.ts'
import type { WorkSigns } from './health/work-signs.ts'
import type { ChainSendQuotas } from './hosting/chain-send-quotas.ts'
import type { DamageTracker } from './hosting/damage-tracker.ts'
import type { HostedReplicas } from './hosting/hosted-replicas.ts'
import type { ReplicaHost } from './hosting/replica-host.ts'
import type { ReplicaLifecycle } from './hosting/replica-lifecycle.ts'
import type { ScrubDriver } from './hosting/scrub-driver.ts'
import type { TableKeeper } from './hosting/table-keeper.ts'
import type { OutgoingMessageBatcher } from './network/outgoing.ts'
import type { PeerRouter } from './network/peers.ts'
import type { ClientWorkScheduler } from './scheduler.ts'
import type { SpaceMonitor } from './space/space-monitor.ts'

/** After this many ticks in which every replica was idle, the server *rests*: it slows down its timer. */
const IDLE_TICKS = 8
/**
 * A resting server's timer runs this many times slower than usual. The factor must stay small enough that a
 * heartbeat is still sent within `4 * retryMs`, the least `stallMs` that the limits of a chain allow.
 */
const RESTING_FACTOR = 4

export interface DataServerForIteration extends ServerContext {
  readonly iteration: CurrentIteration
  readonly scheduler: ClientWorkScheduler
  readonly outgoing: OutgoingMessageBatcher
  readonly sendQuotas: ChainSendQuotas
  readonly replicas: HostedReplicas
  readonly damage: Pick<DamageTracker, 'tellReplicas' | 'onTick'>
  readonly space: Pick<SpaceMonitor, 'measure' | 'measureIfDue'>
  readonly work: WorkSigns
  readonly health: Pick<HealthMonitor, 'onTick'>
  readonly interruptions: Pick<Interruptions, 'onTick'>
  readonly peers: Pick<PeerRouter, 'deliverLocalMessages' | 'onTick' | 'broadcast'>
  readonly local: Pick<LocalCalls, 'times' | 'onTick'>
  readonly activity: Pick<ClientActivity, 'nowMs' | 'endIteration'>
  readonly native: Pick<NativeProtocolListener, 'activity' | 'times' | 'mapSubscribers' | 'endIteration'>
  readonly scrubs: ScrubDriver
  readonly tables: Pick<TableKeeper, 'onTick' | 'close'>
  readonly log: Pick<ChainLog, 'write' | 'writeHints'>
  readonly durability: Pick<WalDurabilitySetting, 'policy'>
  readonly lifecycle: Pick<ReplicaLifecycle, 'remember' | 'remove' | 'confirmDurable'>
}

export class ServerIterationDriver {
  readonly #server: DataServerForIteration
  #isStopped = false
  #ticker: TimerHandle | null = null
  #tickMs = 0
  #idleTicks = 0

  constructor(server: DataServerForIteration) {
    this.#server = server
  }

  /**
   * Ends an event loop iteration. It runs the clients' queued requests, and then sends the messages and
   * writes the log. If requests are left over from the last iteration, there is an extra round of sending and
   * writing before they run, so that replication does not wait for that backlog.
   */
  end(): void {
    if (this.#isStopped) return
    const { scheduler, iteration } = this.#server
    if (scheduler.isBehind && iteration.hasReplicasToFlush) this.#performEffects()
    scheduler.runWaiting()
    this.#server.damage.tellReplicas()
    this.#server.space.measureIfDue()
    iteration.endInput()
    this.#performEffects()
    scheduler.endIteration()
    this.#server.work.endIteration()
  }

  /** Ends this iteration at once, and stops all further iterations and ticks. */
  endLast(): void {
    this.#performEffects()
    this.#isStopped = true
    this.#ticker?.cancel()
    this.#server.tables.close()
  }

  /**
   * Sends the iteration's messages, and then writes the log. In this order, the successor's fdatasync
   * overlaps with ours (docs/internals/chain.md). The order is safe, because a replica answers a write
   * only after its record is durable, never in the same iteration.
   */
  #performEffects(): void {
    const { iteration, durability, log, lifecycle, peers, work } = this.#server
    const hosts = iteration.takeReplicasToFlush()
    // With this policy the log is never synced, so a record counts as durable once it is written. The
    // messages below may already report records as durable, so the log must be written before they are sent.
    if (durability.policy === 'never') log.write()
    for (const { config } of hosts) if (config !== null) lifecycle.remember(config)
    work.nextStep()
    this.#flushReplicas(hosts)
    peers.broadcast?.flush()
    work.nextStep()
    this.#send()
    work.nextStep()
    log.write()
    // Apply committed entries to the stores only now, after the ack has been sent to the predecessor.
    for (const { store } of hosts) store.endIteration()
    for (const { chain, config } of hosts) if (config?.removed) lifecycle.remove(chain)
    peers.deliverLocalMessages()
    if (this.#isResting() && hosts.some(({ isIdle }) => !isIdle)) this.#wake()
    if (hosts.some(this.#needsShorterTicks)) this.#tickEvery(this.#usualTickMs)
  }

  /** Lets each replica batch this iteration's output into one message for each neighbour. */
  #flushReplicas(hosts: readonly ReplicaHost[]): void {
    const { replicas, sendQuotas, iteration } = this.#server
    iteration.beginFlushing()
    for (const host of hosts) host.flush()
    for (let next = sendQuotas.next(); next !== null; next = sendQuotas.next()) replicas.get(next)?.flush()
  }

  #send(): void {
    const { outgoing, native, local, activity } = this.#server
    if (native.mapSubscribers.sendUpdates()) this.#server.iteration.schedule()
    outgoing.flush()
    native.endIteration()
    if (!local.times.hasAnswers && !native.times.hasAnswers && !native.activity.hasAnswers) return
    // One reading of the clock times all answers of this iteration.
    const nowMs = activity.nowMs()
    local.times.endIteration(nowMs)
    native.times.endIteration(nowMs)
    native.activity.endIteration(nowMs)
    activity.endIteration(nowMs)
  }

  /**
   * Starts the tick timer, which slows down while the server rests. Ticks and heartbeats wake the process,
   * and are nearly all the CPU cost of an idle server.
   */
  startTicks(): void {
    this.#tickEvery(this.#usualTickMs)
  }

  #tickEvery(ms: number): void {
    this.#ticker?.cancel()
    this.#tickMs = ms
    this.#ticker = this.#server.environment.timers.every(this.#tickMs, this.#onTick)
  }

  get #usualTickMs(): number {
    const { options, replicas } = this.#server
    let ms = options.tickMs ?? options.protocol.tickMs
    for (const { tickMsMax } of replicas.values()) ms = Math.min(ms, tickMsMax ?? ms)
    return ms
  }

  readonly #needsShorterTicks = ({ tickMsMax }: ReplicaHost): boolean =>
    tickMsMax !== undefined && tickMsMax < this.#tickMs && !this.#isResting()

  readonly #onTick = (): void => {
    const { options, log, replicas, lifecycle, health, scrubs } = this.#server
    const stepMs = this.#tickMs // the interval that has just passed; this tick may change `#tickMs`
    this.#server.interruptions.onTick()
    log.writeHints()
    this.#server.tables.onTick()
    for (const { store } of replicas.values()) store.catchUp()
    lifecycle.confirmDurable() // catches up if a slow store has delayed a confirmation
    scrubs.onTick(stepMs)
    this.#server.damage.onTick()
    this.#server.space.measure()
    replicas.stepAll({ type: 'tick' })
    replicas.forgetEntries()
    if (options.rests === false || !replicas.areIdle || scrubs.order !== null) this.#wake()
    else if (++this.#idleTicks === IDLE_TICKS) this.#tickEvery(RESTING_FACTOR * this.#usualTickMs)
    health.onTick(stepMs, this.#tickMs)
    this.#server.work.onTick()
    this.#server.local.onTick(stepMs)
    this.#server.peers.broadcast?.onTick(stepMs)
    this.#server.peers.onTick(stepMs)
  }

  #isResting(): boolean {
    return this.#idleTicks >= IDLE_TICKS
  }

  /** Ends the rest, if the server rests, and begins to count idle ticks anew. */
  #wake(): void {
    if (this.#tickMs !== this.#usualTickMs) this.#tickEvery(this.#usualTickMs)
    this.#idleTicks = 0
  }
}
