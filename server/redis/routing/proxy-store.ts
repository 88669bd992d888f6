/**
 * The store of a Redis proxy, which answers for the keys of all servers. It reaches other servers through a
 * *native client*: Catenary's own client library, which also handles retries.
 */

import type { RequestDestination, SubmittedOperation } from '../../../client/core/events.ts'
import { DEFAULT_CLIENT_LIMITS } from '../../../client/core/limits.ts'
import { createClientState } from '../../../client/core/state.ts'
import { ClientEngine } from '../../../client/engine.ts'
import { formatAddress } from '../../../protocol/address.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import { FORWARDER_NAME, formatClientId } from '../../../protocol/client-id.ts'
import type { ClusterMap } from '../../../protocol/cluster.ts'
import { keysOfCommand } from '../../../protocol/command-keys.ts'
import type {
  ChangefeedCommand,
  ChangefeedPage,
  Failure,
  ReadCommand,
  WriteCommand,
  WriteResult,
} from '../../../protocol/commands.ts'
import { ERRORS, type StoreError } from '../../../protocol/errors.ts'
import type { ChainId, Key, ServerId } from '../../../protocol/ids.ts'
import { commandBytes } from '../../../protocol/message-bytes.ts'
import { SLOT_COUNT, slotOfKey } from '../../../protocol/slots.ts'
import type { Address, Transport, TransportEvents } from '../../../protocol/transport.ts'
import { asError } from '../../../runtime/as-error.ts'
import type { ClientActivity } from '../../data/activity/activity.ts'
import { LOCAL_REQUEST_DEADLINE_MS, tryAgainFailure } from '../../data/clients/local-calls.ts'
import { uncertainWriteFailure } from '../../data/clients/pending-calls.ts'
import type { ClusterView } from '../../data/cluster-view.ts'
import type { ClientWorkScheduler } from '../../data/scheduler.ts'
import type { RedisListenerEnvironment } from '../listener/environment.ts'
import type {
  LaneClient,
  ReadCallback,
  RedisPeerLinks,
  RedisStore,
  WriteCallback,
  WriteLane,
} from './redis-store.ts'
import { acceptsChainWrites } from './topology.ts'
import { needsRedirect, ProxyWriteLane } from './write-lane.ts'

const CONNECT_TIMEOUT_MS = 5_000
/** The estimated size of a forwarded request without its keys and values. */
const REQUEST_OVERHEAD_BYTES = 64
/** A large write may keep each member of a slow chain busy for seconds, so it gets more time. */
const LARGE_WRITE_BYTES = 64 * 1024
const LARGE_WRITE_DEADLINE_MS = 30_000

interface ProxyStoreOptions {
  readonly local: RedisStore
  readonly environment: RedisListenerEnvironment
  /**
   * The address at which this server accepts the native protocol. Null if the transport finds
   * servers by name.
   */
  readonly address: Address | null
  /** This server's site. Forwarded reads go to members in that site, if the chain has any. */
  readonly site?: string | undefined
  /**
   * Opens the transport with which the proxy forwards requests to other servers, under the name `self`. It
   * logs in as a process of the cluster, because the listener has already checked the Redis client's
   * permissions.
   */
  dial(self: string, events: TransportEvents): Transport | Promise<Transport>
}

export class ProxyRedisStore implements RedisStore {
  readonly activity: ClientActivity
  readonly #local: RedisStore
  readonly #options: ProxyStoreOptions
  /** The native client that forwards requests to other servers. It is opened when it is first needed. */
  #client: Promise<ClientEngine> | null = null
  /** The number and total size of the forwarded writes that are still in flight. */
  readonly #forwarded = { count: 0, bytes: 0 }
  #closed = false
  /** The native client, once it has started and knows the cluster. */
  #startedClient: ClientEngine | null = null
  /** The last cluster map that this server has passed to the native client. */
  #sharedMap: ClusterMap | null = null
  /** The number of the next connection's lane. The native client uses lower numbers for hash slots. */
  #nextLane = SLOT_COUNT

  constructor(options: ProxyStoreOptions) {
    this.#local = options.local
    this.#options = options
    this.activity = options.local.activity
    this.interruptions.listen(() => {
      // A client that has started is about to be closed. One that has not has sent nothing yet.
      if (this.#startedClient === null) return
      this.#client = null
      this.#startedClient = null
      this.#sharedMap = null
    })
  }

  get id(): ServerId {
    return this.#local.id
  }

  get view(): ClusterView {
    return this.#local.view
  }

  get scheduler(): ClientWorkScheduler {
    return this.#local.scheduler
  }

  /**
   * Returns the configurations of all chains, preferably as the native client knows them. If this server
   * is cut off from the coordinators, its own configurations are outdated, but that client still learns newer
   * ones. The client is first given this server's map, if that has changed.
   */
  get chains(): readonly ChainConfig[] {
    const { map } = this.view
    if (this.#startedClient === null) return map.chains
    if (map !== this.#sharedMap) this.#startedClient.learnMap(map)
    this.#sharedMap = map
    return this.#startedClient.configs
  }

  updateTime(): void {
    this.#local.updateTime()
  }

  changes(
    chain: ChainId,
    command: ChangefeedCommand,
    done: (result: ChangefeedPage | Failure) => void,
  ): void {
    if (!this.#servesReads(chain)) return this.#forwardRead(chain, command, done)
    this.#local.changes(chain, command, (result) => {
      // If the local replica no longer has the requested changes in its log, ask another replica, which may
      // still have them.
      const isPositionLost = result.type === 'failure' && result.code === 'POSITION_LOST'
      if (isPositionLost || needsRedirect(result)) this.#forwardRead(chain, command, done)
      else done(result)
    })
  }

  get peers(): RedisPeerLinks {
    return this.#local.peers
  }

  get cutOff(): string | null {
    return this.#local.cutOff
  }

  get interruptions(): RedisStore['interruptions'] {
    return this.#local.interruptions
  }

  keyCount(chain: ChainId): number | null {
    return this.#local.keyCount(chain)
  }

  committed(chain: ChainId): number {
    return this.#local.committed(chain)
  }

  /** Whether this server answers reads of the chain. */
  #servesReads(chain: ChainId): boolean {
    const members = this.view.config(chain)?.members ?? []
    return members.some(({ server, serving }) => server === this.id && serving)
  }

  read(chain: ChainId, command: ReadCommand, done: ReadCallback): void {
    if (!this.#servesReads(chain)) return this.#forwardRead(chain, command, done)
    this.#local.read(chain, command, (result) => {
      if (needsRedirect(result)) this.#forwardRead(chain, command, done)
      else done(result)
    })
  }

  get fastPath(): RedisStore['fastPath'] {
    return this.#local.fastPath
  }

  /**
   * Opens a lane for one Redis connection. Each connection has its own, so that it never waits for the writes
   * of another connection.
   */
  openLane(client: LaneClient = {}): WriteLane {
    // Mutant: proxy-reorders
    const lanes = [this.#nextLane++]
    const whyInterrupted = this.interruptions.watch()
    const isUnheard = () => client.isUnheard === true
    return new ProxyWriteLane({
      local: this.#local.openLane(client),
      isUnheard,
      configOf: (chain) => this.view.config(chain),
      isHead: (config) => config !== null && acceptsChainWrites(this, config),
      forward: (chain, command, done) =>
        this.#forwardWrite(
          chain,
          command,
          { lanes, whyInterrupted, isUnheard, author: client.principal?.name },
          done,
        ),
      // If any member accepts writes, the native client does not keep them in order, so they are sent one at
      // a time. Pipelined writes may take half of the client's capacity, which leaves room for the rest.
      hasRoom: () =>
        this.view.protocol.writers === 'head' &&
        this.#forwarded.count < DEFAULT_CLIENT_LIMITS.outstandingMax / 2 &&
        this.#forwarded.bytes < DEFAULT_CLIENT_LIMITS.outstandingBytesMax / 2,
    })
  }

  sizeAtHead(chain: ChainId, key: Key): number | null {
    return this.#local.sizeAtHead(chain, key)
  }

  #forwardRead<Result>(
    chain: ChainId,
    command: ReadCommand | ChangefeedCommand,
    done: (result: Result | Failure) => void,
  ): void {
    const bytes =
      command.type === 'get' ? command.keys.reduce((sum, key) => sum + key.length, 0) : REQUEST_OVERHEAD_BYTES
    const destination = destinationOf(chain, command)
    const consistency = { type: 'strong' } as const
    const request = { type: 'read', destination, command, consistency, policy: 'spread', bytes } as const
    this.#submit(
      (id) => ({ id, timeoutMs: LOCAL_REQUEST_DEADLINE_MS, ...request }),
      this.interruptions.watch(),
      done,
    )
  }

  #forwardWrite(
    chain: ChainId,
    command: WriteCommand,
    {
      lanes,
      whyInterrupted,
      isUnheard,
      author,
    }: {
      lanes: readonly number[]
      whyInterrupted: () => string | null
      isUnheard: () => boolean
      author: string | undefined
    },
    done: WriteCallback,
  ): void {
    const destination = destinationOf(chain, command)
    const bytes = REQUEST_OVERHEAD_BYTES + commandBytes(command)
    this.#forwarded.count++
    this.#forwarded.bytes += bytes
    this.#submit<WriteResult>(
      (id) => ({
        id,
        type: 'write',
        destination,
        command,
        lanes,
        author,
        bytes,
        timeoutMs: bytes > LARGE_WRITE_BYTES ? LARGE_WRITE_DEADLINE_MS : LOCAL_REQUEST_DEADLINE_MS,
      }),
      whyInterrupted,
      (result) => {
        this.#forwarded.count--
        this.#forwarded.bytes -= bytes
        done(result)
      },
      isUnheard,
    )
  }

  /**
   * Forwards a request to another server through the native client. Requests are passed on in the order
   * of the calls, so those of each Redis connection stay in order.
   *
   * @param whyInterrupted - see `Interruptions.watch`. The request is not sent after an interruption.
   */
  #submit<Result>(
    request: (id: SubmittedOperation['id']) => SubmittedOperation,
    whyInterrupted: () => string | null,
    done: (result: Result | Failure) => void,
    isUnheard?: () => boolean,
  ): void {
    if (this.#closed) return done({ type: 'failure', code: 'CLOSED', message: 'this server is stopping' })
    if (this.cutOff !== null) return done(tryAgainFailure(this.cutOff))
    const submitTo = (client: ClientEngine) => {
      const refusal = this.cutOff ?? whyInterrupted()
      if (refusal !== null) return done(tryAgainFailure(refusal))
      const operation = request(client.newId())
      client.submit(operation, {
        done: (result) => done(result as Result),
        failed: (error) => done(failureOf(error, operation, whyInterrupted())),
        isUnheard,
      })
    }
    this.#client ??= this.#openClient()
    this.#client.then(submitTo, (error: unknown) => {
      this.#client = null
      done(tryAgainFailure(`no other server can be reached: ${asError(error).message}`))
    })
  }

  async #openClient(): Promise<ClientEngine> {
    const { address, site, environment, dial } = this.#options
    const randomHex = Buffer.from(environment.randomBytes(8)).toString('hex')
    const self = formatClientId({ randomHex, name: FORWARDER_NAME })
    // The native client names a bootstrap server `@host:port`.
    const peer = address === null ? this.id : `@${formatAddress(address)}`
    const bootstrap = new Map<string, Address>(address === null ? [] : [[peer, address]])
    const state = createClientState({
      bootstrap: [peer],
      rng: environment.rng,
      zone: null,
      site,
      exactlyOnce: true,
      mayLoseMessages: address === null,
      limits: DEFAULT_CLIENT_LIMITS,
      clusterId: this.view.map.clusterId,
      ownServer: this.id,
      isForwarder: true,
    })
    const client = new ClientEngine({ state, bootstrap, loop: environment })
    const transport = await dial(self, client.events)
    this.peers.onBusy((server) => transport.excuseSilence?.(server))
    try {
      if (!(await client.start(transport, CONNECT_TIMEOUT_MS)))
        throw new Error('this server has not reported any chain')
      this.#startedClient = client
      this.interruptions.addForwarder(client)
      return client
    } catch (error) {
      await client.close()
      throw error
    }
  }

  async close(): Promise<void> {
    this.#closed = true
    const client = await this.#client?.catch(() => null)
    await client?.close()
  }
}

/**
 * Chooses where to forward a command. A command with a key is addressed to the key's slot instead of a chain,
 * so that it still arrives if the slot moves to another chain.
 */
function destinationOf(
  chain: ChainId,
  command: ReadCommand | ChangefeedCommand | WriteCommand,
): RequestDestination {
  const [key] = command.type === 'changes' ? [] : keysOfCommand(command)
  return key === undefined ? { type: 'chain', chain } : { type: 'slot', slot: slotOfKey(key) }
}

/**
 * Converts the error of a forwarded request, which has already been retried, to a failure for the Redis
 * client. A temporary error tells the client to retry later, unless the request is a write that may have been
 * applied.
 *
 * @param interruption - the pause or cut of this server that has ended the request, or null.
 */
function failureOf(error: StoreError, operation: SubmittedOperation, interruption: string | null): Failure {
  const { code, outcome } = error
  // A read has no effect, so it may always be tried again.
  const isDefinite = outcome === 'definite' || operation.type === 'read'
  if (interruption !== null)
    return isDefinite ? tryAgainFailure(interruption) : uncertainWriteFailure(interruption)
  // Pass WRONG_CHAIN on unchanged for a scan. The scan chooses which chains to read, so it must learn that
  // slots have moved.
  if (code === 'WRONG_CHAIN' && operation.type === 'read' && operation.command.type === 'scan')
    return { type: 'failure', code, message: error.message, kind: error.kind }
  if (isDefinite && ERRORS[code].retry !== 'never') return tryAgainFailure(error.message)
  // A `Failure` has no outcome of its own. If an earlier attempt may have been applied, its code must say so.
  const needsIndefiniteCode = !isDefinite && ERRORS[code].outcome === 'definite'
  return {
    type: 'failure',
    code: needsIndefiniteCode ? 'TIMEOUT' : code,
    message: error.message,
    kind: error.kind,
  }
}
