/** Clusters of real processes in several sites, with delayed links between the sites. It needs no root. */

import type { LocalCluster, ProcessHost } from '../../server/node/local/local-cluster.ts'
import { NetworkEmulator } from '../../workbench/compare/links/network-emulator.ts'

export class DistantSites {
  readonly #homes: Readonly<Record<string, string>>
  readonly #placement: string
  readonly #links = new NetworkEmulator()

  /** @param options.homes - the site of each process, by its name. */
  constructor(options: { homes: Readonly<Record<string, string>>; placement: string }) {
    this.#homes = options.homes
    this.#placement = options.placement
  }

  /** Returns the names of the processes in a site. */
  processesIn = (site: string): string[] =>
    Object.keys(this.#homes).filter((name) => this.#homes[name] === site)

  siteOf = (name: string): string => this.#homes[name] ?? ''

  /** Tells `LocalCluster` how to start a process in its site. */
  hostOf = (name: string): ProcessHost => {
    const { host, launcher } = this.#links.hostOf(name)
    const setting = name.startsWith('n')
      ? `CATENARY_SITE=${this.siteOf(name)}`
      : `CATENARY_PLACEMENT=${this.#placement}`
    return { host, launcher: [...launcher, 'env', setting] }
  }

  /** Opens the links. Call it before the processes start. */
  async open(cluster: LocalCluster, roundTripMs: number): Promise<void> {
    const names = Object.keys(this.#homes)
    const ports = names.map((name) => [name, [cluster.port(name), cluster.peerPort(name)]])
    await this.#links.open({ servers: Object.fromEntries(ports), clients: [] })
    const links = names.flatMap((from) =>
      names
        .filter((to) => this.siteOf(to) !== this.siteOf(from))
        .map((to) => ({ from, to, delayMs: roundTripMs / 2, megabits: null })),
    )
    await this.#links.setNetwork({ links, bandwidths: {}, sites: {} })
  }

  close(): Promise<void> {
    return this.#links.close()
  }
}
