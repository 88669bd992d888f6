/** A store under load, as the load generator drives it: the same two calls for Catenary and its peers. */

import type { ReadPolicy } from '../../client/core/events.ts'

/** Keys have one byte per character. */
export type Operation =
  | { readonly type: 'read'; readonly key: string }
  /** Overwrites a value that is there. */
  | { readonly type: 'update'; readonly key: string; readonly value: Uint8Array }
  | { readonly type: 'insert'; readonly key: string; readonly value: Uint8Array }
  | { readonly type: 'scan'; readonly key: string; readonly limit: number }
  | { readonly type: 'read-modify-write'; readonly key: string; readonly value: Uint8Array }

export type OperationType = Operation['type']
/** The operations that a store has to know: a read-modify-write is a read, and then an update. */
export type WireOperation = Exclude<Operation, { type: 'read-modify-write' }>

/** Called with what went wrong, or null. */
export type Done = (error: string | null) => void

export interface Target {
  /**
   * Begins an operation. Those of one iteration leave together when it ends, in as few pieces as the protocol
   * allows. `done` is called exactly once, and never from inside of this call.
   */
  submit(operation: WireOperation, done: Done): void
  close(): Promise<void>
}

/** How to reach a store: data, since the load generator is a process of its own. */
export type TargetSpec =
  /**
   * A Catenary cluster, over the native protocol. `servers`, `transport` and `reads` are those of `connect`.
   */
  | {
      readonly kind: 'catenary'
      readonly servers: readonly string[]
      readonly transport: string
      readonly reads: ReadPolicy
      readonly consistency: 'strong' | 'eventual'
      readonly zone?: string
    }
  /** Several clients with equal shares of the outstanding operations. None of them waits for another. */
  | { readonly kind: 'clients'; readonly clients: readonly TargetSpec[] }
  | PeerSpec

/** A store of another project. */
export type PeerSpec =
  | {
      readonly kind: 'etcd'
      readonly endpoints: readonly string[]
      readonly reads: 'linearizable' | 'serializable'
    }
  | {
      readonly kind: 'zookeeper'
      readonly endpoints: readonly string[]
      readonly reads: 'stale' | 'sync'
    }
  | { readonly kind: 'jetstream'; readonly endpoints: readonly string[]; readonly bucket: string }
  /**
   * `replicas`: read there, too, as clients of a Redis Cluster may. `wait`: replicas that each write is
   * confirmed by (WAIT), 0 for none.
   */
  | {
      readonly kind: 'redis'
      readonly endpoint: string
      readonly replicas?: readonly string[]
      readonly wait: number
    }
