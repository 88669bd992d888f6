import type { ReplicaReport } from '../../protocol/cluster.ts'
import type { ChainId, Incarnation, ServerId } from '../../protocol/ids.ts'
import { Membership } from '../../server/membership.ts'
import type { MembershipOptions } from '../../server/membership-ports.ts'
import { simControlPorts } from './control-ports.ts'
import { SimLife, type SimSite } from './session-platform.ts'

/** The real membership of a simulated data server, in the present life of its process. */
export class SimMembership {
  readonly #life: SimLife
  readonly #membership: Membership

  /** @param options.coordinators - names of the coordinators' processes. */
  constructor(site: SimSite, options: Omit<MembershipOptions, 'ports'>) {
    this.#life = new SimLife(site)
    this.#membership = new Membership({ ...options, ports: simControlPorts(site, this.#life) })
  }

  start(incarnation: Incarnation): void {
    this.#life.promised()
    this.#membership.start(incarnation)
  }

  report(chain: ChainId, report: ReplicaReport): void {
    this.#life.promised()
    this.#membership.report(chain, report)
  }

  meet(server: ServerId): void {
    this.#life.promised()
    this.#membership.meet(server)
  }

  /**
   * Closes the session, so that nobody has to wait until it expires. The server must have stopped serving
   * before.
   */
  stop(): void {
    this.#life.promised()
    this.#membership.stop().catch(this.#life.onBug)
  }

  /** The disk has failed, and the server has left every chain. */
  abandon(): void {
    this.#life.promised()
    this.#membership.abandon().catch(this.#life.onBug)
  }
}
