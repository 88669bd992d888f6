import type { ProgramRunner } from '../../chain/programs/programs.ts'
import type { ServerRegistration } from '../../protocol/cluster.ts'
import type { DataServer } from '../../server/data-server.ts'

/**
 * Further parts of one incarnation of a simulated data server: the Redis listener and its scripts. They are
 * plugged in from outside, so that the teaching page does not contain them.
 */
export interface ServerExtension {
  readonly programRunner: ProgramRunner
  readonly registration: Pick<ServerRegistration, 'redisPort' | 'redisReplicaPort'>
  /** The clock by which the server measures the work of its clients. */
  readonly stopwatchMs: () => number
  /** Whether this native client is a process of the cluster, as a proxy is. */
  isMember(client: string): boolean
  open(server: DataServer): void
}
