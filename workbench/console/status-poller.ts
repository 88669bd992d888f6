/**
 * Polls the processes of a cluster. Each process is asked separately with a short timeout, so that a dead
 * process does not delay the others. A process that does not answer is displayed as silent, with its last
 * known state.
 */
import { type Client, type ConnectOptions, connect, StoreError } from '../../client/index.ts'
import type { TlsOptions } from '../../transport/tls-options.ts'
import { describeClusterChanges } from './cluster-changes.ts'
import { fetchStatusText, type StatusFetchResult } from './fetch-status.ts'
import type { ParsedCoordinatorStatus, ParsedServerStatus } from './parse-status.ts'
import { parseProcessStatus, toParsedServerStatus } from './parse-status.ts'
import {
  computeLiveRatesAndLatencies,
  type RequestLatencyHistograms,
  subtractRequestHistograms,
} from './request-histograms.ts'
import type {
  ClusterChangeLogLine,
  LiveChainConfig,
  LiveClusterSnapshot,
  LiveCoordinatorStatus,
  LiveRatesAndLatencies,
  LiveServerStatus,
} from './snapshot.ts'

export interface ClusterStatusPollerOptions {
  /**
   * Addresses (`host:port`) of the http listeners of data servers and coordinators, or of the client ports of
   * data servers. The remaining chain members are discovered through the data servers.
   */
  readonly addresses: readonly string[]
  /**
   * Process names by address, if they are known in advance. They label processes that have never answered.
   */
  readonly names?: ReadonlyMap<string, string>
  readonly cluster?: string
  /** How clients reach the data servers. Default: tcp. */
  readonly transport?: string
  /** The credentials for the servers' http listeners. Viewers never see them. Default: none. */
  readonly authorization?: string | null
  /** The TLS options for all connections. Default: null, which means no TLS. */
  readonly tls?: TlsOptions | null
  /** The credentials for the native ports of data servers. */
  readonly credentials?: Pick<ConnectOptions, 'user' | 'password'>
}

/** The client addresses that the processes have reported. With nats, a server's address is its name. */
export interface ClientListenerAddresses {
  readonly servers: readonly string[]
  readonly coordinators: readonly string[]
}

export interface ClusterPollResult {
  readonly snapshot: LiveClusterSnapshot
  /** The events since the previous poll. */
  readonly story: readonly ClusterChangeLogLine[]
}

const STATUS_TIMEOUT_MS = 900
const CONNECT_MS = 2_000
const SEARCH_PAUSE_MS = 1_000
const STORY_MAX = 500
/** A process counts as silent after this many consecutive timeouts. */
const MISSES_MAX = 3

type ParsedStatus = ParsedServerStatus | ParsedCoordinatorStatus

export class ClusterStatusPoller {
  readonly #options: ClusterStatusPollerOptions
  readonly #known = new Map<string, ParsedStatus>()
  /** The number of consecutive timeouts of each address. */
  readonly #timeoutCounts = new Map<string, number>()
  /** The latency histograms of the servers that answered the previous poll, and the time of that poll. */
  #previousHistograms = { atMs: 0, times: new Map<string, RequestLatencyHistograms>() }
  /** A store client that polls the servers whose http addresses were not given. */
  #client: Client | null = null
  /** A client with a newer list of servers. The next poll switches to it. */
  #nextClient: Client | null = null
  #search: Promise<void> | null = null
  #searchedMs = Number.NEGATIVE_INFINITY
  #httpAddresses: readonly string[]
  #last: LiveClusterSnapshot | null = null
  readonly story: ClusterChangeLogLine[] = []

  constructor(options: ClusterStatusPollerOptions) {
    this.#options = options
    this.#httpAddresses = options.addresses
  }

  get last(): LiveClusterSnapshot | null {
    return this.#last
  }

  get clientAddresses(): ClientListenerAddresses {
    const known = [...this.#known.values()]
    const { transport = 'tcp' } = this.#options
    const addressOf = (one: ParsedServerStatus) =>
      transport === 'tcp' ? (one.clientAddress ?? []) : one.server.name
    return {
      servers: [...new Set(known.flatMap((one) => (one.type === 'server' ? addressOf(one) : [])))],
      coordinators: [...new Set(known.flatMap((one) => (one.type === 'coordinator' ? one.ensemble : [])))],
    }
  }

  /**
   * Finds out which of the given addresses are http listeners and which are client ports. An address that
   * does not answer over http is tried as a client port. If no client port answers, all addresses are assumed
   * to be http listeners, possibly of processes that are down.
   */
  async attach(): Promise<void> {
    const { addresses } = this.#options
    const answers = await Promise.all(addresses.map((address) => this.#fetchStatus(address)))
    const seeds = addresses.filter((_, i) => answers[i]?.type !== 'answered')
    this.#client = await this.#connect(seeds)
    if (this.#client !== null) this.#httpAddresses = addresses.filter((address) => !seeds.includes(address))
  }

  /** @returns null if none of the addresses is the client port of a running server. */
  async #connect(servers: readonly string[]): Promise<Client | null> {
    if (servers.length === 0) return null
    const { cluster, transport = 'tcp', credentials = {}, tls = null } = this.#options
    return connect({
      servers,
      transport,
      connectTimeoutMs: CONNECT_MS,
      timeoutMs: STATUS_TIMEOUT_MS,
      ...(cluster !== undefined && { cluster }),
      ...credentials,
      ...(tls && transport === 'tcp' && { tls }),
    }).catch(() => null)
  }

  /** Reconnects in the background if a chain has a member that is not polled yet. */
  #searchForMembers({ chains, servers, unidentified }: LiveClusterSnapshot): void {
    const asked = new Set([...servers, ...unidentified].map(({ name }) => name))
    const names = chains.flatMap(({ members, joining }) => [...members.map(({ server }) => server), joining])
    if (names.every((name) => name === null || asked.has(name))) return
    if (this.#search !== null || this.#nextClient !== null) return
    if (performance.now() < this.#searchedMs + SEARCH_PAUSE_MS) return
    this.#search = this.#connect(this.clientAddresses.servers).then((client) => {
      this.#nextClient = client
      this.#search = null
      this.#searchedMs = performance.now()
    })
  }

  async close(): Promise<void> {
    await this.#search
    await Promise.all([this.#client?.close(), this.#nextClient?.close()])
  }

  /** Polls all processes once. It never throws: a process that does not answer is reported as such. */
  async poll(): Promise<ClusterPollResult> {
    const [viaHttp, viaClient] = await Promise.all([
      Promise.all(this.#httpAddresses.map((address) => this.#pollViaHttp(address))),
      this.#pollViaClient(),
    ])
    const names = viaHttp.map(({ known, address }) =>
      known?.type === 'server' ? known.server.name : this.#nameOf(address),
    )
    const processes = [...viaHttp, ...viaClient.filter(({ address }) => !names.includes(address))]
    const rates = this.#updateRates(processes)
    const servers = processes.flatMap((polled) => toServerStatus(polled, rates.byAddress) ?? []).sort(byName)
    const coordinators = processes.flatMap((polled) => toCoordinatorStatus(polled) ?? []).sort(byName)
    const snapshot: LiveClusterSnapshot = {
      atMs: Date.now(),
      servers,
      coordinators,
      unidentified: processes
        .filter(({ known }) => known === null)
        .map(({ address, error }) => ({ name: this.#nameOf(address), address, answers: false, error })),
      chains: newestChains(processes),
      rates: rates.all,
    }

    const story = describeClusterChanges(this.#last, snapshot)
    this.#last = snapshot
    this.#searchForMembers(snapshot)
    this.story.push(...story)
    this.story.splice(0, this.story.length - STORY_MAX)
    return { snapshot, story }
  }

  #nameOf = (address: string): string => this.#options.names?.get(address) ?? address

  #fetchStatus(address: string): Promise<StatusFetchResult> {
    const { authorization = null, tls = null } = this.#options
    return fetchStatusText({ address, path: '/status', timeoutMs: STATUS_TIMEOUT_MS, authorization, tls })
  }

  async #pollViaHttp(address: string): Promise<PolledProcess> {
    const status = await this.#fetchStatus(address)
    if (status.type === 'answered')
      return this.#recordAnswer(address, parseProcessStatus(status.text, address), { error: null })
    return this.#recordAnswer(address, null, { error: status.error, isLate: status.type === 'timed-out' })
  }

  /** Stores the status of a process, or counts a missed answer. */
  #recordAnswer(
    address: string,
    parsed: ParsedStatus | null,
    answer: { readonly error: string | null; readonly isLate?: boolean },
  ): PolledProcess {
    if (parsed !== null) this.#known.set(address, parsed)
    const known = this.#known.get(address) ?? null
    const error = answer.error ?? (parsed === null ? 'what answers there is no process of a cluster' : null)
    let misses = parsed === null ? MISSES_MAX : 0
    if (answer.isLate === true) misses = (this.#timeoutCounts.get(address) ?? 0) + 1
    this.#timeoutCounts.set(address, misses)
    // Up to `MISSES_MAX - 1` timeouts in a row do not count as a failure, because the process may only be
    // busy.
    const isLate = misses > 0 && misses < MISSES_MAX && known !== null
    return {
      address,
      known,
      answers: parsed !== null || isLate,
      isLate,
      error,
      times: parsed?.type === 'server' ? parsed.times : null,
    }
  }

  /** Returns the servers that the store client knows, by name, including servers that are down. */
  async #pollViaClient(): Promise<PolledProcess[]> {
    if (this.#nextClient !== null) {
      await this.#client?.close()
      this.#client = this.#nextClient
      this.#nextClient = null
    }
    if (this.#client === null) return []
    const names = [...this.#known.keys()].filter((address) => !this.#httpAddresses.includes(address))
    const all = await this.#client.status({ timeoutMs: STATUS_TIMEOUT_MS }).catch(() => [])
    const answered = all.map(({ server, status, error }): PolledProcess => {
      const isLate = error instanceof StoreError && error.code === 'TIMEOUT'
      return this.#recordAnswer(server, status && toParsedServerStatus(status, server), {
        error: error?.message ?? null,
        isLate,
      })
    })
    const absent = names.filter((name) => !all.some(({ server }) => server === name))
    return [
      ...answered,
      ...absent.map((name) => this.#recordAnswer(name, null, { error: 'its address is unknown' })),
    ]
  }

  /**
   * Computes the request rates since the previous poll: for each server by its address, and for all servers
   * together.
   */
  #updateRates(processes: readonly PolledProcess[]): {
    byAddress: ReadonlyMap<string, LiveRatesAndLatencies>
    all: LiveRatesAndLatencies | null
  } {
    const before = this.#previousHistograms
    const times = new Map(
      processes.flatMap(({ address, times }) => (times === null ? [] : [[address, times]])),
    )
    this.#previousHistograms = { atMs: performance.now(), times }
    const seconds = (this.#previousHistograms.atMs - before.atMs) / 1000
    const increases = new Map<string, RequestLatencyHistograms>()
    for (const [address, now] of times) {
      const old = before.times.get(address)
      const between = old === undefined ? null : subtractRequestHistograms(old, now)
      if (between !== null) increases.set(address, between)
    }
    return {
      byAddress: new Map(
        [...increases].map(([address, between]) => [
          address,
          computeLiveRatesAndLatencies([between], seconds),
        ]),
      ),
      all: increases.size === 0 ? null : computeLiveRatesAndLatencies([...increases.values()], seconds),
    }
  }
}

interface PolledProcess {
  readonly address: string
  readonly known: ParsedStatus | null
  readonly answers: boolean
  readonly isLate: boolean
  readonly error: string | null
  /** The latency histograms. Null if the process is not a data server, or did not answer this poll. */
  readonly times: RequestLatencyHistograms | null
}

function toServerStatus(
  { known, answers, isLate, error }: PolledProcess,
  ratesByAddress: ReadonlyMap<string, LiveRatesAndLatencies>,
): LiveServerStatus | null {
  if (known?.type !== 'server') return null
  if (!answers) return { ...silentServer(known.server, error), rates: null }
  return { ...known.server, isLate, rates: ratesByAddress.get(known.server.address) ?? null }
}

function toCoordinatorStatus({ known, answers, isLate, error }: PolledProcess): LiveCoordinatorStatus | null {
  if (known?.type !== 'coordinator') return null
  const { coordinator } = known
  return answers ? { ...coordinator, isLate } : { ...coordinator, answers, error, role: 'silent' }
}

const silentServer = (
  server: Omit<LiveServerStatus, 'rates'>,
  error: string | null,
): Omit<LiveServerStatus, 'rates'> => ({
  ...server,
  answers: false,
  error: error ?? 'no answer',
  hearsCoordinators: false,
  leaseMs: 0,
  replicas: [],
})

/**
 * Returns each existing chain as reported by the server with the newest epoch, even if that server is now
 * down.
 */
function newestChains(processes: readonly PolledProcess[]): LiveChainConfig[] {
  const chainsOf = ({ known }: PolledProcess) => (known?.type === 'server' ? known.chains : [])
  const newest = new Map<string, LiveChainConfig>()
  for (const chain of processes.flatMap(chainsOf))
    if (chain.epoch > (newest.get(chain.chain)?.epoch ?? -1)) newest.set(chain.chain, chain)
  return [...newest.values()].filter(({ removed }) => !removed).sort((a, b) => byText(a.chain, b.chain))
}

const byText = (a: string, b: string) => a.localeCompare(b, 'en', { numeric: true })
const byName = (a: { readonly name: string }, b: { readonly name: string }) => byText(a.name, b.name)
