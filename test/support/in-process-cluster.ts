/** Runs a coordinator and a data server in the test's process, for tests of their listeners. */

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Logger } from 'pino'
import { startCoordinatorProcess } from '../../coordinator/process/coordinator-process.ts'
import { freePorts } from '../../launcher/free-ports.ts'
import type { ClusterSecret } from '../../runtime/security/secret.ts'
import type { TlsFiles } from '../../runtime/security/tls.ts'
import { startServerProcess } from '../../server/process/server-process.ts'
import { LONG_SESSION_MS } from './cluster.ts'
import { protocolOf } from './protocols.ts'

export const HOST = '127.0.0.1'

export interface InProcessCluster {
  /**
   * `native`, `http` and `redis` are the data server's ports. `client`, `peer` and `admin` (http) are the
   * coordinator's.
   */
  readonly ports: Readonly<Record<'client' | 'peer' | 'admin' | 'native' | 'http' | 'redis', number>>
  stop(): Promise<void>
}

/** @param options.directory - an existing directory without data of an earlier cluster. */
export async function startInProcessCluster(options: {
  readonly directory: string
  readonly secret: ClusterSecret | null
  readonly tls: TlsFiles
  readonly logger: Logger
}): Promise<InProcessCluster> {
  const { directory, ...security } = options
  const [client = 0, peer = 0, admin = 0, native = 0, http = 0, redis = 0] = await freePorts(6, HOST)
  for (const name of ['coordinator-1', 'n1']) mkdirSync(join(directory, name))
  const shared = { ...security, clusterName: 'test', transport: 'tcp' }
  const coordinator = await startCoordinatorProcess({
    ...shared,
    id: 'coordinator-1',
    members: [{ id: 'coordinator-1', host: HOST, peerPort: peer, clientPort: client }],
    dataPath: join(directory, 'coordinator-1'),
    httpHost: HOST,
    httpPort: admin,
    manager: {
      chainCount: 1,
      replicationFactor: 1,
      replication: 'craq',
      durability: 'memory',
      sessionTimeoutMs: LONG_SESSION_MS,
      silenceMs: LONG_SESSION_MS,
    },
  })
  const server = await startServerProcess({
    ...shared,
    id: 'n1',
    dataPath: join(directory, 'n1'),
    host: HOST,
    port: native,
    httpPort: http,
    redisPort: redis,
    redisReplicaPort: 0,
    redisProxy: true,
    zone: '',
    sessionTimeoutMs: LONG_SESSION_MS,
    protocolNamed: protocolOf,
    coordinators: [`${HOST}:${client}`],
  })
  return {
    ports: { client, peer, admin, native, http, redis },
    stop: async () => {
      await server.stop()
      await coordinator.stop()
    },
  }
}
