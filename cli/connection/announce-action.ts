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
 * Has a coordinator write an audit line for an operator's action that need not change a znode. The action
 * goes on without the line if no coordinator answers, because it may be needed in just that case.
 */
export async function announceAction(args: ClusterTargetArguments, action: string): Promise<void> {
  // If the cluster cannot be found, the command itself reports that.
  const target = await discoverCluster(resolveClusterTarget(args)).catch(() => null)
  if (target === null || !hasClusterLogin(chooseCoordinatorLoginAndAcl(target))) return
  const { scheme, auth } = OPERATOR_ANNOUNCEMENT
  await withCoordinatorSession(target, {}, (client) => client.addAuth(scheme, auth + action)).catch(
    (error: Error) => printToStderr(`warning: this action has no audit line: ${error.message}`),
  )
}
