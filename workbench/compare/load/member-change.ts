import { replicaNameAtIndex } from '../description/network.ts'

/**
 * Describes how the members of a system differ from their earlier order. Returns null if nothing changed.
 *
 * @example
 * describeMemberChange(['b', 'a', 'c'], ['c', 'a'])
 * // 'the members were n3, n2, with the head or leader first'
 */
export function describeMemberChange(before: readonly string[], after: readonly string[]): string | null {
  if (after.join() === before.join()) return null
  if (after.length === 0) return 'no replica served'
  const names = after.map((server) =>
    before.includes(server) ? replicaNameAtIndex(before.indexOf(server)) : 'a new one',
  )
  return `the members were ${names.join(', ')}, with the head or leader first`
}

/**
 * Describes a server that leads more groups than an even spread gives it. Returns null if there is none. A
 * group is a chain, or its equivalent in another protocol, such as a Raft group.
 *
 * @param leaders - the head, leader or primary of each group.
 */
export function describeUnevenLeaders(leaders: readonly string[], serverCount: number): string | null {
  const countOf = (server: string) => leaders.filter((leader) => leader === server).length
  const busiest = leaders.find((server) => countOf(server) > Math.ceil(leaders.length / serverCount))
  return busiest === undefined ? null : `one server leads ${countOf(busiest)} of ${leaders.length} groups`
}
