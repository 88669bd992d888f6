import { OPERATOR_ANNOUNCEMENT } from '../../protocol/access.ts'
import { printToStderr } from '../output/print.ts'
import {
  chooseCoordinatorLoginAndAcl,
  hasClusterLogin,
  withCoordinatorSession,
} from './connect-coordinators.ts'
import { discoverCluster } from './discover-cluster.ts'
import type { ClusterTargetArguments } from './options.ts'
import { resolveClusterTarget } from './target.ts'

/**
 * Asks a coordinator to write an audit line for an operator's action, which may change no znode. If no
 * coordinator answers, the action continues without the line, because operators need it in an outage, too.
 */
export async function announceAction(args: ClusterTargetArguments, action: string): Promise<void> {
  // If the cluster cannot be found, the command itself reports that.
  const target = await discoverCluster(resolveClusterTarget(args)).catch(() => null)
  if (target === null || !hasClusterLogin(chooseCoordinatorLoginAndAcl(target))) return
  // The action travels as the text of a login, which our coordinators log and Apache ZooKeeper ignores.
  const { scheme, auth } = OPERATOR_ANNOUNCEMENT
  await withCoordinatorSession(target, {}, (client) => client.addAuth(scheme, auth + action)).catch(
    (error: Error) => printToStderr(`warning: this action has no audit line: ${error.message}`),
  )
}
