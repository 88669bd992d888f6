import { randomUUID } from 'node:crypto'
import { toHistoryId } from '../../protocol/history.ts'
import type { Logger } from '../../runtime/logger.ts'
import {
  type CoordinatorSecurityOptions,
  type CoordinatorSource,
  nodeControlPlaneEnvironment,
} from '../../runtime/node-control-environment.ts'
import { type Manager, ManagerLoop, type ManagerOptions } from './manager-loop.ts'

/**
 * Starts a manager. Several may run: one leads, and the others wait. While the coordinators are down, a
 * manager waits for them.
 *
 * @example
 * const manager = startManager({ coordinator: '127.0.0.1:2181', name: 'coordinator-1', options, logger })
 * await manager.stop()
 */
export function startManager({
  logger,
  access = {},
  source,
  ...options
}: ManagerOptions & {
  readonly logger: Logger
  /** The credentials, ACL and TLS settings for the session with the coordinators. Default: none. */
  readonly access?: CoordinatorSecurityOptions
  /** Supplies the current addresses of the coordinators, in place of the fixed ones in `coordinator`. */
  readonly source?: CoordinatorSource
}): Manager {
  const environment = nodeControlPlaneEnvironment(logger, access, source)
  return new ManagerLoop(options, {
    ...environment,
    newClusterId: randomUUID,
    newHistoryId: () => toHistoryId({ wallMs: Date.now(), fraction: Math.random() }),
    wallMs: Date.now,
    treeAcl: access.acl ?? null,
  })
}
