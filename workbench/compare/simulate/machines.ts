/**
 * Charges the costs of an experiment to a simulated cluster, and sends its messages over the limited links.
 */
import type { MessageBatch } from '../../../protocol/codec/batch.ts'
import { wireBytesOf } from '../../sim/faults/narrow-links.ts'
import type { TransmissionCostModel } from '../../sim/kernel/network-model.ts'
import type { SimProcess } from '../../sim/kernel/process.ts'
import type { VirtualTimeScheduler } from '../../sim/kernel/scheduler.ts'
import { DATA_SERVER_LISTENER_NAME } from '../../sim/server/sim-data-server.ts'
import type { SimulatedHardwareCosts } from '../description/costs.ts'
import type { MeasurementPoint } from '../description/measurement-point.ts'
import { findLinkConditions } from '../description/network.ts'
import { type BandwidthLimitedLink, BandwidthLimitedLinks } from './bandwidth-limited-links.ts'

/** Observes the machines, so that a page can draw their work. Hosts are named as in the experiment. */
export interface MachineWatcher {
  /** A message has passed its link's limits, and begins its latency. `arrivesUs` leaves out the jitter. */
  onMessage(message: {
    from: string
    to: string
    batch: MessageBatch
    leftUs: number
    arrivesUs: number
  }): void
  /** A replica sends or receives `batch`. If `batch` is null, the replica puts values into its store. */
  onWork(work: { host: string; batch: MessageBatch | null; fromUs: number; untilUs: number }): void
}

/** A replica or a client. */
export interface SimulatedHost {
  /** The name in the experiment. The process of a replica may have another name. */
  readonly name: string
  readonly process: SimProcess
  readonly isReplica: boolean
  /** The CPU time that the host has used. It is counted without `slowness`. */
  cpuUs: number
  /** All work takes this many times as long. */
  slowness: number
}

interface Path {
  readonly from: SimulatedHost
  readonly to: SimulatedHost
  readonly delayUs: number
  readonly limitedLink: BandwidthLimitedLink | null
  /** When the receiver has last read from this path's connection. */
  readAtUs: number | null
}

export class SimulatedMachines implements TransmissionCostModel {
  watcher: MachineWatcher | null = null
  readonly #scheduler: VirtualTimeScheduler
  readonly #costs: SimulatedHardwareCosts
  readonly #cpuShare: number
  /** The paths between all hosts, by the names of their processes. */
  readonly #paths = new Map<string, ReadonlyMap<string, Path>>()

  constructor(
    scheduler: VirtualTimeScheduler,
    hosts: readonly SimulatedHost[],
    { point, costs }: { point: MeasurementPoint; costs: SimulatedHardwareCosts },
  ) {
    this.#scheduler = scheduler
    this.#costs = costs
    this.#cpuShare = (point.cpuPercent ?? 100) / 100
    const limitedLinks = new BandwidthLimitedLinks(scheduler, point.network)
    for (const from of hosts) {
      const paths = hosts.map((to): [string, Path] => {
        const ends = { from: from.name, to: to.name }
        const delayUs = findLinkConditions(point.network, ends).delayMs * 1000
        return [to.process.name, { from, to, delayUs, limitedLink: limitedLinks.open(ends), readAtUs: null }]
      })
      this.#paths.set(from.process.name, new Map(paths))
    }
  }

  /**
   * Charges the sender for a message. The message leaves only when the sender has done all earlier work, so
   * that no work has an effect before its time has passed.
   *
   * @param leave - is called when the message has passed its link's limits, and begins its latency.
   * @returns a function that charges the receiver, or null for a free message, such as a coordinator's.
   */
  carry(message: Parameters<TransmissionCostModel['carry']>[0], leave: () => void): (() => void) | null {
    const path = this.#paths.get(message.from)?.get(message.to)
    if (path === undefined || message.listener !== DATA_SERVER_LISTENER_NAME) {
      leave()
      return null
    }
    const { from, to, delayUs, limitedLink } = path
    const { messageUs, kilobyteUs, latencyUs } = this.#costs
    const batch = message.payload as MessageBatch
    const bytes = wireBytesOf(batch)
    const bytesUs = (kilobyteUs * bytes) / 1000
    const onPassed = () => {
      const leftUs = this.#scheduler.nowUs
      const arrivesUs = leftUs + latencyUs + delayUs
      this.watcher?.onMessage({ from: from.name, to: to.name, batch, leftUs, arrivesUs })
      leave()
    }
    const sentUs = this.#chargeCpu(from, messageUs + bytesUs, batch)
    this.#scheduler.at(sentUs, limitedLink === null ? onPassed : () => limitedLink.send(bytes, onPassed))
    return () => this.#chargeCpu(to, this.#receiveUs(path) + bytesUs + this.#requestsUs(batch), batch)
  }

  waitingBytes(from: string, to: string): number {
    return this.#paths.get(from)?.get(to)?.limitedLink?.waitingBytes() ?? 0
  }

  passedBytes(from: string, to: string): number {
    return this.#paths.get(from)?.get(to)?.limitedLink?.passedBytes() ?? 0
  }

  /** Charges a replica for values that it has put into its store. */
  onStored(host: SimulatedHost, count: number): void {
    if (count > 0) this.#chargeCpu(host, count * this.#costs.storeUs, null)
  }

  /** Keeps a replica busy; the work of clients is free. @returns the time at which the work is done. */
  #chargeCpu(host: SimulatedHost, us: number, batch: MessageBatch | null): number {
    if (!host.isReplica) return this.#scheduler.nowUs
    host.cpuUs += us
    const takesUs = (us * host.slowness) / this.#cpuShare
    const fromUs = host.process.occupy(takesUs)
    this.watcher?.onWork({ host: host.name, batch, fromUs, untilUs: fromUs + takesUs })
    return fromUs + takesUs
  }

  /**
   * Records that the receiver reads from a connection, and returns the CPU time for that. A real server reads
   * all messages that wait there with one system call, so it pays once.
   */
  #receiveUs(path: Path): number {
    const { nowUs } = this.#scheduler
    const isShared = this.#costs.batching && path.readAtUs === nowUs
    path.readAtUs = nowUs
    return isShared ? 0 : this.#costs.messageUs
  }

  #requestsUs(batch: MessageBatch): number {
    if (batch.type !== 'client') return 0
    const { readUs, writeUs } = this.#costs
    return batch.messages.reduce((us, { type }) => us + (type === 'write' ? writeUs : readUs), 0)
  }
}
