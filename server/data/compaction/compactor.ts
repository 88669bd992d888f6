/**
 * Compacts the stores of a server, one at a time: those that an operator has ordered, and then those whose
 * file is mostly free. The replicas do not notice a compaction, so it works with every replication protocol.
 */
import type { CoordinatorClient } from '../../../client/coordinator/api.ts'
import { CoordinatorError } from '../../../client/coordinator/errors.ts'
import type { ChainId } from '../../../protocol/ids.ts'
import type { TimerHandle } from '../../../protocol/timers.ts'
import { asError } from '../../../runtime/as-error.ts'
import { CLUSTER_ZNODE_PATHS } from '../../../runtime/cluster-znodes.ts'
import { type CompactionReport, chainOfCompactionOrder } from '../../../runtime/compaction-znodes.ts'
import { formatBinaryBytes } from '../../../runtime/number-text.ts'
import type { CompactableFile } from '../../../storage/durable-store.ts'
import type { DataServer } from '../data-server.ts'
import { CompactionLock } from './compaction-lock.ts'
import { CompactionPolicy, checkDiskRoomForCompaction } from './compaction-policy.ts'

/** An operator's order to compact this server's store of a chain. Its znode shows the progress. */
interface Order {
  readonly chain: ChainId
  report: CompactionReport
  /** The report that the order's znode is known to hold, as JSON. Empty before the first one. */
  publishedJson: string
}

/** The state of one session with the coordinators. */
interface Session {
  readonly client: CoordinatorClient
  readonly lock: CompactionLock
  /** The orders for this server, by the name of their znode. */
  orders: ReadonlyMap<string, Order>
  isPolling: boolean
}

interface Task {
  readonly chain: ChainId
  /** Null for an automatic compaction. */
  readonly order: Order | null
}

const POLL_EVERY_MS = 1000

type DataServerForCompactor = Pick<DataServer, 'id' | 'environment' | 'replicas' | 'storageError'>

export class Compactor {
  readonly #server: DataServerForCompactor
  readonly #policies = new WeakMap<CompactableFile, CompactionPolicy>()
  readonly #timer: TimerHandle
  #session: Session | null = null
  /** The chain whose store is being compacted. */
  #runningChain: ChainId | null = null

  constructor(server: DataServerForCompactor) {
    this.#server = server
    this.#timer = server.environment.timers.every(POLL_EVERY_MS, this.#poll)
  }

  /** Uses this session for orders and locks from now on. A compaction of an earlier session is abandoned. */
  follow(client: CoordinatorClient): void {
    const { id } = this.#server
    const lock = new CompactionLock(client, id)
    const session: Session = { client, lock, orders: new Map(), isPolling: false }
    this.#session = session
    client.watchChildren(CLUSTER_ZNODE_PATHS.compactionOrders, (names) => {
      const orders = new Map<string, Order>()
      for (const name of names ?? []) {
        const chain = chainOfCompactionOrder(name, id)
        if (chain === null) continue
        const report = { state: 'waiting', reason: `${id} is about to begin` } as const
        orders.set(name, session.orders.get(name) ?? { chain, report, publishedJson: '' })
      }
      session.orders = orders
      if (orders.size > 0) this.#poll()
    })
  }

  /** Abandons the running compaction, and begins no other. The store's `close` waits until it has ended. */
  stop(): void {
    this.#timer.cancel()
    this.#session = null
  }

  /** Begins the next compaction, if one may begin, and publishes the progress of the orders. */
  readonly #poll = (): void => {
    const due = this.#dueChains() // the policies must see the sizes of the files even without a session
    const session = this.#session
    if (session === null || session.isPolling || session.client.state !== 'connected') return
    session.isPolling = true
    const { logger, onBug } = this.#server.environment
    this.#beginNext(session, due)
      .then(() => this.#publish(session))
      .catch((error: unknown) => {
        if (!(error instanceof CoordinatorError)) return onBug(error)
        logger.debug({ err: error }, 'compaction: a request to the coordinators failed, and will be repeated')
      })
      .finally(() => {
        session.isPolling = false
      })
  }

  /** Lists the chains whose stores should be compacted without an order. */
  #dueChains(): ChainId[] {
    const { replicas, environment, storageError } = this.#server
    if (environment.savedState?.options?.autoCompact === false || storageError !== null) return []
    const nowMs = environment.clock.nowMs()
    const due: ChainId[] = []
    for (const [chain, hosted] of replicas) {
      const { file } = hosted.store
      if (file === undefined || !this.#policyOf(file).isDue(file.size, nowMs)) continue
      if (!hosted.status.receivingSnapshot) due.push(chain) // a snapshot is about to fill the free pages
    }
    return due
  }

  #policyOf(file: CompactableFile): CompactionPolicy {
    const policy = this.#policies.get(file) ?? new CompactionPolicy()
    this.#policies.set(file, policy)
    return policy
  }

  /** Begins the first task whose chain is not locked, and records why each other order must wait. */
  async #beginNext(session: Session, due: readonly ChainId[]): Promise<void> {
    const waiting = [...session.orders.values()].filter(({ report }) => report.state === 'waiting')
    const tasks: Task[] = [
      ...waiting.map((order) => ({ chain: order.chain, order })),
      ...(this.#runningChain === null ? due.map((chain) => ({ chain, order: null })) : []),
    ]
    // The lock of the previous compaction is released here, so that a failed release is repeated.
    if (this.#runningChain === null) await session.lock.release()
    for (const task of tasks) {
      const reason = await this.#tryBegin(session, task)
      if (reason !== null && task.order !== null) task.order.report = { state: 'waiting', reason }
    }
  }

  /** @returns null if the task has begun, otherwise what it waits for. */
  async #tryBegin(session: Session, task: Task): Promise<string | null> {
    const { id, environment } = this.#server
    const { chain } = task
    if (this.#runningChain !== null) return `${id} is compacting its store of ${this.#runningChain}`
    const holder = await session.lock.take(chain)
    if (holder !== null) return `${holder} is compacting its store of ${chain}`
    if (this.#session !== session) return 'the session with the coordinators has ended'
    this.#runningChain = chain
    this.#compact(session, task).then(() => {
      this.#runningChain = null
      this.#poll()
    }, environment.onBug)
    return null
  }

  async #compact(session: Session, task: Task): Promise<void> {
    const { chain, order } = task
    const { id, replicas, environment, storageError } = this.#server
    const setReport = (report: CompactionReport) => {
      if (order !== null) order.report = report
    }
    const store = replicas.get(chain)?.store
    const file = store?.file
    if (store === undefined || file === undefined)
      return setReport({ state: 'failed', reason: `${id} has no store of ${chain}` })
    const fields = { event: 'compaction', chain, isOrdered: order !== null }
    const begunMs = environment.clock.nowMs()
    setReport({ state: 'copying', percent: 0 })
    try {
      if (storageError !== null) throw storageError
      await store.flush() // recent deletions may still be in memory only
      const before = file.size
      await file.compact((progress) => {
        this.#checkMayContinue(session, task, file, progress.copiedBytes)
        setReport({ state: 'copying', percent: Math.floor(100 * progress.share) })
      })
      const beforeBytes = before.fileBytes
      const afterBytes = file.size.fileBytes
      const result = { beforeBytes, afterBytes, tookMs: Math.round(environment.clock.nowMs() - begunMs) }
      if (order === null) this.#policyOf(file).onCompacted(before)
      setReport({ state: 'done', ...result })
      const sizes = `from ${formatBinaryBytes(beforeBytes)} to ${formatBinaryBytes(afterBytes)}`
      environment.logger.info({ ...fields, ...result }, `the store of ${chain} was compacted ${sizes}`)
    } catch (error) {
      const reason = asError(error).message
      if (order === null) this.#policyOf(file).onFailed(environment.clock.nowMs())
      setReport({ state: 'failed', reason })
      environment.logger.warn(fields, `the store of ${chain} was not compacted: ${reason}`)
    }
  }

  /** @throws if the compaction must not go on. */
  #checkMayContinue(session: Session, { order }: Task, file: CompactableFile, copiedBytes: number): void {
    const { environment, storageError } = this.#server
    const { state } = session.client
    if (storageError !== null) throw storageError
    // The lock has ended with the session, so another member may have begun.
    if (this.#session !== session || state === 'expired' || state === 'closed')
      throw new Error('the session with the coordinators has ended')
    if (order !== null && ![...session.orders.values()].includes(order)) throw new Error('it was cancelled')
    if (order === null && environment.savedState?.options?.autoCompact === false)
      throw new Error('auto-compact was turned off')
    const disk = environment.disk?.()
    if (disk !== undefined) checkDiskRoomForCompaction(disk, { usedBytes: file.size.usedBytes, copiedBytes })
  }

  /** Writes each changed report to the znode of its order. */
  async #publish({ client, orders }: Session): Promise<void> {
    for (const [name, order] of orders) {
      const json = JSON.stringify(order.report)
      if (json === order.publishedJson) continue
      await client.setData(`${CLUSTER_ZNODE_PATHS.compactionOrders}/${name}`, json)
      order.publishedJson = json
    }
  }
}
