/** Connects the load generator to a third-party store, and chooses the connection for each operation. */
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { unreachable } from '../../../../protocol/invariants.ts'
import { decodeUserText } from '../../../../protocol/user-text.ts'
import type { LoadOperationCallback, LoadTarget, ThirdPartyLoadTargetSpec } from '../target.ts'
import { type DriverConnection, type StoreProtocolDriver, ThirdPartyStoreConnection } from './connection.ts'
import { EtcdDriver } from './etcd-driver.ts'
import { JetStreamDriver } from './jetstream-driver.ts'
import { RedisDriver } from './redis-driver.ts'
import { ZooKeeperDriver } from './zookeeper-driver.ts'

/**
 * An operation that cannot be sent fails after this delay. If it failed immediately, the load generator would
 * run in a busy loop, because it sends a new operation whenever one ends.
 */
const REFUSAL_DELAY_MS = 10
/** How often `openThirdPartyLoadTarget` checks whether all connections are ready. */
const READY_POLL_MS = 5
/** Number of connections for writes with Redis's WAITAOF, which blocks its connection. */
const WAITAOF_WRITER_COUNT = 64
/** Tells a Redis driver that writes wait for no replica, so it sends no WAITAOF. */
const NO_REPLICAS = 0

/** Returns the connection for the next operation, or undefined if none is available. */
type ConnectionChooser = () => ThirdPartyStoreConnection | undefined

interface Connections {
  readonly all: readonly ThirdPartyStoreConnection[]
  readonly chooseReader: ConnectionChooser
  readonly chooseWriter: ConnectionChooser
}

/**
 * Opens all connections to a store, and waits until they are ready.
 *
 * @param options.retries - whether the caller tries again after an error. The timeouts are then shorter.
 * @throws if a connection fails before all are ready. All connections are then closed.
 */
export async function openThirdPartyLoadTarget(
  spec: ThirdPartyLoadTargetSpec,
  options: { readonly retries: boolean },
): Promise<LoadTarget> {
  const { via, caFile } = spec.kind === 'redis' ? spec : {}
  const ca = caFile === undefined ? undefined : decodeUserText(readFileSync(caFile))
  const { all, chooseReader, chooseWriter } = openConnections(
    spec,
    (endpoint, createDriver) =>
      new ThirdPartyStoreConnection(endpoint, { ...options, via, ca }, createDriver),
  )
  const close = async () => {
    for (const connection of all) connection.close()
  }
  while (!all.every(({ isReady }) => isReady)) {
    const failed = all.find(({ lastError }) => lastError !== null)
    if (failed !== undefined) {
      await close()
      throw new Error(`${failed.endpoint} cannot be reached: ${failed.lastError}`)
    }
    await sleep(READY_POLL_MS)
  }
  return {
    submit(operation, done) {
      if (operation.type === 'scan' && spec.kind !== 'etcd')
        return refuse(done, `scan: ${spec.kind} has no range reads`)
      const isWrite = 'value' in operation
      const connection = isWrite ? chooseWriter() : chooseReader()
      if (connection !== undefined) return connection.submit(operation, done)
      const reasons = all.map(({ endpoint, lastError }) => `${endpoint}: ${lastError}`)
      refuse(done, `no server is connected (${reasons.join('; ')})`)
    },
    close,
  }
}

const refuse = (done: LoadOperationCallback, error: string) => void setTimeout(done, REFUSAL_DELAY_MS, error)

function openConnections(
  spec: ThirdPartyLoadTargetSpec,
  dial: (
    endpoint: string,
    createDriver: (connection: DriverConnection) => StoreProtocolDriver,
  ) => ThirdPartyStoreConnection,
): Connections {
  switch (spec.kind) {
    // Open one connection to each etcd server. etcd's own benchmark spreads its clients in the same way.
    case 'etcd': {
      const serializable = spec.reads === 'serializable'
      const all = spec.endpoints.map((authority) =>
        dial(authority, (connection) => new EtcdDriver(connection, { authority, serializable })),
      )
      return { all, chooseReader: roundRobin(all), chooseWriter: roundRobin(all) }
    }
    case 'jetstream': {
      const { bucket } = spec
      const all = spec.endpoints.map((endpoint) => {
        // The NATS subject at which this connection gets its replies. No other connection may use it.
        const inbox = `_B.${randomBytes(6).toString('hex')}`
        return dial(endpoint, (connection) => new JetStreamDriver(connection, { bucket, inbox }))
      })
      return { all, chooseReader: roundRobin(all), chooseWriter: roundRobin(all) }
    }
    // ZooKeeper answers the requests of a session in order, so a read would wait for the commit of earlier
    // writes in its session. Real applications have many sessions, so reads get their own sessions here.
    case 'zookeeper': {
      const createDriver = (connection: DriverConnection) =>
        new ZooKeeperDriver(connection, spec.reads === 'sync')
      const readers = spec.endpoints.map((endpoint) => dial(endpoint, createDriver))
      const writers = spec.endpoints.map((endpoint) => dial(endpoint, createDriver))
      const all = [...readers, ...writers]
      return { all, chooseReader: roundRobin(readers), chooseWriter: roundRobin(writers) }
    }
    // Without WAITAOF, all writes are pipelined on one connection. WAITAOF blocks its connection until the
    // replicas have synced, so with it the writes of each event-loop iteration go to an idle connection.
    case 'redis': {
      const { endpoint, replicas = [], wait } = spec
      const master = dial(endpoint, (connection) => new RedisDriver(connection, NO_REPLICAS))
      const replicaConnections = replicas.map((replica) =>
        dial(replica, (connection) => new RedisDriver(connection, NO_REPLICAS, 'READONLY')),
      )
      const readers = [master, ...replicaConnections]
      if (wait === NO_REPLICAS)
        return { all: readers, chooseReader: roundRobin(readers), chooseWriter: roundRobin([master]) }
      const createDriver = (connection: DriverConnection) => new RedisDriver(connection, wait)
      const writers = Array.from({ length: WAITAOF_WRITER_COUNT }, () => dial(endpoint, createDriver))
      const chooseWriter = currentOrIdle(writers)
      return { all: [...readers, ...writers], chooseReader: roundRobin(readers), chooseWriter }
    }
    default:
      return unreachable(spec)
  }
}

/**
 * Chooses the same connection for all operations of an event-loop iteration. The next iteration gets an idle
 * connection. If all are busy, it chooses round-robin.
 */
function currentOrIdle(connections: readonly ThirdPartyStoreConnection[]): ConnectionChooser {
  const next = roundRobin(connections)
  let current: ThirdPartyStoreConnection | undefined
  return () => {
    if (current?.isReady && current.hasUnsentBytes) return current
    current = connections.find(({ isReady, pendingCount }) => isReady && pendingCount === 0) ?? next()
    return current
  }
}

/** Chooses round-robin among the connections that are ready. */
function roundRobin(connections: readonly ThirdPartyStoreConnection[]): ConnectionChooser {
  let next = 0
  return () => {
    for (let tried = 0; tried < connections.length; tried++) {
      const connection = connections[next]
      next = (next + 1) % connections.length
      if (connection?.isReady) return connection
    }
    return undefined
  }
}
