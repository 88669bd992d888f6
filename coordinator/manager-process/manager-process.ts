/** A manager in a process of its own, and its http listener. */

import type { Logger } from 'pino'
import type { Address } from '../../protocol/transport.ts'
import { openHttpListener } from '../../runtime/http/listener.ts'
import { nodeControlPlaneEnvironment, ownClusterSource } from '../../runtime/node-control-environment.ts'
import { createAccessControl, openUserWatchSession } from '../../runtime/security/access-control.ts'
import type { ClusterSecret } from '../../runtime/security/secret.ts'
import { openProcessTls, type TlsFilePaths } from '../../runtime/security/tls.ts'
import type { Manager, ManagerOptions } from './manager-loop.ts'
import { createManagerMetricsPage } from './metrics.ts'
import { startManager } from './start-manager.ts'
import { whyManagerNotReady } from './status.ts'

/** Starts a manager and its http listener. Throws if the http port is in use. */
export async function startManagerProcess(
  options: ManagerOptions & {
    readonly logger: Logger
    readonly http: Address
    /** The secret of the cluster. Default: null, no secret. */
    readonly secret?: ClusterSecret | null
    /**
     * The cluster's previous secret, during a change of the secret. It gives access to the znodes until this
     * process's manager has changed their ACLs to the new secret. Default: null.
     */
    readonly formerSecret?: ClusterSecret | null
    /** TLS files for the http listener. Default: null, no encryption. */
    readonly tls?: TlsFilePaths | null
  },
): Promise<{ stop(): Promise<void> }> {
  const {
    http: httpAddress,
    secret = null,
    formerSecret = null,
    tls: tlsFiles = null,
    ...managerOptions
  } = options
  const tls = await openProcessTls(tlsFiles, { secret, host: httpAddress.host, logger: options.logger })
  const accessControl = createAccessControl({ secret, former: formerSecret, tls, logger: options.logger })
  const access = { ...accessControl.tree, ...(tls && { tls: tls.dial }) }
  const addresses = [options.coordinator].flat()
  const source = ownClusterSource(addresses, () => manager.clusterId, options.logger)
  const manager: Manager = startManager({ ...managerOptions, access, source })
  const environment = nodeControlPlaneEnvironment(options.logger, access, source)
  const userWatchSession = openUserWatchSession(accessControl, addresses, environment)

  const stop = async () => {
    await manager.stop()
    await userWatchSession?.close()
    tls?.close()
  }
  const status = () => manager.status()

  try {
    const http = await openHttpListener({
      ...httpAddress,
      logins: accessControl.logins,
      certificates: accessControl.certificates,
      tls,
      status,
      unhealthy: () => null, // always healthy: a bug would end the process
      unready: () => whyManagerNotReady(status()),
      metrics: createManagerMetricsPage(() => ({ status: { manager: status() } })),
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
