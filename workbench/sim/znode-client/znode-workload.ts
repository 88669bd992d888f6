import { CLUSTER_ZNODE_PATHS, ZXID_FLOOR_MIN } from '../../../runtime/cluster-znodes.ts'
import type { HistoryRecorder } from '../client/history-recorder.ts'
import type { SimProcessAndNetwork } from '../control/session-environment.ts'
import type { Rng } from '../kernel/rng.ts'
import type { SessionGuaranteeObserver } from '../observer/session-observer.ts'
import {
  type DrawnZnodeOperation,
  drawZnodeOperation,
  drawZnodeRead,
  type PendingZnodeOperation,
  recordUnknownOutcome,
  runAndRecordZnodeOperation,
  znodeSyncOperation,
} from './checked-operations.ts'
import { EphemeralOwnerChecker } from './ephemerals.ts'
import {
  emptyConfigReadOutcomeCounts,
  ReadyZnodeConfigWriter,
  readConfigGuardedByReadyZnode,
} from './ready-znode.ts'
import { WorkloadSubtreeSequence } from './subtrees.ts'
import { ZnodeSession } from './znode-session.ts'

/** The state that all clients of the tree share in a run. */
export class SharedZnodeWorkloadState {
  readonly history: HistoryRecorder
  readonly subtrees: WorkloadSubtreeSequence
  readonly ephemerals = new EphemeralOwnerChecker()
  /** The outcomes of the reads in the "ready znode" recipe. */
  readonly readings = emptyConfigReadOutcomeCounts()

  constructor(history: HistoryRecorder, rng: Rng) {
    this.history = history
    this.subtrees = new WorkloadSubtreeSequence(rng)
  }
}

interface ZnodeWorkloadOptions extends SimProcessAndNetwork {
  readonly shared: SharedZnodeWorkloadState
  /** Names of coordinators' processes. */
  readonly coordinators: readonly string[]
  readonly sessionTimeoutMs: number
  /** Range of the pause between two actions of a client. */
  readonly thinkMs: readonly [number, number]
  /**
   * Whether this client is the writer in ZooKeeper's "ready znode" recipe (see ready-znode.ts). The other
   * clients read what it writes.
   */
  readonly writesConfiguration: boolean
  /** Creates the observer that checks the session guarantees of the client with this name. */
  readonly observe: (name: string) => SessionGuaranteeObserver
}

const ACTIONS_PER_MILLE = {
  operation: 550,
  pipeline: 130,
  syncAndRead: 100,
  config: 110,
  createEphemeral: 25,
  checkEphemerals: 20,
  switchCoordinator: 45,
  unplug: 8,
  close: 12,
}

const PIPELINED_REQUESTS_MAX = 6
/** The share of sessions that rarely write (see `#isReader`), and the share of their actions that only read. */
const READER_SHARE = 0.4
const READER_READ_SHARE = 0.98
/** The share of those reads that read the configuration of the "ready znode" recipe. */
const READER_CONFIG_SHARE = 0.3
/** The share of clients that raise the zxid now and then, and the share of their actions that do it. */
const ZXID_RAISING_CLIENT_SHARE = 0.2
const ZXID_RAISING_ACTION_SHARE = 0.02
const FINAL_READ_RETRY_MS = 100
/** The amount by which `#raiseZxid` raises the zxid. */
const ZXID_JUMP = 1e6

/**
 * Range of the time for which a client may be cut off from all coordinators, as a multiple of its session
 * timeout.
 */
const UNPLUGGED_TIMEOUTS = [0.5, 2] as const

/**
 * The workload of one client of the znode tree. It draws random operations, runs them with the real client,
 * and records the answers.
 */
export class ZnodeWorkload {
  readonly #options: ZnodeWorkloadOptions
  readonly #rng: Rng
  /** Decides when this client raises the zxid. Null if it never does. */
  readonly #raiseRng: Rng | null
  readonly #pending = new Set<PendingZnodeOperation>()
  #session: ZnodeSession | null = null
  #writer: ReadyZnodeConfigWriter | null = null
  /**
   * If true, the client rarely writes. This lets it test for stale reads at an isolated leader: a write would
   * block there, and the client's later reads would wait behind it.
   */
  #isReader = false
  #isFinishing = false
  #runningActionCount = 0
  #sessionCount = 0
  #valueCount = 0

  constructor(options: ZnodeWorkloadOptions) {
    this.#options = options
    this.#rng = options.process.rng.fork('znodes')
    const raiseRng = options.process.rng.fork('zxid floor')
    this.#raiseRng = raiseRng.chance(ZXID_RAISING_CLIENT_SHARE) ? raiseRng : null
  }

  get name(): string {
    return this.#options.process.name
  }

  /** Begins an incarnation of the process. */
  start(): void {
    const { process } = this.#options
    process.start(() => {
      process.onCrash(() => this.#onCrash())
      this.#openSession()
      this.#think()
    })
  }

  /** Starts no new actions, and reconnects the client if it is cut off. */
  finish(): void {
    this.#isFinishing = true
    this.#session?.cable.plugIn()
  }

  /** Number of actions in progress. */
  get open(): number {
    return this.#runningActionCount
  }

  /** Sends this many requests together, without waiting for replies. */
  burst(requests: number): void {
    const { process } = this.#options
    if (this.#isFinishing || !process.alive) return
    process.promiseTimers.after(0, () => this.#runAction((session) => this.#pipeline(session, requests)))
  }

  /**
   * Checks at the end of a run that the client still works: it retries a `sync` until one succeeds, and then
   * looks for ephemerals of ended sessions. A client whose session has expired must open a new one to pass.
   */
  runFinalRead(done: () => void): void {
    const { process } = this.#options
    const tryRead = () =>
      this.#runAction(async (session) => {
        const { error } = await session.attempt((client) => client.sync('/'))
        if (error === null) await this.#options.shared.ephemerals.checkNoOrphans(session)
        if (error === null) done()
        else session.incarnation.timers.after(FINAL_READ_RETRY_MS, tryRead)
      })
    process.promiseTimers.after(0, tryRead)
  }

  /** The id of the current session, or 0n while there is none. */
  get sessionId(): bigint {
    return this.#session?.id ?? 0n
  }

  #openSession(): void {
    const { process, network, coordinators, sessionTimeoutMs, observe, shared } = this.#options
    this.#isReader = this.#rng.chance(READER_SHARE)
    this.#session = new ZnodeSession({
      processAndNetwork: { process, network },
      coordinators,
      sessionTimeoutMs,
      renewExpired: this.#rng.chance(0.5),
      observer: observe(`${process.name}.${++this.#sessionCount}`),
      onEnded: (sessionId) => shared.ephemerals.onSessionEnded(sessionId),
    })
    this.#writer = this.#options.writesConfiguration ? new ReadyZnodeConfigWriter(this.#session) : null
  }

  #onCrash(): void {
    for (const pending of this.#pending)
      recordUnknownOutcome(pending, this.#options.shared.history, 'the client crashed')
    this.#pending.clear()
    this.#session = null
    this.#runningActionCount = 0
  }

  /** Pauses for a random time, and then runs the next action. */
  #think(): void {
    const [min, max] = this.#options.thinkMs
    this.#session?.incarnation.timers.after(min + this.#rng.fraction() * (max - min), () => this.#next())
  }

  #next(): void {
    if (this.#isFinishing) return
    this.#runAction((session) => this.#runRandomAction(session)).then(() => this.#think())
  }

  /** Runs one action, from its first request to its last answer. An exception is a violation or a bug. */
  async #runAction(action: (session: ZnodeSession) => Promise<unknown>): Promise<void> {
    const session = this.#session
    if (session === null) return
    this.#runningActionCount++
    try {
      await action(session)
    } catch (error) {
      session.incarnation.onBug(error)
    }
    if (!session.incarnation.isOver) this.#runningActionCount--
  }

  #runRandomAction(session: ZnodeSession): Promise<unknown> {
    const { shared } = this.#options
    if (this.#raiseRng?.chance(ZXID_RAISING_ACTION_SHARE)) return this.#raiseZxid(session)
    if (this.#isReader && this.#rng.chance(READER_READ_SHARE))
      return this.#writer === null && this.#rng.chance(READER_CONFIG_SHARE)
        ? this.#readOrWriteConfig(session)
        : this.#syncAndRead(session)
    const actions: Record<keyof typeof ACTIONS_PER_MILLE, () => Promise<unknown>> = {
      operation: () => this.#perform(session, this.#draw()),
      pipeline: () => this.#pipeline(session, this.#rng.between(2, PIPELINED_REQUESTS_MAX)),
      syncAndRead: () => this.#syncAndRead(session),
      config: () => this.#readOrWriteConfig(session),
      createEphemeral: () => shared.ephemerals.create(session),
      checkEphemerals: () => shared.ephemerals.checkNoOrphans(session),
      switchCoordinator: () => this.#switchCoordinator(session),
      unplug: () => this.#unplugForAWhile(session),
      close: () => this.#close(session),
    }
    return actions[this.#rng.pickWeighted(ACTIONS_PER_MILLE)]()
  }

  #draw(): DrawnZnodeOperation {
    // The value is unique in the run: it holds the client's number and a counter.
    const value = `${this.#options.process.name.replace(/\D+/g, '')}.${++this.#valueCount}`
    const subtree = this.#options.shared.subtrees.advanceIfUsedUp()
    return drawZnodeOperation(this.#rng, subtree, { value, watch: () => {} })
  }

  /** Runs and records an operation. Call it right after the draw, so that both use the same subtree. */
  #perform(session: ZnodeSession, operation: DrawnZnodeOperation): Promise<void> {
    const { shared, process } = this.#options
    process.note('asks', () => `${session.nameInHistory} ${JSON.stringify(operation.input)}`)
    return runAndRecordZnodeOperation(operation, {
      session,
      subtree: shared.subtrees.advanceIfUsedUp(),
      history: shared.history,
      addPending: (pending) => this.#pending.add(pending),
      removePending: (pending) => this.#pending.delete(pending),
    })
  }

  /** Sends many requests without waiting. They must take effect in the order in which they were sent. */
  #pipeline(session: ZnodeSession, count: number): Promise<unknown> {
    return Promise.all(Array.from({ length: count }, () => this.#perform(session, this.#draw())))
  }

  async #syncAndRead(session: ZnodeSession): Promise<void> {
    const { subtrees } = this.#options.shared
    const read = () => this.#perform(session, drawZnodeRead(this.#rng, subtrees.advanceIfUsedUp()))
    const synced = this.#perform(session, znodeSyncOperation())
    if (this.#rng.chance(0.5)) await synced
    await Promise.all([synced, read()])
  }

  #readOrWriteConfig(session: ZnodeSession): Promise<unknown> {
    if (this.#writer !== null) return this.#writer.write(this.#rng)
    return readConfigGuardedByReadyZnode(session, this.#rng, this.#options.shared.readings)
  }

  /** Asks the leader to raise the zxid by a large step, as `catenary restore` does. */
  async #raiseZxid(session: ZnodeSession): Promise<void> {
    const path = CLUSTER_ZNODE_PATHS.zxidFloor
    const floor = String(Math.max(ZXID_FLOOR_MIN, session.observer.zxid) + ZXID_JUMP)
    const { error } = await session.attempt((client) => client.create(path, floor))
    if (error !== null) await session.attempt((client) => client.setData(path, floor))
  }

  /** Reconnects to another coordinator, perhaps with requests in flight. */
  async #switchCoordinator(session: ZnodeSession): Promise<void> {
    const inFlight = this.#rng.chance(0.5) ? this.#pipeline(session, this.#rng.between(1, 3)) : null
    await session.sleep(inFlight === null ? 0 : this.#rng.scale(1, 20))
    session.cable.breakConnection()
    await Promise.all([inFlight, this.#syncOrRead(session)])
  }

  #syncOrRead(session: ZnodeSession): Promise<void> {
    const subtree = this.#options.shared.subtrees.advanceIfUsedUp()
    return this.#perform(
      session,
      this.#rng.chance(0.2) ? znodeSyncOperation() : drawZnodeRead(this.#rng, subtree),
    )
  }

  /** Cuts the client off from all coordinators for a time in which its session may or may not expire. */
  async #unplugForAWhile(session: ZnodeSession): Promise<void> {
    session.cable.unplug()
    const [min, max] = UNPLUGGED_TIMEOUTS
    const timeouts = min + this.#rng.fraction() * (max - min)
    await session.sleep(this.#options.sessionTimeoutMs * timeouts)
    session.cable.plugIn()
    await this.#perform(session, this.#draw())
  }

  /** Closes the session gracefully, perhaps with requests in flight, and opens a new one. */
  async #close(session: ZnodeSession): Promise<void> {
    const inFlight = this.#rng.chance(0.5) ? this.#pipeline(session, this.#rng.between(1, 3)) : null
    await Promise.all([session.close(), inFlight])
    if (!session.incarnation.isOver) this.#openSession()
  }
}
