import type { ProgramRunner } from '../../../chain/extensions/programs/programs.ts'
import type { ServerRegistration } from '../../../protocol/cluster.ts'
import type { DataServer } from '../../../server/data/data-server.ts'

/**
 * An extension of one incarnation of a simulated data server: the Redis listener and its scripts. It is
 * plugged in from outside, so that the teaching page need not bundle it.
 */
export interface SimServerExtension {
  readonly programRunner: ProgramRunner
  /** The fields that the extension adds to the server's registration at the coordinators. */
  readonly registration: Pick<ServerRegistration, 'redisPort' | 'redisReplicaPort' | 'isRedisProxy'>
  /** The clock with which the server measures how long its clients' requests take. */
  readonly stopwatchMs: () => number
  /** Whether this client is itself a process of the cluster, such as a Redis proxy that forwards requests. */
  isClusterProcess(client: string): boolean
  /** Starts the extension, once the server has recovered its data. */
  open(server: DataServer): void
}
