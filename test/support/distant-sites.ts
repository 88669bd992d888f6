/** Clusters of real processes in several sites, with delayed links between the sites. It needs no root. */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { join } from 'node:path'
import type { LocalCluster, LocalSite } from '../../sim/local-cluster/local-cluster.ts'

const PRELOAD = join(import.meta.dirname, 'far-dials.mjs')

export class DistantSites {
  readonly #homes: Readonly<Record<string, string>>
  readonly #placement: string
  readonly #directory: string
  readonly #relays: Server[] = []

  /** @param options.homes - the site of each process, by its name. */
  constructor(options: { homes: Readonly<Record<string, string>>; placement: string; directory: string }) {
    this.#homes = options.homes
    this.#placement = options.placement
    this.#directory = options.directory
  }

  /** Returns the names of the processes in a site. */
  processesIn = (site: string): string[] =>
    Object.keys(this.#homes).filter((name) => this.#homes[name] === site)

  siteOf = (name: string): string => this.#homes[name] ?? ''

  /** Tells `LocalCluster` how to start a process in its site. */
  hostOf = (name: string): LocalSite => ({
    host: '127.0.0.1',
    launcher: [
      'env',
      `NODE_OPTIONS=--import=${PRELOAD}`,
      `FAR_PORTS=${this.#fileOf(this.siteOf(name))}`,
      name.startsWith('n') ? `CATENARY_SITE=${this.siteOf(name)}` : `CATENARY_PLACEMENT=${this.#placement}`,
    ],
  })

  #fileOf = (site: string) => join(this.#directory, `far-from-${site}.json`)

  /** Opens the relays. Call it before the processes start. */
  async open(cluster: LocalCluster, roundTripMs: number): Promise<void> {
    const relays: { site: string; ports: [number, number] }[] = []
    for (const [name, site] of Object.entries(this.#homes))
      for (const port of [cluster.port(name), cluster.peerPort(name)])
        relays.push({ site, ports: [port, await this.#openRelay(port, roundTripMs / 2)] })
    for (const site of new Set(Object.values(this.#homes))) {
      const far = relays.filter((relay) => relay.site !== site).map(({ ports }) => ports)
      writeFileSync(this.#fileOf(site), JSON.stringify(far))
    }
  }

  async #openRelay(port: number, delayMs: number): Promise<number> {
    const relay = createServer({ noDelay: true }, (caller) => {
      const callee = connect({ host: '127.0.0.1', port, noDelay: true })
      forward(caller, callee, delayMs)
      forward(callee, caller, delayMs)
    })
    this.#relays.push(relay)
    await once(relay.listen(0, '127.0.0.1'), 'listening')
    return (relay.address() as AddressInfo).port
  }

  close(): void {
    for (const relay of this.#relays) relay.close()
  }
}

/** Copies bytes after a delay. They stay in order, because timers of equal length fire in order. */
function forward(from: Socket, to: Socket, delayMs: number): void {
  from.on('data', (bytes) => setTimeout(() => to.writable && to.write(bytes), delayMs))
  from.on('close', () => setTimeout(() => to.end(), delayMs))
  from.on('error', () => {}) // `close` follows
}
