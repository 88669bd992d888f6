import type { Credentials } from '../../transport/node-scram.ts'
import type { ClosedReasons } from './closed-reasons.ts'
import type { ListenerName } from './visit-maker.ts'

/** A client has caused something that no client may cause. */
export class FuzzError extends Error {}

/** The target of an attack: a cluster of real servers, in this process or in others. */
export interface Target {
  readonly cluster: string
  readonly servers: readonly string[]
  readonly coordinator: string
  /** Credentials of the members and the witness; null: none are needed. */
  readonly credentials: Credentials | null
  /** The port of a server, or one of the coordinator's. */
  port(listener: ListenerName, server: string): number
  /** Addresses for clients. */
  readonly addresses: readonly string[]
  readonly reasons: ClosedReasons
  /** True: each connection that had to be closed at the native or the peer port has a line in a log. */
  readonly saysAll: boolean
  /** Reads new lines of logs. @throws {FuzzError} a server has ended or found a bug. */
  look(): void
  /**
   * Memory that each process holds for itself, in bytes, without mapped files and memory that it has given
   * back.
   */
  memory(): Readonly<Record<string, number>>
  /** Number of connections, requests, sessions and watches of clients that the servers hold. */
  held(): Promise<Readonly<Record<string, number>>>
  close(): Promise<void>
}

/** What a coordinator holds of its clients. */
export const heldBy = (status: object): Record<string, number> => {
  const { sessions, connections, watches, ephemerals, outstanding } = status as Record<string, number>
  return { sessions, connections, watches, ephemerals, outstanding } as Record<string, number>
}
