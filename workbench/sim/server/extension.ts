import type { ProgramRunner } from '../../../chain/extensions/programs/programs.ts'
import type { ServerRegistration } from '../../../protocol/cluster.ts'
import type { DataServer } from '../../../server/data/data-server.ts'

/**
 * An extension of one incarnation of a simulated data server: the Redis listener and its scripts. It is
 * plugged in from outside, so that the teaching page need not bundle it.
 */
export interface SimServerExtension {
  readonly programRunner: ProgramRunner
  readonly registration: Pick<ServerRegistration, 'redisPort' | 'redisReplicaPort' | 'isRedisProxy'>
  /** The clock with which the server measures how long its clients' requests take. */
  readonly stopwatchMs: () => number
  /** Whether this client is itself a process of the cluster, such as a Redis proxy that forwards requests. */
  isMember(client: string): boolean
  open(server: DataServer): void
}
