/**
 * Lets a proxy answer as a Redis Sentinel. Every proxy can serve every request, so each client host (IP
 * address) may have a different master. Clients close even busy connections when their master changes. So the
 * proxies report to each other which hosts have *data connections* to them, which are connections that have
 * used keys or channels. All proxies follow these rules:
 *
 * 1. A host keeps the ready proxy at which it has had data connections for the longest time.
 * 2. Any other host gets a proxy that has been ready for a while, by a rendezvous hash.
 * 3. Subscribers are told of a new master only when theirs has failed.
 */

import { toServerIds } from '../../../protocol/chain-config.ts'
import type { ServerId } from '../../../protocol/ids.ts'
import type { Timers } from '../../../protocol/timers.ts'
import type { Address } from '../../../protocol/transport.ts'
import type { RedisClientState } from '../connection/client-state.ts'
import { sha1 } from '../programs/sha1.ts'
import type { PubSubChannels } from '../pubsub/channels.ts'
import { encodeLatin1 } from '../resp/latin1.ts'
import type { RedisPeer, RedisStore } from '../routing/redis-store.ts'
import { encodeListenerMessage, type SentinelReport } from './messages.ts'

/** The name of the master. It is the one in the examples of Redis and of its clients. */
export const MASTER_NAME = 'mymaster'

/** A proxy gets new client hosts once it has been ready for this long. */
const STABLE_MS = 10_000
const REPORT_EVERY_MS = 1000
/** A changed report is delayed by this time per client host, so that long reports are sent less often. */
const REPORT_MS_PER_HOST = 0.1
/**
 * If this process pauses for this long, its clients may have moved to another proxy. After a start or such a
 * pause, this is also the longest wait for the reports of the others.
 */
const PAUSE_MS = 2000

type Client = Pick<RedisClientState, 'remote'>

export type ProxyEndpoint = Pick<RedisPeer, 'server' | 'address'>

/** The times since which a proxy has been ready, and each client host has had data connections there. */
interface ProxyState {
  readonly readySinceMs: number
  readonly clientHosts: ReadonlyMap<string, { readonly sinceMs: number }>
}

type ReadyProxy = ProxyEndpoint & ProxyState

export class Sentinel {
  readonly #store: RedisStore
  readonly #channels: PubSubChannels
  readonly #timers: Pick<Timers, 'nowMs'>
  /** The hosts with data connections to this proxy: since when each has had any, and how many it has. */
  readonly #clientHosts = new Map<string, { sinceMs: number; connections: number }>()
  /** The last report of each other proxy. Null if it has said that it is not ready; absent if none is known. */
  readonly #reports = new Map<ServerId, ProxyState | null>()
  /** When the last known failure of each proxy (this one too) ended. A proxy is ready only since then. */
  readonly #failureEndedAtMs = new Map<ServerId, number>()
  /** The ready proxies at the last tick. */
  #readyAtLastTick: readonly ReadyProxy[] = []
  /** When this process was last seen running: at a tick, a report or a client's request. */
  #lastActiveMs = -Infinity
  #reportedAtMs = -Infinity
  #isReportOutdated = false
  /** The functions that resolve the promises of `untilInformed`. */
  readonly #waiting: (() => void)[] = []

  constructor(store: RedisStore, channels: PubSubChannels, timers: Pick<Timers, 'nowMs'>) {
    this.#store = store
    this.#channels = channels
    this.#timers = timers
  }

  /** The other proxies, silent ones included. */
  get others(): RedisPeer[] {
    return this.#store.peers.list().filter(({ isProxy }) => isProxy)
  }

  /** The replica ports of the ready proxies, at which they appear as replicas. */
  get replicas(): ProxyEndpoint[] {
    return this.#readyProxies.flatMap(({ server }) => {
      const address = this.#store.view.redisReplicaAddress(server)
      return address === null ? [] : [{ server, address }]
    })
  }

  /** Returns the master of a client, or null if this server knows none. */
  masterOf(client: Client): ProxyEndpoint | null {
    return chooseMaster(this.#readyProxies, hostOf(client), this.#timers.nowMs())
  }

  /** Resolves when this proxy knows which proxies the clients use. Returns null if it knows already. */
  untilInformed(): Promise<void> | null {
    this.#noticePause()
    return this.#isInformed ? null : new Promise((resolve) => this.#waiting.push(resolve))
  }

  /** Counts a data connection: 1 when it first uses keys or channels, and -1 when it closes. */
  countDataConnection(client: Client, change: 1 | -1): void {
    const host = hostOf(client)
    const known = this.#clientHosts.get(host) ?? { sinceMs: this.#timers.nowMs(), connections: 0 }
    this.#isReportOutdated ||= known.connections === 0 || known.connections + change === 0
    known.connections += change
    if (known.connections === 0) this.#clientHosts.delete(host)
    else this.#clientHosts.set(host, known)
  }

  onReport(from: ServerId, { readyMs, addresses, wantsReport }: SentinelReport): void {
    this.#noticePause()
    const nowMs = this.#timers.nowMs()
    const before = this.#reports.get(from)?.clientHosts
    const hosts = addresses.map(([host, ageMs]) => {
      // A delay of the report makes this time too late. So of two similar times, the earlier one is better.
      const sinceMs = nowMs - ageMs
      const known = before?.get(host)
      const isKnownBetter = known && known.sinceMs <= sinceMs && sinceMs - known.sinceMs < PAUSE_MS
      return [host, isKnownBetter ? known : { sinceMs }] as const
    })
    const state = readyMs === null ? null : { readySinceMs: nowMs - readyMs, clientHosts: new Map(hosts) }
    this.#reports.set(from, state)
    this.#isReportOutdated ||= wantsReport
    this.#endWaiting()
  }

  onTick(): void {
    this.#noticePause()
    const before = this.#readyAtLastTick
    const ready = this.#readyProxies
    const nowMs = this.#timers.nowMs()
    const isAmong = (proxies: readonly ReadyProxy[], proxy: ProxyEndpoint) =>
      proxies.some(
        (other) => other.server === proxy.server && formatHostAndPort(other) === formatHostAndPort(proxy),
      )
    const failed = before.filter((proxy) => !isAmong(ready, proxy))
    const returned = ready.filter((proxy) => !isAmong(before, proxy))
    this.#readyAtLastTick = ready
    // Keep a report that says "not ready". Without it, that proxy would count as ready until its next report.
    for (const { server } of failed) if (this.#reports.get(server) !== null) this.#reports.delete(server)
    // A proxy that appears for the first time has not failed, so the time in its own report counts.
    const recovered = returned.filter(({ server }) => this.#failureEndedAtMs.has(server))
    for (const { server } of [...failed, ...recovered]) this.#failureEndedAtMs.set(server, nowMs)
    const self = ready.find(({ server }) => server === this.#store.id)
    const isIsolated = self === undefined || (ready.length === 1 && this.others.length > 1)
    if (isIsolated) this.#forgetFailuresOfOthers()
    if (failed.length + returned.length > 0) this.#announce(before, failed, returned)
    this.#report(self)
    this.#endWaiting()
  }

  /**
   * Forgets which other proxies have failed, so that their own reports tell since when they have been ready.
   * While this proxy is isolated, healthy ones seem to fail, although they keep their clients.
   */
  #forgetFailuresOfOthers(): void {
    for (const server of this.#failureEndedAtMs.keys())
      if (server !== this.#store.id) this.#failureEndedAtMs.delete(server)
  }

  /** Treats the start of this process, and a long pause of it, as a failure that has just ended. */
  #noticePause(): void {
    const nowMs = this.#timers.nowMs()
    if (nowMs - this.#lastActiveMs >= PAUSE_MS) {
      this.#failureEndedAtMs.set(this.#store.id, nowMs)
      this.#reports.clear()
      this.#isReportOutdated = true
    }
    this.#lastActiveMs = nowMs
  }

  /** Whether all ready proxies have reported since the last pause, or the wait for them has timed out. */
  get #isInformed(): boolean {
    const { id, view } = this.#store
    if (this.#timers.nowMs() - (this.#failureEndedAtMs.get(id) ?? 0) >= PAUSE_MS) return true
    const knowsMembers = view.chains.every(({ members }) => members.every(({ server }) => view.knows(server)))
    return knowsMembers && this.others.every(({ server, isReady }) => !isReady || this.#reports.has(server))
  }

  #endWaiting(): void {
    if (this.#waiting.length > 0 && this.#isInformed) for (const resolve of this.#waiting.splice(0)) resolve()
  }

  get #readyProxies(): ReadyProxy[] {
    const { id, view, cutOff } = this.#store
    const address = cutOff === null ? view.redisAddress(id) : null
    // A proxy counts as ready unless its last report says otherwise.
    const others = this.others.filter(({ server, isReady }) => isReady && this.#reports.get(server) !== null)
    const proxies = address === null ? others : [{ server: id, address }, ...others]
    return proxies.map((proxy) => this.#withState(proxy))
  }

  #withState({ server, address }: ProxyEndpoint): ReadyProxy {
    const report = this.#reports.get(server)
    const clientHosts = server === this.#store.id ? this.#clientHosts : (report?.clientHosts ?? new Map())
    const failureEndedAtMs = this.#failureEndedAtMs.get(server) ?? -Infinity
    const readySinceMs = Math.max(report?.readySinceMs ?? -Infinity, failureEndedAtMs)
    return { server, address, clientHosts, readySinceMs }
  }

  /** Sends a report to the other proxies if one is due. `self` is undefined if this proxy is not ready. */
  #report(self: ReadyProxy | undefined): void {
    const nowMs = this.#timers.nowMs()
    const waitMs = this.#isReportOutdated ? this.#clientHosts.size * REPORT_MS_PER_HOST : REPORT_EVERY_MS
    const { others } = this
    if (nowMs - this.#reportedAtMs < waitMs || others.length === 0) return
    this.#reportedAtMs = nowMs
    this.#isReportOutdated = false
    const report = encodeListenerMessage({
      type: 'sentinel',
      readyMs: self === undefined ? null : nowMs - self.readySinceMs,
      addresses: Array.from(this.#clientHosts, ([host, { sinceMs }]) => [host, nowMs - sinceMs]),
      wantsReport: !this.#isInformed,
    })
    this.#store.peers.sendToRedisListeners(report, toServerIds(others))
  }

  /** Tells each subscriber of the failed and returned proxies, and of its new master if it needs one. */
  #announce(
    before: readonly ReadyProxy[],
    failed: readonly ReadyProxy[],
    returned: readonly ReadyProxy[],
  ): void {
    const nowMs = this.#timers.nowMs()
    this.#isReportOutdated = true
    for (const client of this.#channels.receiversOf(['+switch-master', '+sdown', '+slave'])) {
      const tell = (channel: string, text: string) =>
        this.#channels.sendToClient(client, channel, encodeLatin1(text))
      const oldMaster = chooseMaster(before, hostOf(client), nowMs)
      const master = chooseMaster(this.#readyAtLastTick, hostOf(client), nowMs)
      if (master === null) continue
      if (oldMaster !== null && failed.includes(oldMaster)) {
        // node-redis ignores `+switch-master`. It asks for the master again after any of the other events.
        tell('+sdown', `master ${MASTER_NAME} ${formatHostAndPort(oldMaster)}`)
        tell('+switch-master', `${MASTER_NAME} ${formatHostAndPort(oldMaster)} ${formatHostAndPort(master)}`)
      }
      for (const proxy of [...failed, ...returned]) {
        const address = this.#store.view.redisReplicaAddress(proxy.server)
        if (address === null) continue
        const text = `slave ${nameOfReplica(address)} ${formatHostAndPort({ address })} @ ${MASTER_NAME} ${formatHostAndPort(master)}`
        tell(failed.includes(proxy) ? '+sdown' : '+slave', text)
      }
    }
  }
}

export const nameOfReplica = ({ host, port }: Address): string => `${host}:${port}`

const formatHostAndPort = ({ address }: Pick<ProxyEndpoint, 'address'>): string =>
  `${address.host} ${address.port}`

/** Returns a client's IP address. An IPv6 socket shows an IPv4 client as `[::ffff:10.0.0.1]:port`. */
const hostOf = ({ remote }: Client): string => remote.replace(/^\[?(?:::ffff:)?(.*?)\]?:\d+$/, '$1')

/** Applies rules 1 and 2 from the top of this file. */
function chooseMaster(proxies: readonly ReadyProxy[], host: string, nowMs: number): ReadyProxy | null {
  const sinceMsAt = ({ clientHosts, readySinceMs }: ReadyProxy) =>
    Math.max(clientHosts.get(host)?.sinceMs ?? Infinity, readySinceMs)
  const [longestUsed] = proxies
    .filter(({ clientHosts }) => clientHosts.has(host))
    .sort((a, b) => sinceMsAt(a) - sinceMsAt(b))
  if (longestUsed !== undefined) return longestUsed
  const stable = proxies.filter(({ readySinceMs }) => nowMs - readySinceMs >= STABLE_MS)
  let best: ReadyProxy | null = null
  let bestScore = ''
  for (const proxy of stable.length > 0 ? stable : proxies) {
    const score = sha1(`${host} ${proxy.server}`)
    if (score > bestScore) [best, bestScore] = [proxy, score]
  }
  return best
}
