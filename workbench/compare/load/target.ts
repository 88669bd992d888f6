/**
 * The interface between the load generator and a store under test. Catenary and the third-party stores all
 * offer the same two calls, `submit` and `close`.
 */

import type { ConnectOptions } from '../../../client/connect.ts'
import type { ReadPolicy } from '../../../client/core/read-policy.ts'
import type { TlsOptions } from '../../../transport/tls-options.ts'

/** Keys have one byte per character. The keys of all workloads are ASCII. */
export type LoadOperation =
  | { readonly type: 'read'; readonly key: string }
  /** Overwrites an existing value. */
  | { readonly type: 'update'; readonly key: string; readonly value: Uint8Array }
  | { readonly type: 'insert'; readonly key: string; readonly value: Uint8Array }
  | { readonly type: 'scan'; readonly key: string; readonly limit: number }
  | { readonly type: 'read-modify-write'; readonly key: string; readonly value: Uint8Array }

export type LoadOperationType = LoadOperation['type']
/** The operations that a store must support. A read-modify-write is sent as a read and then an update. */
export type SingleRequestLoadOperation = Exclude<LoadOperation, { type: 'read-modify-write' }>

/** Called with the error message, or with null on success. */
export type LoadOperationCallback = (error: string | null) => void

export interface LoadTarget {
  /**
   * Starts an operation. The operations of one event-loop iteration are sent together at its end, in as few
   * socket writes as the protocol allows. `done` is called exactly once, and never synchronously.
   */
  submit(operation: SingleRequestLoadOperation, done: LoadOperationCallback): void
  /** Stores many records far faster than `submit` would. Absent if the store has no way to do that. */
  readonly putMany?: (rows: Iterable<readonly [string, Uint8Array]>) => Promise<unknown>
  close(): Promise<void>
}

/** The options of the client's `connect`, without functions, so that they can be sent to another process. */
export type SerializableConnectOptions = Omit<ConnectOptions, 'tls'> & { readonly tls?: TlsOptions }

/** How to reach a store. This is plain data, because it is sent to the load generator's process. */
export type LoadTargetSpec =
  /** A Catenary cluster, reached over its own protocol. */
  | {
      readonly kind: 'catenary'
      readonly connect: SerializableConnectOptions
      /** Chooses the replica for each read, and also for each write if the protocol has no leader. */
      readonly reads: ReadPolicy
      readonly consistency: 'strong' | 'eventual'
      /** The text with which every key begins. Default: none. */
      readonly prefix?: string
      /** Whether the records are loaded with transactions, which not every protocol has. Default: false. */
      readonly loadsInBatches?: boolean
      /** The path prefix of this client's sockets at the relay. Default: the client dials directly. */
      readonly via?: string
    }
  /** One client that has several connections to the store, and uses them in turn. */
  | { readonly kind: 'clients'; readonly clients: readonly LoadTargetSpec[] }
  | ThirdPartyLoadTargetSpec

/** A third-party store. */
export type ThirdPartyLoadTargetSpec =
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
   * A Redis server. `replicas` lists further servers that take reads, as in a Redis Cluster. `wait` is the
   * number of replicas that must have synced each write (the WAITAOF command), or 0.
   */
  | {
      readonly kind: 'redis'
      readonly endpoint: string
      readonly replicas?: readonly string[]
      readonly wait: number
      /** The file with the CA of the servers' certificates. Default: the client uses no TLS. */
      readonly caFile?: string
      /** The path prefix of this client's sockets at the relay. Default: the client dials directly. */
      readonly via?: string
    }
