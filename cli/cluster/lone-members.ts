/** Tells operators about chains that take no writes because only one member serves them. */
import { awaitsSecondMember, type LoneMember } from '../../protocol/chain-config.ts'
import type { DataServerStatus, HostedReplicaStatus } from '../../protocol/status.ts'
import { describeLoneMember } from '../../protocol/two-copies.ts'
import { newestChainConfigs } from '../../server/node/cluster/chain-state.ts'

const GUIDE = '"Only one member serves" in docs/operating/OUTAGES.md'

/**
 * Returns an alarm for each lone member, and one for each fault of its data that keeps a join from ending. If
 * no join has begun, the manager's notes say why. They also explain a chain whose lone member is down.
 */
export function loneMemberAlarms(running: readonly DataServerStatus[]): string[] {
  return [...newestChainConfigs(running).values()].flatMap((config) => {
    const { chain, lone } = config
    const status = running.find(({ server }) => server === lone?.server)
    const replica = status?.replicas.find((one) => one.chain === chain && one.serving)
    if (!lone || !status || !replica || awaitsSecondMember(config)) return []
    return [describeLoneMember(chain, lone.server), ...joinObstacles(status, replica, lone)]
  })
}

function joinObstacles(
  { server, damage }: DataServerStatus,
  { chain, lostRows = 0, refusedKeys = 0 }: HostedReplicaStatus,
  { partners }: LoneMember,
): string[] {
  const obstacles: string[] = []
  if (lostRows + refusedKeys > 0)
    obstacles.push(
      `no new member can finish its copy of ${chain} while ${server} refuses keys as DAMAGED. Its log names them: replace each with \`catenary put\` or \`catenary delete\` without a condition, which ${server} still takes`,
    )
  if (damage?.marks.some((mark) => mark.chain === chain))
    obstacles.push(
      `a new member may be unable to copy ${chain} from the damaged store of ${server}. Start ${partners.join(' or ')}, which has all acknowledged writes, or see ${GUIDE}`,
    )
  return obstacles
}
