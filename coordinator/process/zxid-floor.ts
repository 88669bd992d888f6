/**
 * A lock's fencing token is a zxid. A new ensemble counts from 0, so after a restore its tokens would be below
 * those that the restored data remembers, and every holder would be refused.
 *
 * 1. `catenary restore` writes its clock, in microseconds, into the znode `/catenary/zxid-floor`.
 * 2. The leader finds that its zxid is lower, and proposes `raise-zxid`.
 * 3. That entry gets the floor as its zxid, and later entries count on from there.
 *
 * No ensemble commits a million entries a second. So the clock is above every zxid of the old ensemble, even
 * if that was raised in the same way.
 */
import { mayGoBackToRelease03 } from '../../protocol/release-0-3.ts'
import {
  CLUSTER_ZNODE_PATHS,
  clusterOptionsFromJson,
  zxidFloorFromText,
} from '../../runtime/cluster-znodes.ts'
import type { ZnodeTree } from '../znodes/tree.ts'

const TEXT = new TextDecoder()

/** Returns the zxid to which the leader must raise this tree, or null. */
export function dueZxidFloor(tree: ZnodeTree): number | null {
  const textAt = (path: string) => TEXT.decode(tree.nodes.get(path)?.data ?? undefined)
  const floor = zxidFloorFromText(textAt(CLUSTER_ZNODE_PATHS.zxidFloor))
  if (floor === null || floor <= tree.zxid) return null
  const options = clusterOptionsFromJson(textAt(CLUSTER_ZNODE_PATHS.cluster))
  return options === null || mayGoBackToRelease03(options) ? null : floor
}
