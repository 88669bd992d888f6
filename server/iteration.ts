/**
 * The end of an iteration of the event loop (ARCHITECTURE §8). Everything that arrives in one iteration is
 * fed to the cores first. Then `end` runs the phases once, in an order on which the durability of writes
 * rests.
 */
import type { ChainConfig } from '../protocol/chain-config.ts'
import type { ListenerTimes } from './clients/listener-times.ts'
import type { NativeListener } from './clients/native-listener.ts'
import type { HostedReplicas } from './hosting/hosted-replicas.ts'
import type { LinkShares } from './hosting/link-shares.ts'
import { type HostedReplica, ReplicaHost } from './hosting/replica-host.ts'
import type { Outgoing } from './network/outgoing.ts'
import type { DataServerPorts } from './ports.ts'
import type { Reconfigurations } from './reconfigurations.ts'
import type { Scheduler } from './scheduler.ts'
import type { ChainLog } from './storage/chain-log.ts'
import type { LogDurability } from './storage/durability.ts'

interface IterationParts {
  readonly ports: Pick<DataServerPorts, 'atIterationEnd' | 'clock'>
  readonly replicas: HostedReplicas
  readonly scheduler: Scheduler
  readonly log: ChainLog
  readonly durability: LogDurability
  readonly shares: LinkShares
  readonly outgoing: Outgoing
  readonly listener: NativeListener
  readonly listenerTimes: ReadonlyMap<string, ListenerTimes>
  readonly reconfigurations: Reconfigurations
  /** Puts a configuration on the disk, before a replica sends anything under it. */
  remember(config: ChainConfig): void
  /** Does the work that no request waits for. */
  tidyUp(touched: readonly HostedReplica[]): void
}

/** No step of background work begins when the replicas have taken this long to end an iteration. */
const BACKGROUND_MS = 10

export class Iteration {
  readonly #parts: IterationParts
  /** The replicas that had events in this iteration. */
  #touched: HostedReplica[] = []
  #isScheduled = false
  #isOver = false
  #flushingSinceMs = 0

  constructor(parts: IterationParts) {
    this.#parts = parts
  }

  /** Notes that a replica has handled events in this iteration. The caller names each replica once. */
  touch(hosted: HostedReplica): void {
    this.#touched.push(hosted)
    this.schedule()
  }

  /**
   * Whether a replica that is being flushed may still do background work. One that may not goes first in
   * the next iteration. This work does not share the scheduler with the clients: a thousand connections would
   * leave it a thousandth of the time, and could write keys faster than it deletes them.
   */
  get hasTime(): boolean {
    return this.#parts.ports.clock.nowMs() - this.#flushingSinceMs < BACKGROUND_MS
  }

  /** Makes this iteration end even if no replica was touched. */
  schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#parts.ports.atIterationEnd(this.end)
  }

  /**
   * Runs the clients' work that waits, and carries out what the turn has caused. If clients have more work
   * than time, the messages of replication leave before it, too.
   */
  readonly end = (): void => {
    if (this.#isOver) return
    const { scheduler } = this.#parts
    if (scheduler.isBehind && this.#touched.length > 0) this.#carryOut()
    scheduler.runWaiting()
    this.#isScheduled = false
    this.#carryOut()
    scheduler.endIteration()
  }

  /**
   * The successor hears of a turn's entries before our disk does, so that its fdatasync runs while ours does
   * (ARCHITECTURE §3.1). An answer to a write never rests on the records of its own turn: the core gives it
   * out once the entry is durable at every member.
   */
  #carryOut(): void {
    const touched = this.#touched
    this.#touched = []
    const { durability, log, remember, tidyUp } = this.#parts
    // Without fdatasync a record counts as durable once it is written, and the messages of this iteration may
    // say so.
    if (durability.policy === 'never') log.write()
    for (const { config } of touched) if (config !== null) remember(config)
    this.#replicate(touched)
    this.#send()
    log.write()
    // Stores apply what has committed only now: the ack that says so to the predecessor has left already.
    for (const { store } of touched) store.endIteration()
    tidyUp(touched)
  }

  /** Ends this iteration at once. No other one follows. */
  endLast(): void {
    this.#carryOut()
    this.#isOver = true
  }

  /** Lets each replica put what its turn has caused into one message for each neighbour. */
  #replicate(touched: readonly HostedReplica[]): void {
    const { replicas, shares, reconfigurations, ports } = this.#parts
    this.#flushingSinceMs = ports.clock.nowMs()
    for (const hosted of touched) {
      hosted.flush()
      if (hosted instanceof ReplicaHost && hosted.config !== null) reconfigurations.look(hosted.replica)
    }
    for (let next = shares.next(); next !== null; next = shares.next()) replicas.get(next)?.flush()
  }

  #send(): void {
    const { outgoing, listener, listenerTimes, ports } = this.#parts
    outgoing.flush()
    listener.endIteration()
    for (const times of listenerTimes.values()) if (times.hasAnswers) times.endIteration(ports.clock.nowMs())
  }
}
