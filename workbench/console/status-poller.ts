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
  LiveChainConfig,
  LiveClusterSnapshot,
  LiveCoordinatorStatus,
  LiveRatesAndLatencies,
  LiveServerStatus,
  LiveStoryLine,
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
  /** The name of the cluster, as in `ConnectOptions`. */
  readonly cluster?: string
  /** How clients reach the data servers. Default: tcp. */
  readonly transport?: string
  /** The credentials for the servers' http listeners. Viewers never see them. Default: none. */
  readonly authorization?: string | null
  /** The TLS options for all connections. Default: null, which means no TLS. */
  readonly tls?: TlsOptions | null
  /** The credentials for the client ports of data servers. */
  readonly credentials?: Pick<ConnectOptions, 'user' | 'password'>
}

/** The client addresses that the processes have reported. With nats, a server's address is its name. */
export interface ClientListenerAddresses {
  readonly servers: readonly string[]
  readonly coordinators: readonly string[]
}

export interface ClusterPollResult {
  readonly snapshot: LiveClusterSnapshot
  /** The lines that this poll has added to the story. */
  readonly story: readonly LiveStoryLine[]
}

const STATUS_TIMEOUT_MS = 900
const CONNECT_TIMEOUT_MS = 2_000
const RECONNECT_PAUSE_MS = 1_000
const STORY_LINES_MAX = 500
/** A process counts as silent after this many missed answers in a row. */
const MISSES_MAX = 3

type ParsedStatus = ParsedServerStatus | ParsedCoordinatorStatus

export class ClusterStatusPoller {
  readonly #options: ClusterStatusPollerOptions
  /** An address is the `host:port` of an http listener, or the name of a server that `#client` polls. */
  readonly #lastStatusByAddress = new Map<string, ParsedStatus>()
  /** The missed answers in a row, by address. A timeout adds one, and any other failure sets `MISSES_MAX`. */
  readonly #missCounts = new Map<string, number>()
  /** The latency histograms of the servers that answered the previous poll, and the time of that poll. */
  #previousPoll = { atMs: 0, histograms: new Map<string, RequestLatencyHistograms>() }
  /** A store client that polls the servers whose http addresses were not given. */
  #client: Client | null = null
  /** A client with a newer list of servers. The next poll switches to it. */
  #nextClient: Client | null = null
  #reconnecting: Promise<void> | null = null
  #reconnectedAtMs = Number.NEGATIVE_INFINITY
  #httpAddresses: readonly string[]
  #last: LiveClusterSnapshot | null = null
  /** The changes of the cluster in words, oldest first. */
  readonly story: LiveStoryLine[] = []

  constructor(options: ClusterStatusPollerOptions) {
    this.#options = options
    this.#httpAddresses = options.addresses
  }

  get last(): LiveClusterSnapshot | null {
    return this.#last
  }

  get clientAddresses(): ClientListenerAddresses {
    const statuses = [...this.#lastStatusByAddress.values()]
    const { transport = 'tcp' } = this.#options
    const addressOf = (one: ParsedServerStatus) =>
      transport === 'tcp' ? (one.clientAddress ?? []) : one.server.name
    return {
      servers: [...new Set(statuses.flatMap((one) => (one.type === 'server' ? addressOf(one) : [])))],
      coordinators: [...new Set(statuses.flatMap((one) => (one.type === 'coordinator' ? one.ensemble : [])))],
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
    const otherAddresses = addresses.filter((_, i) => answers[i]?.type !== 'answered')
    this.#client = await this.#connect(otherAddresses)
    if (this.#client !== null)
      this.#httpAddresses = addresses.filter((address) => !otherAddresses.includes(address))
  }

  /** @returns null if none of the addresses is the client port of a running server. */
  async #connect(servers: readonly string[]): Promise<Client | null> {
    if (servers.length === 0) return null
    const { cluster, transport = 'tcp', credentials = {}, tls = null } = this.#options
    return connect({
      servers,
      transport,
      connectTimeoutMs: CONNECT_TIMEOUT_MS,
      timeoutMs: STATUS_TIMEOUT_MS,
      ...(cluster !== undefined && { cluster }),
      ...credentials,
      ...(tls && transport === 'tcp' && { tls }),
    }).catch(() => null)
  }

  /** Reconnects in the background if a chain has a member that is not polled yet. */
  #reconnectForNewMembers({ chains, servers, unidentified }: LiveClusterSnapshot): void {
    const polledNames = new Set([...servers, ...unidentified].map(({ name }) => name))
    const names = chains.flatMap(({ members, joining }) => [...members.map(({ server }) => server), joining])
    if (names.every((name) => name === null || polledNames.has(name))) return
    if (this.#reconnecting !== null || this.#nextClient !== null) return
    if (performance.now() < this.#reconnectedAtMs + RECONNECT_PAUSE_MS) return
    this.#reconnecting = this.#connect(this.clientAddresses.servers).then((client) => {
      this.#nextClient = client
      this.#reconnecting = null
      this.#reconnectedAtMs = performance.now()
    })
  }

  async close(): Promise<void> {
    await this.#reconnecting
    await Promise.all([this.#client?.close(), this.#nextClient?.close()])
  }

  /** Polls all processes once. It never throws: a process that does not answer is reported as such. */
  async poll(): Promise<ClusterPollResult> {
    const [viaHttp, viaClient] = await Promise.all([
      Promise.all(this.#httpAddresses.map((address) => this.#pollViaHttp(address))),
      this.#pollViaClient(),
    ])
    // A server that is polled in both ways counts once.
    const namesViaHttp = viaHttp.map(({ lastStatus, address }) =>
      lastStatus?.type === 'server' ? lastStatus.server.name : this.#nameOf(address),
    )
    const processes = [...viaHttp, ...viaClient.filter(({ address }) => !namesViaHttp.includes(address))]
    const rates = this.#updateRates(processes)
    const servers = processes.flatMap((polled) => toServerStatus(polled, rates.byAddress) ?? []).sort(byName)
    const coordinators = processes.flatMap((polled) => toCoordinatorStatus(polled) ?? []).sort(byName)
    const snapshot: LiveClusterSnapshot = {
      atMs: Date.now(),
      servers,
      coordinators,
      unidentified: processes
        .filter(({ lastStatus }) => lastStatus === null)
        .map(({ address, error }) => ({ name: this.#nameOf(address), address, answers: false, error })),
      chains: newestChains(processes),
      rates: rates.all,
    }

    const story = describeClusterChanges(this.#last, snapshot)
    this.#last = snapshot
    this.#reconnectForNewMembers(snapshot)
    this.story.push(...story)
    this.story.splice(0, this.story.length - STORY_LINES_MAX)
    return { snapshot, story }
  }

  #nameOf = (address: string): string => this.#options.names?.get(address) ?? address

  #fetchStatus(address: string): Promise<StatusFetchResult> {
    const { authorization = null, tls = null } = this.#options
    return fetchStatusText({ address, path: '/status', timeoutMs: STATUS_TIMEOUT_MS, authorization, tls })
  }

  async #pollViaHttp(address: string): Promise<PolledProcess> {
    const result = await this.#fetchStatus(address)
    if (result.type === 'answered')
      return this.#recordAnswer(address, parseProcessStatus(result.text, address), { error: null })
    const hasTimedOut = result.type === 'timed-out'
    return this.#recordAnswer(address, null, { error: result.error, hasTimedOut })
  }

  /** Stores the status of a process, or counts a missed answer. */
  #recordAnswer(
    address: string,
    parsed: ParsedStatus | null,
    answer: { readonly error: string | null; readonly hasTimedOut?: boolean },
  ): PolledProcess {
    if (parsed !== null) this.#lastStatusByAddress.set(address, parsed)
    const lastStatus = this.#lastStatusByAddress.get(address) ?? null
    const error =
      answer.error ?? (parsed === null ? 'the program at this address is not part of a cluster' : null)
    let misses = parsed === null ? MISSES_MAX : 0
    if (answer.hasTimedOut === true) misses = (this.#missCounts.get(address) ?? 0) + 1
    this.#missCounts.set(address, misses)
    // The first timeouts in a row do not count as a failure, because the process may only be busy.
    const isLate = misses > 0 && misses < MISSES_MAX && lastStatus !== null
    return {
      address,
      lastStatus,
      answers: parsed !== null || isLate,
      isLate,
      error,
      histograms: parsed?.type === 'server' ? parsed.histograms : null,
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
    const knownNames = [...this.#lastStatusByAddress.keys()].filter(
      (address) => !this.#httpAddresses.includes(address),
    )
    const results = await this.#client.status({ timeoutMs: STATUS_TIMEOUT_MS }).catch(() => [])
    const polled = results.map(({ server, status, error }): PolledProcess => {
      const hasTimedOut = error instanceof StoreError && error.code === 'TIMEOUT'
      return this.#recordAnswer(server, status && toParsedServerStatus(status, server), {
        error: error?.message ?? null,
        hasTimedOut,
      })
    })
    const absent = knownNames.filter((name) => !results.some(({ server }) => server === name))
    return [
      ...polled,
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
    const before = this.#previousPoll
    const histograms = new Map(
      processes.flatMap(({ address, histograms }) => (histograms === null ? [] : [[address, histograms]])),
    )
    this.#previousPoll = { atMs: performance.now(), histograms }
    const seconds = (this.#previousPoll.atMs - before.atMs) / 1000
    const increases = new Map<string, RequestLatencyHistograms>()
    for (const [address, current] of histograms) {
      const old = before.histograms.get(address)
      const increase = old === undefined ? null : subtractRequestHistograms(old, current)
      if (increase !== null) increases.set(address, increase)
    }
    return {
      byAddress: new Map(
        [...increases].map(([address, increase]) => [
          address,
          computeLiveRatesAndLatencies([increase], seconds),
        ]),
      ),
      all: increases.size === 0 ? null : computeLiveRatesAndLatencies([...increases.values()], seconds),
    }
  }
}

interface PolledProcess {
  readonly address: string
  readonly lastStatus: ParsedStatus | null
  /** Whether the process counts as answering. That includes a late one. */
  readonly answers: boolean
  /** Whether this poll has timed out, but fewer than `MISSES_MAX` in a row have. */
  readonly isLate: boolean
  readonly error: string | null
  /** The latency histograms. Null if the process is not a data server, or did not answer this poll. */
  readonly histograms: RequestLatencyHistograms | null
}

function toServerStatus(
  { lastStatus, answers, isLate, error }: PolledProcess,
  ratesByAddress: ReadonlyMap<string, LiveRatesAndLatencies>,
): LiveServerStatus | null {
  if (lastStatus?.type !== 'server') return null
  if (!answers) return { ...silentServer(lastStatus.server, error), rates: null }
  return { ...lastStatus.server, isLate, rates: ratesByAddress.get(lastStatus.server.address) ?? null }
}

function toCoordinatorStatus({
  lastStatus,
  answers,
  isLate,
  error,
}: PolledProcess): LiveCoordinatorStatus | null {
  if (lastStatus?.type !== 'coordinator') return null
  const { coordinator } = lastStatus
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
  const chainsOf = ({ lastStatus }: PolledProcess) => (lastStatus?.type === 'server' ? lastStatus.chains : [])
  const newest = new Map<string, LiveChainConfig>()
  for (const chain of processes.flatMap(chainsOf))
    if (chain.epoch > (newest.get(chain.chain)?.epoch ?? -1)) newest.set(chain.chain, chain)
  return [...newest.values()].filter(({ removed }) => !removed).sort((a, b) => byText(a.chain, b.chain))
}

const byText = (a: string, b: string) => a.localeCompare(b, 'en', { numeric: true })
const byName = (a: { readonly name: string }, b: { readonly name: string }) => byText(a.name, b.name)
