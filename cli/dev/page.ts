/** The live page of `catenary dev`. It is a separate entry of the bundle, loaded at the first visit. */

import { connect } from '../../client/connect.ts'
import { formatAddress } from '../../protocol/address.ts'
import { clusterMemberCredentials } from '../../runtime/security/link-authentication.ts'
import type { DevStore } from '../../server/node/local/dev-store.ts'
import { buildClusterMemberAuthHeader } from '../../transport/basic-authorization.ts'
import { type RunningLabServer, startLabServer } from '../../workbench/console/lab-server.ts'
import { createLiveReports } from '../commands/lab/live-reports.ts'
import { resolveClusterTarget } from '../connection/target.ts'
import { readSecretOption } from '../options/secret-option.ts'

/**
 * Serves the page on a free port. If the store needs a login, the returned URL holds a random token, and only
 * a visitor who has that token sees the keys.
 */
export function serveDevWebPage(
  { host, ports, httpPorts }: DevStore,
  secretFile: string | undefined,
): Promise<RunningLabServer> {
  const namesByAddress = new Map([...httpPorts].map(([name, port]) => [formatAddress({ host, port }), name]))
  const url = `catenary://${formatAddress({ host, port: ports.native })}`
  const args = { url, timeout: '3s', 'secret-file': secretFile }
  const secret = readSecretOption(args)
  const login = secret === null ? {} : clusterMemberCredentials(secret)
  return startLabServer({
    port: 0,
    watch: {
      addresses: [...namesByAddress.keys()],
      names: namesByAddress,
      authorization: secret && buildClusterMemberAuthHeader(secret),
    },
    keys: { connect: () => connect(url, login), areOpen: secret === null },
    ...createLiveReports(() => resolveClusterTarget(args)),
  })
}
