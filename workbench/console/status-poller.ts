/**
 * Polls the processes of a cluster. Each process is asked separately with a short timeout, so that a dead
 * process does not delay the others. A process that does not answer is displayed as silent, with its last
 * known state.
 */
import {
  type Client,
  type ConnectOptions,
  connect,
  type ServerStatus,
  StoreError,
} from '../../client/index.ts'
import { type ClusterOptions, newestClusterOptions } from '../../protocol/cluster.ts'
import type { TlsOptions } from '../../transport/tls-options.ts'
import { type ParsedStatus, type PolledProcess, SnapshotBuilder } from './build-snapshot.ts'
import { describeClusterChanges } from './cluster-changes.ts'
import { fetchStatusText, type StatusFetchResult } from './fetch-status.ts'
import { type ParsedServerStatus, parseProcessStatus, toParsedServerStatus } from './parse-status.ts'
import type { ProcessFinder } from './process-finder.ts'
import {
  type LiveClusterSnapshot,
  type LiveSample,
  type LiveStoryLine,
  SAMPLES_MAX,
  type UnidentifiedProcess,
} from './snapshot.ts'

export interface ClusterStatusPollerOptions {
  /**
   * Addresses (`host:port`) of the http listeners of data servers and coordinators, or of the client ports of
   * data servers. The remaining chain members are discovered through the data servers.
   */
  readonly addresses: readonly string[]
  /** Finds the processes, also those that start later. With it, `addresses` is not used. */
  readonly finder?: ProcessFinder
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
  readonly samples: readonly LiveSample[]
}

const STATUS_TIMEOUT_MS = 900
/** The timeout while no server answers. It is longer than the second after which a login is refused. */
const PATIENT_TIMEOUT_MS = 2_000
const SEARCH_PAUSE_MS = { settled: 60_000, unsettled: 3_000 }
const CONNECT_TIMEOUT_MS = 2_000
const RECONNECT_PAUSE_MS = 1_000
const STORY_LINES_MAX = 500
/** A process counts as silent after this many missed answers in a row. */
const MISSES_MAX = 3

const NOT_OF_A_CLUSTER = 'the program at this address is not part of a cluster'
const NO_HTTP_PORT = 'it runs, but its http port cannot be reached from here'

type MissedAnswer = Exclude<StatusFetchResult, { type: 'answered' }>

export class ClusterStatusPoller {
  readonly #options: ClusterStatusPollerOptions
  /** An address is the `host:port` of an http listener, or the name of a server that `#client` polls. */
  readonly #lastStatusByAddress = new Map<string, ParsedStatus>()
  /** The missed answers in a row, by address. A failed request sets `MISSES_MAX` at once. */
  readonly #missCounts = new Map<string, number>()
  /** The addresses that have refused the login since their last answer. */
  readonly #refusing = new Set<string>()
  readonly #snapshots = new SnapshotBuilder()
  /** The processes of the latest poll. */
  #polled: readonly PolledProcess[] = []
  #isSearching = false
  #searchedAtMs = performance.now()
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
  readonly samples: LiveSample[] = []

  constructor(options: ClusterStatusPollerOptions) {
    this.#options = options
    this.#httpAddresses = options.addresses
  }

  get last(): LiveClusterSnapshot | null {
    return this.#last
  }

  /** The data servers of the latest poll, as `catenary status` would get them. */
  get serverStatuses(): ServerStatus[] {
    const answering = this.#polled.flatMap(({ lastStatus: last, answers }) =>
      last?.type === 'server' && answers
        ? { server: last.server.name, status: last.status, error: null }
        : [],
    )
    const { servers = [], unidentified = [] } = this.#last ?? {}
    const silent = [...servers, ...unidentified.filter(({ kind }) => kind === 'server')]
      .filter(({ answers }) => !answers)
      .map(({ name, error }) => ({
        server: name,
        status: null,
        error: new StoreError('CONNECTION_LOST', error ?? ''),
      }))
    return [...answering, ...silent]
  }

  /** The newest settings that any server has reported, even if it is silent now. */
  get clusterOptions(): ClusterOptions | null {
    const statuses = this.#polled.map(({ lastStatus }) => lastStatus)
    return newestClusterOptions(
      statuses.flatMap((one) => (one?.type === 'server' && one.status.cluster) || []),
    )
  }

  get clientAddresses(): ClientListenerAddresses {
    const statuses = this.#polled.flatMap(({ lastStatus }) => lastStatus ?? [])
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
    const { addresses, finder } = this.#options
    if (finder !== undefined) {
      this.#client = await this.#connect(this.#foundWithoutHttp)
      return
    }
    const answers = await Promise.all(addresses.map((address) => this.#fetchStatus(address)))
    const otherAddresses = addresses.filter((_, i) => answers[i]?.type !== 'answered')
    this.#client = await this.#connect(otherAddresses)
    if (this.#client !== null)
      this.#httpAddresses = addresses.filter((address) => !otherAddresses.includes(address))
  }

  /** The client addresses of the servers that were found, and that only a client can poll. */
  get #foundWithoutHttp(): string[] {
    const found = this.#options.finder?.found ?? []
    return found.flatMap(({ httpAddress, clientAddress }) => (httpAddress === null && clientAddress) || [])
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

  /** Reconnects in the background if a member of a chain, or a server that was found, is not polled yet. */
  #reconnectForNewMembers({ chains }: LiveClusterSnapshot): void {
    const polledNames = new Set(this.#polled.map((polled) => this.#nameOf(polled)))
    const names = chains.flatMap(({ members, joining }) => [...members.map(({ server }) => server), joining])
    for (const { name, clientAddress } of this.#options.finder?.found ?? [])
      if (clientAddress !== null) names.push(name)
    if (names.every((name) => name === null || polledNames.has(name))) return
    if (this.#reconnecting !== null || this.#nextClient !== null) return
    if (performance.now() < this.#reconnectedAtMs + RECONNECT_PAUSE_MS) return
    const servers = new Set([...this.clientAddresses.servers, ...this.#foundWithoutHttp])
    this.#reconnecting = this.#connect([...servers]).then((client) => {
      this.#nextClient = client
      this.#reconnecting = null
      this.#reconnectedAtMs = performance.now()
    })
  }

  async close(): Promise<void> {
    await this.#reconnecting
    await Promise.all([this.#client?.close(), this.#nextClient?.close()])
  }

  /** Searches for processes in the background: seldom while all answer, and often otherwise. */
  searchIfDue(): void {
    const { finder } = this.#options
    if (finder === undefined || this.#isSearching) return
    const isSettled =
      finder.found.every(({ error }) => error === null) &&
      this.#polled.every(({ answers }) => answers) &&
      this.#polled.length <= finder.found.length
    const pauseMs = isSettled ? SEARCH_PAUSE_MS.settled : SEARCH_PAUSE_MS.unsettled
    if (performance.now() < this.#searchedAtMs + pauseMs) return
    this.#isSearching = true
    void finder
      .search()
      .catch(() => {}) // the known processes are still polled, and show the reason
      .then(() => {
        this.#isSearching = false
        this.#searchedAtMs = performance.now()
      })
  }

  /** Polls all processes once. It never throws: a process that does not answer is reported as such. */
  async poll(): Promise<ClusterPollResult> {
    const found = this.#options.finder?.found
    if (found !== undefined) this.#httpAddresses = found.flatMap(({ httpAddress }) => httpAddress ?? [])
    const [viaHttp, viaClient] = await Promise.all([
      Promise.all(this.#httpAddresses.map((address) => this.#pollViaHttp(address))),
      this.#pollViaClient(),
    ])
    // A server that is polled in both ways counts once.
    const namesViaHttp = viaHttp.map((polled) => this.#nameOf(polled))
    // A client remembers the servers of removed nodes.
    const exists = ({ address, answers }: PolledProcess) =>
      answers || (found?.some(({ name }) => name === address) ?? true)
    this.#polled = [
      ...viaHttp,
      ...viaClient.filter((one) => !namesViaHttp.includes(one.address) && exists(one)),
    ]
    const snapshot: LiveClusterSnapshot = {
      ...this.#snapshots.build(this.#polled, this.#listUnidentified()),
      isLoginRefused:
        !this.#hasServerAnswered && this.#polled.some(({ address }) => this.#refusing.has(address)),
    }

    const story = describeClusterChanges(this.#last, snapshot)
    const sample = { atMs: snapshot.atMs, rates: snapshot.rates }
    this.#last = snapshot
    this.#reconnectForNewMembers(snapshot)
    this.story.push(...story)
    this.story.splice(0, this.story.length - STORY_LINES_MAX)
    this.samples.push(sample)
    this.samples.splice(0, this.samples.length - SAMPLES_MAX)
    return { snapshot, story, samples: [sample] }
  }

  get #hasServerAnswered(): boolean {
    return this.#polled.some(
      ({ lastStatus, answers, isLate }) => lastStatus?.type === 'server' && answers && !isLate,
    )
  }

  get #timeoutMs(): number {
    const isAllLate = this.#polled.length > 0 && !this.#hasServerAnswered
    return isAllLate ? PATIENT_TIMEOUT_MS : STATUS_TIMEOUT_MS
  }

  /** Lists the processes that have never sent their status, whether they are polled or only found. */
  #listUnidentified(): UnidentifiedProcess[] {
    const found = this.#options.finder?.found ?? []
    const polledNames = this.#polled.map((polled) => this.#nameOf(polled))
    const polled = this.#polled
      .filter(({ lastStatus }) => lastStatus === null)
      .map((one) => ({ name: this.#nameOf(one), address: one.address, error: one.error }))
    const notPolled = found
      .filter(({ name, httpAddress }) => httpAddress === null && !polledNames.includes(name))
      .map(({ name, error }) => ({ name, address: name, error: error ?? NO_HTTP_PORT }))
    return [...polled, ...notPolled].map((one) => {
      const kind = found.find(({ name, error }) => name === one.name && error !== null)?.kind
      return { ...one, answers: false, ...(kind && { kind }) }
    })
  }

  #nameOf({ address, lastStatus }: PolledProcess): string {
    if (lastStatus?.type === 'server') return lastStatus.server.name
    const { names, finder } = this.#options
    return names?.get(address) ?? finder?.found.find((one) => one.httpAddress === address)?.name ?? address
  }

  #fetchStatus(address: string): Promise<StatusFetchResult> {
    const { finder, tls = null } = this.#options
    const { authorization = null } = finder ?? this.#options
    return fetchStatusText({ address, path: '/status', timeoutMs: this.#timeoutMs, authorization, tls })
  }

  async #pollViaHttp(address: string): Promise<PolledProcess> {
    const result = await this.#fetchStatus(address)
    if (result.type !== 'answered') return this.#recordAnswer(address, result)
    const parsed = parseProcessStatus(result.text, address)
    return this.#recordAnswer(address, parsed ?? { type: 'failed', error: NOT_OF_A_CLUSTER })
  }

  /** Stores the status of a process, or counts a missed answer. */
  #recordAnswer(address: string, answer: ParsedStatus | MissedAnswer): PolledProcess {
    if (!('error' in answer)) {
      this.#lastStatusByAddress.set(address, answer)
      this.#missCounts.delete(address)
      this.#refusing.delete(address)
      const histograms = answer.type === 'server' ? answer.histograms : null
      return { address, lastStatus: answer, answers: true, isLate: false, error: null, histograms }
    }
    if (answer.type === 'refused') this.#refusing.add(address)
    const lastStatus = this.#lastStatusByAddress.get(address) ?? null
    // The first timeouts in a row do not count as a failure, because the process may only be busy. Nor do the
    // first refusals, because the processes learn of a new password one after the other.
    const misses = answer.type === 'failed' ? MISSES_MAX : (this.#missCounts.get(address) ?? 0) + 1
    this.#missCounts.set(address, misses)
    const isLate = misses < MISSES_MAX && lastStatus !== null
    return { address, lastStatus, answers: isLate, isLate, error: answer.error, histograms: null }
  }

  /** Returns the servers that the store client knows, by name, including servers that are down. */
  async #pollViaClient(): Promise<PolledProcess[]> {
    if (this.#nextClient !== null) {
      await this.#client?.close()
      this.#client = this.#nextClient
      this.#nextClient = null
    }
    if (this.#client === null) return []
    const results = await this.#client.status({ timeoutMs: this.#timeoutMs }).catch(() => [])
    const polled = results.map(({ server, status, error }) =>
      this.#recordAnswer(
        server,
        status === null ? toMissedAnswer(error) : toParsedServerStatus(status, server),
      ),
    )
    const absent = [...this.#lastStatusByAddress].flatMap(([address, last]) => {
      const isName = last.type === 'server' && last.server.name === address
      if (!isName || results.some(({ server }) => server === address)) return []
      return this.#recordAnswer(address, { type: 'failed', error: 'its address is unknown' })
    })
    return [...polled, ...absent]
  }
}

function toMissedAnswer(error: Error | null): MissedAnswer {
  const code = error instanceof StoreError ? error.code : null
  const type = code === 'TIMEOUT' ? 'timed-out' : code === 'UNAUTHENTICATED' ? 'refused' : 'failed'
  return { type, error: error?.message ?? 'no answer' }
}
