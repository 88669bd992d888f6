/**
 * A lock's fencing token is a zxid. A backup is restored into a new ensemble, whose zxids begin at 0. So new
 * tokens would be below those in the restored data, and every lock holder would be refused. To prevent that:
 *
 * 1. `catenary restore` writes a *floor* into the znode `/catenary/zxid-floor`: the time, in microseconds.
 * 2. The leader finds that its zxid is below the floor, and proposes `raise-zxid`.
 * 3. That entry gets the floor as its zxid, and later entries count on from there.
 *
 * No ensemble commits a million entries a second. So the floor is above every zxid of the old ensemble, even
 * if an earlier restore has raised the old ensemble's zxid in the same way.
 */
import { CLUSTER_ZNODE_PATHS, zxidFloorFromText } from '../../runtime/cluster-znodes.ts'
import type { ZnodeTree } from '../znodes/tree.ts'

const decoder = new TextDecoder()

/** Returns the floor to which the leader must raise the zxid, or null if there is none or it is reached. */
export function dueZxidFloor(tree: ZnodeTree): number | null {
  const data = tree.nodes.get(CLUSTER_ZNODE_PATHS.zxidFloor)?.data
  const floor = zxidFloorFromText(decoder.decode(data ?? undefined))
  return floor !== null && floor > tree.zxid ? floor : null
}
