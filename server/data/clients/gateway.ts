/**
 * The way from the Redis and HTTP ports to the chains. Their clients have no session, so the gateway decides
 * for them which server gets a request, who its author is, whether a cut or a pause of this server rules it
 * out (`Interruptions`), and whether a failed write may have happened.
 *
 * It reaches other servers through a *forwarder*: Catenary's own client, which retries safely.
 */

import { AbortableCalls } from '../../../client/abortable-calls.ts'
import type { ClientRng, SubmittedOperation } from '../../../client/core/events.ts'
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
  ReadResult,
  WriteCommand,
  WriteResult,
} from '../../../protocol/commands.ts'
import { ERRORS, StoreError } from '../../../protocol/errors.ts'
import type { ChainId } from '../../../protocol/ids.ts'
import { commandBytes } from '../../../protocol/message-bytes.ts'
import { SLOT_COUNT, slotOfKey } from '../../../protocol/slots.ts'
import type { EventLoop } from '../../../protocol/timers.ts'
import type { Transport, TransportEvents } from '../../../protocol/transport.ts'
import { asError } from '../../../runtime/as-error.ts'
import { explainEndedCall, notServingError } from '../../../runtime/ended-calls.ts'
import type { DataServer } from '../data-server.ts'
import { callMarkingErrorsFatal } from './fatal-errors.ts'
import { LOCAL_REQUEST_DEADLINE_MS, tryAgainFailure } from './local-calls.ts'
import { LocalWriteLane, needsRedirect, ProxyWriteLane, type WriteLane } from './write-lane.ts'

const CONNECT_TIMEOUT_MS = 5_000
/** The estimated size of a forwarded request without its keys and values. */
const REQUEST_OVERHEAD_BYTES = 64
/** A large write may keep each member of a slow chain busy for seconds, so it gets more time. */
const LARGE_WRITE_BYTES = 64 * 1024
const LARGE_WRITE_DEADLINE_MS = 30_000

export interface ForwardingOptions {
  readonly environment: EventLoop & { readonly rng: ClientRng; randomBytes(count: number): Uint8Array }
  /** This server's site. Forwarded reads go to members in that site, if the chain has any. */
  readonly site?: string | undefined
  /** Opens a transport that logs in as a process of the cluster. The port has checked its client's rights. */
  dial(self: string, events: TransportEvents): Transport | Promise<Transport>
}

/** What a port knows of a client. The gateway reads these fields whenever it needs them. */
export interface PortClient {
  /** Its user, whom the history of the keys names as the author. */
  readonly principal?: { readonly name: string } | null
  /** Whether it may never learn of a refusal. Its writes are then retried, instead of being shed. */
  readonly isUnheard?: boolean
  /** Returns why the port is closing its connection, or null. */
  whyEnding?(): string | null
}

/** A client that the gateway serves until this server is paused, is cut off, or stops. */
export interface Caller {
  readonly client: PortClient
  whyRefused(): string | null
}

interface Outcomes<Result> {
  done(result: Result): void
  failed(error: StoreError): void
}

interface Forwarder {
  readonly engine: ClientEngine
  readonly calls: AbortableCalls
  /** The last cluster map that this server has passed to it. */
  sharedMap: ClusterMap | null
}

/** Each port has its own instance, so that its load and its shutdown do not affect the other port's forwarder. */
export class Gateway {
  protected readonly server: DataServer
  readonly #forwarding: ForwardingOptions | null
  /** The forwarder is opened when it is first needed. */
  #opening: Promise<Forwarder> | null = null
  #forwarder: Forwarder | null = null
  /** The number and total size of the forwarded writes that are still in flight. */
  readonly #forwarded = { count: 0, bytes: 0 }
  /** The forwarder uses lower numbers for the lanes of hash slots. */
  #nextLane = SLOT_COUNT
  #isClosed = false

  /** @param forwarding - null if the port redirects its clients, and so needs only this server's replicas. */
  constructor(server: DataServer, forwarding: ForwardingOptions | null = null) {
    this.server = server
    this.#forwarding = forwarding
    this.onInterruption(() => this.#abandonForwarder())
  }

  /** The reason why this server is cut off, or null. While there is one, every request fails at once. */
  get cutOff(): string | null {
    return this.server.health.cutOff
  }

  /** Registers a function that must close the port's connections, after a pause and when a cut begins. */
  onInterruption(listener: (reason: string) => void): void {
    this.server.interruptions.listen(listener)
  }

  /**
   * The newest configurations, in which a slot move has finished in both of its chains or in neither. If this
   * server is cut off from the coordinators, its own are outdated, but the forwarder still learns newer ones.
   */
  get chains(): readonly ChainConfig[] {
    const { map } = this.server.view
    const forwarder = this.#forwarder
    if (forwarder === null) return map.chains
    if (map !== forwarder.sharedMap) forwarder.engine.learnMap(map)
    forwarder.sharedMap = map
    return forwarder.engine.configs
  }

  /** Call it before any other work for the client, whose CPU time could hide a pause. */
  open(client: PortClient = {}): Caller {
    const whyInterrupted = this.server.interruptions.watch()
    const whyRefused = () =>
      this.#isClosed
        ? 'this server is stopping'
        : (this.cutOff ?? whyInterrupted() ?? client.whyEnding?.() ?? null)
    return { client, whyRefused }
  }

  /** Opens a caller whose writes are applied in order. They never wait for those of another lane. */
  openLane(client: PortClient = {}): WriteLane {
    const { id, view, local: calls } = this.server
    const caller = this.open(client)
    const local = new LocalWriteLane({
      write: (chain, command, done) => {
        const refusal = caller.whyRefused()
        if (refusal === null)
          return callMarkingErrorsFatal(() => calls.write(chain, command, done, client.principal?.name))
        done(tryAgainFailure(refusal))
        return false
      },
    })
    if (this.#forwarding === null) return local
    // Mutant: proxy-reorders
    const lanes = [this.#nextLane++]
    return new ProxyWriteLane({
      local,
      configOf: (chain) => view.config(chain),
      isHead: (config) => config !== null && view.acceptsWrites(id, config),
      forward: (_, command, done) =>
        this.forwardWrite(caller, command, { done, failed: (error) => done(toFailure(error)), lanes }),
      // If any member accepts writes, the forwarder does not keep them in order, so they are sent one at a
      // time. Pipelined writes may take half of its capacity, which leaves room for the rest.
      hasRoom: () =>
        view.protocol.writers === 'head' &&
        this.#forwarded.count < DEFAULT_CLIENT_LIMITS.outstandingMax / 2 &&
        this.#forwarded.bytes < DEFAULT_CLIENT_LIMITS.outstandingBytesMax / 2,
      isUnheard: () => client.isUnheard === true,
    })
  }

  /**
   * Writes through the forwarder's session, even if this server is the head. So the write outlasts a failover,
   * and is applied at most once.
   */
  forwardWrite(
    caller: Caller,
    command: WriteCommand,
    options: Outcomes<WriteResult> & { readonly lanes?: readonly number[]; readonly signal?: AbortSignal },
  ): void {
    const { client } = caller
    const author = client.principal?.name
    const bytes = REQUEST_OVERHEAD_BYTES + commandBytes(command)
    const timeoutMs = bytes > LARGE_WRITE_BYTES ? LARGE_WRITE_DEADLINE_MS : LOCAL_REQUEST_DEADLINE_MS
    const [key] = keysOfCommand(command)
    if (key === undefined) throw new Error('a write without keys cannot be forwarded')
    const destination = { type: 'slot', slot: slotOfKey(key) } as const
    const { lanes, signal } = options
    const count = (change: 1 | -1) => {
      this.#forwarded.count += change
      this.#forwarded.bytes += change * bytes
    }
    count(1)
    this.#submit<WriteResult>(
      caller,
      (id) => ({ id, type: 'write', destination, command, lanes, author, bytes, timeoutMs }),
      {
        done: (result) => {
          count(-1)
          options.done(result)
        },
        failed: (error) => {
          count(-1)
          options.failed(error)
        },
      },
      signal,
    )
  }

  /** Makes a strong read, at this server if it can. `done` is called as for `LocalCalls.read`. */
  read(chain: ChainId, command: ReadCommand, done: (result: ReadResult | Failure) => void): void {
    if (this.#mustForwardReads(chain)) return this.#forwardRead(chain, command, done)
    const onResult = (result: ReadResult | Failure) =>
      this.#forwarding !== null && needsRedirect(result)
        ? this.#forwardRead(chain, command, done)
        : done(result)
    callMarkingErrorsFatal(() => this.server.local.read(chain, command, onResult))
  }

  /** Reads committed changes, at this server if it can. If there are none, it waits for a while. */
  changes(
    chain: ChainId,
    command: ChangefeedCommand,
    done: (result: ChangefeedPage | Failure) => void,
  ): void {
    if (this.#mustForwardReads(chain)) return this.#forwardRead(chain, command, done)
    const onResult = (result: ChangefeedPage | Failure) => {
      // Another replica may still have the changes that this one has dropped from its log.
      const isPositionLost = result.type === 'failure' && result.code === 'POSITION_LOST'
      if (this.#forwarding === null || !(isPositionLost || needsRedirect(result))) done(result)
      else this.#forwardRead(chain, command, done)
    }
    callMarkingErrorsFatal(() => this.server.local.changes(chain, command, onResult))
  }

  /** Lends the forwarder for reads of several steps, such as a watch. Pass their errors through `explain`. */
  forwarderForReads(caller: Caller): Promise<ClientEngine> {
    return new Promise((resolve, reject) =>
      this.#withForwarder(caller, ({ engine }) => resolve(engine), reject),
    )
  }

  /** If this server has ended a request, returns an error that says why. Its caller has not given up. */
  explain(caller: Caller, error: StoreError): StoreError {
    return explainEndedCall(error, caller.whyRefused)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    const forwarder = await this.#opening?.catch(() => null)
    await forwarder?.engine.close()
  }

  #mustForwardReads(chain: ChainId): boolean {
    const { id, view } = this.server
    if (this.#forwarding === null) return false
    return !view.config(chain)?.members.some(({ server, serving }) => server === id && serving)
  }

  #forwardRead<Result>(
    chain: ChainId,
    command: ReadCommand | ChangefeedCommand,
    done: (result: Result | Failure) => void,
  ): void {
    const bytes =
      command.type === 'get' ? command.keys.reduce((sum, key) => sum + key.length, 0) : REQUEST_OVERHEAD_BYTES
    // A read of keys is addressed to their slot, so that it still arrives if the slot moves to another chain.
    const [key] = command.type === 'changes' ? [] : keysOfCommand(command)
    const destination =
      key === undefined
        ? ({ type: 'chain', chain } as const)
        : ({ type: 'slot', slot: slotOfKey(key) } as const)
    const consistency = { type: 'strong' } as const
    const request = { type: 'read', destination, command, consistency, policy: 'spread', bytes } as const
    const failed = (error: StoreError) => {
      // A scan chooses which chains to read, so it must learn that slots have moved.
      const { code, message } = error
      const hasMoved = code === 'WRONG_CHAIN' && command.type === 'scan'
      done(hasMoved ? { type: 'failure', code, message } : toFailure(error))
    }
    this.#submit(this.open(), (id) => ({ id, timeoutMs: LOCAL_REQUEST_DEADLINE_MS, ...request }), {
      done,
      failed,
    })
  }

  #submit<Result>(
    caller: Caller,
    request: (id: SubmittedOperation['id']) => SubmittedOperation,
    { done, failed }: Outcomes<Result>,
    signal?: AbortSignal,
  ): void {
    const callbacks = {
      done: done as (result: unknown) => void,
      failed: (error: StoreError) => failed(this.explain(caller, error)),
      isUnheard: () => caller.client.isUnheard === true,
    }
    const submit = ({ engine, calls }: Forwarder) => calls.submit(request(engine.newId()), callbacks, signal)
    this.#withForwarder(caller, submit, failed)
  }

  /** Calls `use` once the forwarder is open, in the order of these calls, unless the caller is refused by then. */
  #withForwarder(
    caller: Caller,
    use: (forwarder: Forwarder) => void,
    failed: (error: StoreError) => void,
  ): void {
    const isRefused = () => {
      const why = caller.whyRefused()
      if (why !== null) failed(notServingError(why))
      return why !== null
    }
    if (this.#opening === null && isRefused()) return
    this.#opening ??= this.#openForwarder()
    this.#opening.then(
      (forwarder) => isRefused() || use(forwarder),
      (error: unknown) => {
        this.#opening = null
        failed(new StoreError('NOT_SERVING', `no other server can be reached: ${asError(error).message}`))
      },
    )
  }

  async #openForwarder(): Promise<Forwarder> {
    if (this.#forwarding === null) throw new Error('this port forwards no requests')
    const { site, environment, dial } = this.#forwarding
    const { id, address, view, peers, interruptions } = this.server
    const randomHex = Buffer.from(environment.randomBytes(8)).toString('hex')
    // The client names a bootstrap server `@host:port`.
    const peer = address === null ? id : `@${formatAddress(address)}`
    const state = createClientState({
      bootstrap: [peer],
      rng: environment.rng,
      zone: null,
      site,
      exactlyOnce: true,
      mayLoseMessages: address === null,
      limits: DEFAULT_CLIENT_LIMITS,
      clusterId: view.map.clusterId,
      ownServer: id,
      isForwarder: true,
    })
    const bootstrap = new Map(address === null ? [] : [[peer, address]])
    const engine = new ClientEngine({ state, bootstrap, loop: environment })
    const transport = await dial(formatClientId({ randomHex, name: FORWARDER_NAME }), engine.events)
    peers.busyListeners.set(this, (server) => transport.excuseSilence?.(server))
    try {
      if (!(await engine.start(transport, CONNECT_TIMEOUT_MS)))
        throw new Error('this server has not reported any chain')
    } catch (error) {
      await engine.close()
      throw error
    }
    engine.beforeSending = () => interruptions.handle()
    this.#forwarder = { engine, calls: new AbortableCalls(engine), sharedMap: null }
    return this.#forwarder
  }

  /** Closes the forwarder before it sends or repeats another request. One that still opens has sent none. */
  #abandonForwarder(): void {
    if (this.#forwarder === null) return
    const { engine } = this.#forwarder
    this.#forwarder = null
    this.#opening = null
    void engine.abandon()
    // If this server is the head, the forwarder's writes may wait here.
    this.server.onDown(engine.ownIdAt(this.server.id))
  }
}

/**
 * Converts the error of a forwarded request, which has already been retried. A `Failure` has no outcome of its
 * own, so its code must say whether the request may be tried again, or may have been applied.
 */
export function toFailure({ code, outcome, message, kind }: StoreError): Failure {
  if (outcome === 'definite' && ERRORS[code].retry !== 'never') return tryAgainFailure(message)
  const needsIndefiniteCode = outcome === 'indefinite' && ERRORS[code].outcome === 'definite'
  return { type: 'failure', code: needsIndefiniteCode ? 'TIMEOUT' : code, message, kind }
}
