/**
 * The store through the core of its own client, so that what is measured is what applications get: the same
 * routes, sessions, retries and batches. Only the promise that a client makes for each operation is left out.
 */
import { startEngine } from '../../client/connect.ts'
import type { Destination } from '../../client/core/events.ts'
import type { Waiter } from '../../client/engine.ts'
import type { ReadCommand } from '../../protocol/commands.ts'
import { asKey, asMillis, type Key } from '../../protocol/ids.ts'
import { slotOf } from '../../protocol/slots.ts'
import type { Done, Target, TargetSpec } from './target.ts'

/** An operation that took so long has failed. Applications get the same by default. */
const TIMEOUT_MS = 10_000
const NEVER = { type: 'set', atWallMs: asMillis(0) } as const

/** @throws where no server of the cluster tells of its chains. */
export async function openCatenary(spec: TargetSpec & { kind: 'catenary' }): Promise<Target> {
  const { servers, transport, reads: policy, zone } = spec
  const consistency = { type: spec.consistency }
  const engine = await startEngine({
    servers,
    transport,
    ...(zone && { zone }),
    connectTimeoutMs: TIMEOUT_MS,
  })
  const read = (destination: Destination, command: ReadCommand, done: Done) => {
    const how = { id: engine.newId(), timeoutMs: TIMEOUT_MS, bytes: 0, consistency, policy }
    engine.submit({ type: 'read', destination, command, ...how }, waiterOf(done))
  }
  return {
    submit(operation, done) {
      const key = asKey(operation.key)
      const destination = { type: 'slot', slot: slotOf(key) } as const
      if (operation.type === 'read') return read(destination, { type: 'get', keys: [key] }, done)
      if (operation.type === 'scan') {
        // Slots scatter the keys over all chains: the first `limit` of them all are among the first `limit`
        // of each.
        const { limit } = operation
        const command = { type: 'scan', prefix: asKey(''), after: keyBefore(key), limit } as const
        const gather = onceAll(engine.chains.length, done)
        for (const chain of engine.chains) read({ type: 'chain', chain }, command, gather)
        return
      }
      const { value } = operation
      const command = { type: 'put', key, value, expiry: NEVER, condition: null } as const
      const how = { id: engine.newId(), timeoutMs: TIMEOUT_MS, bytes: key.length + value.length }
      engine.submit({ type: 'write', destination, command, ...how }, waiterOf(done))
    },
    close: () => engine.close(),
  }
}

/** Calls `done` with the first error, after so many calls. */
function onceAll(calls: number, done: Done): Done {
  let left = calls
  let first: string | null = null
  return (error) => {
    first ??= error
    if (--left === 0) done(first)
  }
}

/** A client that is full refuses at once, and `done` must not be called from inside of `submit`. */
const waiterOf = (done: Done): Waiter => ({
  done: () => done(null),
  failed: ({ message }) => queueMicrotask(() => done(message)),
})

/**
 * A key that is less than this one, and greater than all keys of letters and digits before it: a scan begins
 * behind a key, and those of YCSB begin at one.
 */
function keyBefore(key: Key): Key {
  const last = key.length - 1
  return asKey(`${key.slice(0, last)}${String.fromCharCode(Math.max(0, key.charCodeAt(last) - 1))}\xff`)
}
