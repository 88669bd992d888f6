import type { ClusterFaults } from '../cluster-faults.ts'
import { Rng } from '../kernel/rng.ts'
import { bothWays, type Link, LinkFaultTracker } from './link-faults.ts'
import { NarrowLinks } from './narrow-links.ts'
import type { Fault, FaultTargetSelector, NetworkPartitionShape } from './plan.ts'
import { resolveFaultTarget } from './targets.ts'

/** A narrow (low-bandwidth) link also gets this many times its latency, so that no check calls it healthy. */
const NARROW_LINK_LATENCY_FACTOR = 2

/** The functions that the nemesis provides. The nemesis cancels the timers when it heals the cluster. */
interface NetworkFaultTools {
  after(ms: number, run: () => void): void
  /** Returns a random number generator for the purpose with this name. */
  rng(name: string): Rng
  allProcessNames(): string[]
}

/** Applies the network faults of a plan (see plan.ts) to the links that they hit, and ends each on time. */
export class NetworkFaultInjector {
  readonly linkFaults: LinkFaultTracker
  readonly #narrowLinks: NarrowLinks
  readonly #cluster: ClusterFaults
  readonly #tools: NetworkFaultTools

  constructor(cluster: ClusterFaults, tools: NetworkFaultTools) {
    this.linkFaults = new LinkFaultTracker(cluster.network)
    this.#narrowLinks = new NarrowLinks(cluster.scheduler)
    this.#cluster = cluster
    this.#tools = tools
  }

  /** Ends all faults of links. */
  heal(): void {
    this.linkFaults.healAll()
    this.#narrowLinks.widenAll()
  }

  cutFor(links: readonly Link[], forMs: number): void {
    this.linkFaults.cut(links)
    this.#tools.after(forMs, () => this.linkFaults.restore(links))
  }

  /**
   * Silences the open connections of the target, or of all processes. It skips those of Redis clients,
   * because we cannot make such clients detect the silence.
   */
  forgetConnections(target: FaultTargetSelector | undefined): void {
    const { network } = this.#cluster
    // Only the Redis listeners have a port number as their name.
    const isRedis = (listener: string) => !Number.isNaN(Number(listener))
    if (target === undefined) return network.forgetConnections((_ends, listener) => !isRedis(listener))
    const name = this.#resolve(target)
    if (name === null) return
    network.forgetConnections((ends, listener) => !isRedis(listener) && ends.includes(name))
  }

  partition(shape: NetworkPartitionShape, forMs: number): void {
    this.cutFor(this.#linksCutBy(shape, this.#tools.allProcessNames()), forMs)
  }

  /** Returns the links that the partition cuts. */
  #linksCutBy(shape: NetworkPartitionShape, names: readonly string[]): Link[] {
    if (shape.type === 'control') {
      const alone = this.#resolve(shape.target)
      const { coordinators } = this.#cluster.view
      return alone === null
        ? []
        : coordinators.flatMap(({ name }) => (name === alone ? [] : bothWays(alone, name)))
    }
    if (shape.type === 'alone') {
      const alone = this.#resolve(shape.target)
      if (alone === null) return []
      const { clients } = this.#cluster
      const others = names.filter((name) => name !== alone && (shape.clientsToo || !clients.includes(name)))
      return others.flatMap((other) => bothWays(alone, other))
    }
    const bridge = shape.type === 'bridge' ? this.#resolve(shape.over) : null
    const shuffled = new Rng(shape.order).shuffled(names.filter((name) => name !== bridge))
    const oneSideCount = Math.max(1, Math.round(shuffled.length * shape.share))
    const otherSide = shuffled.slice(oneSideCount)
    return shuffled.slice(0, oneSideCount).flatMap((a) => otherSide.flatMap((b) => bothWays(a, b)))
  }

  /** Cuts the links from the target, or those to it, for a random share of the other processes. */
  oneWay({ target, mute, share, forMs }: Extract<Fault, { type: 'one-way' }>): void {
    const name = this.#resolve(target)
    if (name === null) return
    const rng = this.#tools.rng(`one-way ${name}`)
    const others = this.#tools.allProcessNames().filter((other) => other !== name && rng.chance(share))
    const links = others.map((other): Link => (mute === 'out' ? [name, other] : [other, name]))
    this.cutFor(links, forMs)
  }

  /** Cuts the target off from the data server `peer`, or from all other data servers. */
  serverCut({ target, peer, mute, forMs }: Extract<Fault, { type: 'server-cut' }>): void {
    const name = this.#resolve(target)
    if (name === null) return
    const isMuted = ([from]: Link) => mute === 'both' || mute === (from === name ? 'out' : 'in')
    const links = this.#otherServers(name)
      .filter((other) => peer === undefined || other === this.#resolve(peer))
      .flatMap((other) => bothWays(name, other))
      .filter(isMuted)
    this.cutFor(links, forMs)
  }

  /** Makes the round trips between the server `name` and the other data servers `extraMs` longer. */
  distance(name: string, { extraMs, forMs }: Extract<Fault, { type: 'distance' }>): void {
    const links = this.#otherServers(name).flatMap((other) => bothWays(name, other))
    const oneWayUs = Math.round((extraMs * 1000) / 2)
    this.#delayFor(links, oneWayUs, forMs)
  }

  /** Delays the messages that a server gets from its successors. Its own messages are not delayed. */
  holdAcks(name: string, { extraMs, forMs }: Extract<Fault, { type: 'held-acks' }>): void {
    const replicas =
      this.#cluster.view.servers.find((server) => server.name === name)?.replicas?.values() ?? []
    const successors = new Set([...replicas].flatMap(({ downstream }) => downstream?.server ?? []))
    const links = [...successors].map((successor) => [successor, name] as const)
    this.#delayFor(links, Math.round(extraMs * 1000), forMs)
  }

  #delayFor(links: readonly Link[], extraUs: number, forMs: number): void {
    this.linkFaults.delay(links, extraUs)
    this.#tools.after(forMs, () => this.linkFaults.delay(links, -extraUs))
  }

  #otherServers(name: string): string[] {
    return this.#cluster.view.servers.map((server) => server.name).filter((other) => other !== name)
  }

  /** Breaks the connections between two processes, or slows or narrows the link from one to the other. */
  applyToLink(fault: Extract<Fault, { type: 'link-break' | 'slow-link' | 'narrow-link' }>): void {
    const [a, b] =
      fault.type === 'link-break'
        ? [this.#resolve(fault.a), this.#resolve(fault.b)]
        : [this.#resolve(fault.from), this.#resolve(fault.to)]
    if (a === null || b === null || a === b) return
    if (fault.type === 'link-break') return this.#cluster.network.break(a, b)
    if (fault.type === 'narrow-link') {
      this.#cluster.network.costModel = this.#narrowLinks
      if (!this.#narrowLinks.narrow(a, b, fault.bytesPerSecond)) return
      this.#tools.after(fault.forMs, () => this.#narrowLinks.widen(a, b))
    }
    this.linkFaults.slow(a, b, fault.type === 'slow-link' ? fault.factor : NARROW_LINK_LATENCY_FACTOR)
    this.#tools.after(fault.forMs, () => this.linkFaults.endSlow(a, b))
  }

  #resolve(target: FaultTargetSelector): string | null {
    return resolveFaultTarget(this.#cluster, target)
  }
}
