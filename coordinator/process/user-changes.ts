/** Describes what a request would do to the cluster's users, for the log. */
import { grantToText } from '../../protocol/access.ts'
import { CLUSTER_ZNODE_PATHS } from '../../runtime/cluster-znodes.ts'
import { type UserZnode, userFromJson, userToJson } from '../../runtime/security/user-znode.ts'
import type { DescribeUserChanges } from '../zookeeper/service.ts'

const PREFIX = `${CLUSTER_ZNODE_PATHS.users}/`

/** No phrase has the record of a password. */
export const describeUserChanges: DescribeUserChanges = (request, stored) => {
  return (request.type === 'multi' ? request.ops : [request]).flatMap((op) => {
    if (!('path' in op) || !`${op.path}/`.startsWith(PREFIX)) return []
    if (op.type === 'setACL') return `change the access list of ${JSON.stringify(op.path)}`
    if (!op.path.startsWith(PREFIX)) return []
    const user = `the user ${JSON.stringify(op.path.slice(PREFIX.length))}`
    if (op.type === 'delete') return `remove ${user}`
    if (!('data' in op)) return []
    const [before, after] = [userIn(stored(op.path)), userIn(op.data)]
    if (after === null) return `store an invalid record for ${user}`
    const grants = `the grants ${JSON.stringify(after.grants.map(grantToText))}`
    if (op.type !== 'setData') return `add ${user}, with ${grants}`
    const keepsPassword = before !== null && recordText(before) === recordText(after)
    return `give ${user} ${keepsPassword ? '' : 'a new password, and '}${grants}`
  })
}

const userIn = (data: Uint8Array | null) =>
  data === null ? null : userFromJson(new TextDecoder().decode(data))
const recordText = ({ record }: UserZnode) => userToJson({ grants: [], record })
