/**
 * `catenary/recipes`: built from znodes, watches and sessions alone, so that they also work with Apache
 * ZooKeeper. See docs/using/RECIPES.md.
 */
export { update } from './compare-and-set.ts'
export {
  type Configuration,
  type Parts,
  publishAtOnce,
  publishWithReady,
  readAtOnce,
  readWithReady,
  tryReadWithReady,
  watchConfiguration,
} from './configuration.ts'
export { addTo } from './counter.ts'
export { enterBarrier, type Inside } from './double-barrier.ts'
export { becomeLeader, leaderOf } from './election.ts'
export { joinGroup, watchGroup } from './group.ts'
export type { HeldZnode, HoldOptions } from './held-znode.ts'
export { acquireLock, acquireSimpleLock } from './lock.ts'
export { acquireReadLock, acquireWriteLock } from './read-write-lock.ts'
export { announce, meet, openRendezvous } from './rendezvous.ts'
export type { RecipeOptions, WaitOptions } from './retry-and-wait.ts'
