/** A manager in a process of its own, and its http listener. */

import type { Logger } from 'pino'
import type { Address } from '../../protocol/transport.ts'
import { openHttpListener } from '../../runtime/http/listener.ts'
import { nodeControlPorts } from '../../runtime/node-control-ports.ts'
import { followUsers, guardOf } from '../../runtime/security/guard.ts'
import type { ClusterSecret } from '../../runtime/security/secret.ts'
import { NodeTls, type TlsFiles } from '../../runtime/security/tls.ts'
import type { ManagerOptions } from './manager-loop.ts'
import { startManager } from './start-manager.ts'
import { unreadyReason } from './status.ts'

/** @throws where the http port is taken. */
export async function startManagerProcess(
  options: ManagerOptions & {
    readonly logger: Logger
    readonly http: Address
    /** The secret of the cluster; null: it has none. Default: null. */
    readonly secret?: ClusterSecret | null
    /**
     * The secret before this one. The tree is closed by it until this process's manager has given the tree to
     * the new one. Default: null.
     */
    readonly formerSecret?: ClusterSecret | null
    /** Null: the http listener is unencrypted. Default: null. */
    readonly tls?: TlsFiles | null
  },
): Promise<{ stop(): Promise<void> }> {
  const { http: listen, secret = null, formerSecret = null, tls: files = null, ...managerOptions } = options
  const tls = NodeTls.of(files, options.logger)
  const guard = guardOf({ secret, former: formerSecret, tls, logger: options.logger })
  const access = { ...guard.tree, ...(tls && { tls: tls.dial }) }
  const manager = startManager({ ...managerOptions, access })
  const ports = nodeControlPorts(options.logger, access)
  const session = followUsers(guard, [options.coordinator].flat(), ports)
  const stop = async () => {
    await manager.stop()
    await session?.close()
    tls?.close()
  }
  const status = () => manager.status()
  try {
    const http = await openHttpListener({
      ...listen,
      logins: guard.logins,
      certificates: guard.certificates,
      tls,
      status,
      unhealthy: () => null, // a bug ends the process
      unready: () => unreadyReason(status()),
      metrics: async () => {
        const { managerMetrics } = await import('./metrics.ts')
        return managerMetrics(() => ({ status: { manager: status() } }))
      },
    })
    options.logger.info({ name: options.name, http: http.port }, 'manager is up')
    return {
      stop: async () => {
        await stop()
        await http.close()
      },
    }
  } catch (error) {
    await stop()
    throw error
  }
}
