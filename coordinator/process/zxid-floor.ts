/**
 * A lock's fencing token is a zxid. A new ensemble counts from 0, so after a restore the new tokens would be
 * below those that the restored data remembers, and every lock holder would be refused. To prevent that:
 *
 * 1. `catenary restore` writes its clock, in microseconds, into the znode `/catenary/zxid-floor`.
 * 2. The leader finds that its zxid is lower, and proposes `raise-zxid`.
 * 3. That entry gets the floor as its zxid, and later entries count on from there.
 *
 * No ensemble commits a million entries a second. So the clock is above every zxid of the old ensemble, even
 * if the old ensemble's zxid was also raised to a clock reading.
 */
import { CLUSTER_ZNODE_PATHS, zxidFloorFromText } from '../../runtime/cluster-znodes.ts'
import type { ZnodeTree } from '../znodes/tree.ts'

const decoder = new TextDecoder()

/** Returns the zxid to which the leader must raise this tree, or null. */
export function dueZxidFloor(tree: ZnodeTree): number | null {
  const data = tree.nodes.get(CLUSTER_ZNODE_PATHS.zxidFloor)?.data
  const floor = zxidFloorFromText(decoder.decode(data ?? undefined))
  return floor !== null && floor > tree.zxid ? floor : null
}
