/**
 * Drives Catenary through the core of its own client, so that we measure what applications get: the same
 * routing, sessions, retries and batches. Only the promise that the client creates for each operation is left
 * out.
 */
import { startEngine } from '../../client/connect.ts'
import type { Destination } from '../../client/core/events.ts'
import type { Waiter } from '../../client/engine.ts'
import type { ReadCommand } from '../../protocol/commands.ts'
import { asKey, asMillis, type Key } from '../../protocol/ids.ts'
import { slotOf } from '../../protocol/slots.ts'
import { transportVia } from '../links/transport-via.ts'
import type { Done, Target, TargetSpec } from './target.ts'

/** An operation fails after this time. It equals the default timeout of the client that applications use. */
const TIMEOUT_MS = 10_000
/** An open loop has a window for its reads, and another for its writes. */
const LIMITS = { outstandingMax: 20_000 }
const NEVER = { type: 'set', atWallMs: asMillis(0) } as const

/** @throws if no server of the cluster returns the map of its chains. */
export async function openCatenary(spec: TargetSpec & { kind: 'catenary' }): Promise<Target> {
  const { reads: policy, prefix = '', via } = spec
  const consistency = { type: spec.consistency }
  const options = { connectTimeoutMs: TIMEOUT_MS, limits: LIMITS, ...spec.connect }
  const engine = await startEngine(options, via === undefined ? undefined : transportVia(via))
  const read = (destination: Destination, command: ReadCommand, done: Done) => {
    const how = { id: engine.newId(), timeoutMs: TIMEOUT_MS, bytes: 0, consistency, policy }
    engine.submit({ type: 'read', destination, command, ...how }, waiterOf(done))
  }
  return {
    submit(operation, done) {
      const key = asKey(prefix + operation.key)
      const destination = { type: 'slot', slot: slotOf(key) } as const
      if (operation.type === 'read') return read(destination, { type: 'get', keys: [key] }, done)
      if (operation.type === 'scan') {
        // Keys are spread over all chains by their hash. Any one chain may hold all of the first `limit`
        // keys, so ask each chain for `limit` keys.
        const { limit } = operation
        const command = { type: 'scan', prefix: asKey(prefix), after: keyBefore(key), limit } as const
        const gather = onceAll(engine.chains.length, done)
        for (const chain of engine.chains) read({ type: 'chain', chain }, command, gather)
        return
      }
      const { value } = operation
      const command = { type: 'put', key, value, expiry: NEVER, condition: null } as const
      const how = { id: engine.newId(), timeoutMs: TIMEOUT_MS, bytes: key.length + value.length, policy }
      engine.submit({ type: 'write', destination, command, ...how }, waiterOf(done))
    },
    close: () => engine.close(),
  }
}

/**
 * Returns a callback for several parallel requests. After `calls` calls, it calls `done` with the first
 * error, if there was one.
 */
function onceAll(calls: number, done: Done): Done {
  let left = calls
  let first: string | null = null
  return (error) => {
    first ??= error
    if (--left === 0) done(first)
  }
}

/**
 * An overloaded client rejects an operation synchronously, but `done` must not be called from inside
 * `submit`.
 */
const waiterOf = (done: Done): Waiter => ({
  done: () => done(null),
  failed: ({ message }) => queueMicrotask(() => done(message)),
})

/**
 * Returns a key that sorts just before `key`, with no alphanumeric key between the two. It is needed because
 * a YCSB scan includes its start key, but a Catenary scan begins after its start key.
 */
function keyBefore(key: Key): Key {
  const last = key.length - 1
  return asKey(`${key.slice(0, last)}${String.fromCharCode(Math.max(0, key.charCodeAt(last) - 1))}\xff`)
}
