import type { PasswordCredentials } from '../../transport/node-scram.ts'
import type { ClosedReasons } from './closed-reasons.ts'
import type { ListenerName } from './visit-maker.ts'

/** A fuzzing failure: a client's input has harmed a server, or got a wrong reaction. */
export class FuzzError extends Error {}

/** The target of an attack: a cluster of real servers, in this process or in others. */
export interface Target {
  readonly cluster: string
  readonly servers: readonly string[]
  readonly coordinator: string
  /** Credentials of the members and of the well-behaved client, or null if none are needed. */
  readonly credentials: PasswordCredentials | null
  /** Returns the port of a listener, on the given server or on the coordinator. */
  port(listener: ListenerName, server: string): number
  /** Addresses for clients. */
  readonly addresses: readonly string[]
  readonly reasons: ClosedReasons
  /** Whether the servers log every connection that they close at the native or the peer port. */
  readonly saysAll: boolean
  /** Reads new log lines. @throws {FuzzError} if a server has exited or reported a bug. */
  checkLogs(): void
  /** Private memory of each process in bytes, without mapped files and memory that it has released. */
  memory(): Readonly<Record<string, number>>
  /** Number of connections, requests, sessions and watches of clients that the servers hold. */
  held(): Promise<Readonly<Record<string, number>>>
  close(): Promise<void>
}

/** Counts the resources that a coordinator holds for its clients. */
export const heldBy = (status: object): Record<string, number> => {
  const { sessions, connections, watches, ephemerals, outstanding } = status as Record<string, number>
  return { sessions, connections, watches, ephemerals, outstanding } as Record<string, number>
}
