/**
 * Checks whether safe steps could lead to a better chain, given the true faults of the servers. It tries
 * every sequence of steps, and shares no code with the manager, whose choice it checks.
 */

/** The true state of a server that works. A server without such a record counts as failed. */
export interface WorkingServer {
  readonly name: string
  readonly isFull?: boolean
  readonly isSlow?: boolean
  readonly isDrained?: boolean
  readonly hasWrongClock?: boolean
  /** Set if the server reaches no other server. Clients may then be unable to reach it, too. */
  readonly isIsolated?: boolean
  readonly site?: string | undefined
  /** Set if the server cannot become a member, for example because the data would not fit. */
  readonly cannotJoin?: boolean
}

export interface TrueCluster {
  readonly working: readonly WorkingServer[]
  /** Whether the link between two servers is cut. */
  readonly isCut: (a: string, b: string) => boolean
  /** The number of members that the chain should have. */
  readonly wanted: number
  /** The number of members that the chain should have in each site. */
  readonly placement: readonly { readonly site: string; readonly members: number }[]
}

type Flaws = Record<string, number | boolean>

/** Returns the flaws of a chain with these members, the most important first. A higher value is worse. */
export function flawsOf(cluster: TrueCluster, names: readonly string[]): Flaws {
  const { working, wanted, placement } = cluster
  const members = working.filter(({ name }) => names.includes(name))
  const inSite = (site: string) => members.filter((one) => one.site === site).length
  return {
    'commits nothing': !canCommit(cluster, names),
    'has one copy': names.length < Math.min(2, wanted),
    'is isolated': members.some(({ isIsolated }) => isIsolated),
    'has only drained members': members.every(({ isDrained }) => isDrained),
    'refuses writes': members.some(({ isFull }) => isFull),
    'is slow': members.some(({ isSlow }) => isSlow),
    'has the wrong number of members': Math.abs(wanted - names.length),
    'has drained members': members.filter(({ isDrained }) => isDrained).length,
    'has only wrong clocks': members.every(({ hasWrongClock }) => hasWrongClock),
    'lacks members in its sites': placement.reduce(
      (sum, one) => sum + Math.max(0, one.members - inSite(one.site)),
      0,
    ),
  }
}

const canCommit = (cluster: TrueCluster, names: readonly string[]): boolean =>
  !names.some((name) => isStalling(cluster, names, name))

const isStalling = ({ working, isCut }: TrueCluster, names: readonly string[], name: string): boolean =>
  !working.some((one) => one.name === name) || names.some((other) => isCut(name, other))

/**
 * Searches all chains that safe steps can reach from `start`. A step is safe in these cases:
 * - A failed member leaves while another one works, or the member with the most cut links leaves.
 * - A member leaves a chain that has too many, or a slow or full one leaves while two without that flaw stay.
 * - A server joins a chain that commits, and reaches all its members.
 *
 * @returns why one of these chains is better than the chain `end`, or null if none is.
 */
export function findBetterChain(
  cluster: TrueCluster,
  start: readonly string[],
  end: readonly string[],
): string | null {
  const endFlaws = flawsOf(cluster, end)
  const reached = new Map([[start.toSorted().join(), start]])
  // This is a breadth-first search: the loop also visits the chains that it adds to the map.
  for (const names of reached.values()) {
    const flaw = findImprovedFlaw(endFlaws, flawsOf(cluster, names))
    if (flaw !== null && names.length <= cluster.wanted && canCommit(cluster, names))
      return `${end.join(' ')} ${flaw}, although ${names.join(' ')} could be the chain`
    for (const next of chainsAfterOneStep(cluster, names)) reached.set(next.toSorted().join(), next)
  }
  return null
}

/** Returns the most important flaw in which two chains differ, if the candidate has less of it. */
function findImprovedFlaw(present: Flaws, candidate: Flaws): string | null {
  for (const flaw of Object.keys(present)) {
    const improvement = Number(present[flaw]) - Number(candidate[flaw])
    if (improvement !== 0) return improvement > 0 ? flaw : null
  }
  return null
}

function chainsAfterOneStep(cluster: TrueCluster, names: readonly string[]): string[][] {
  const commits = canCommit(cluster, names)
  const mayLeave = commits ? mayLeaveCommittingChain : mayLeaveStalledChain
  const mayJoin = ({ name, isDrained, cannotJoin }: WorkingServer) =>
    commits && !isDrained && !cannotJoin && names.every((one) => one !== name && !cluster.isCut(one, name))
  const leavers = names.filter((name) => mayLeave(cluster, names, name))
  return [
    ...leavers.map((name) => names.filter((other) => other !== name)),
    ...cluster.working.filter(mayJoin).map(({ name }) => [...names, name]),
  ]
}

function mayLeaveCommittingChain(
  { working, wanted }: TrueCluster,
  names: readonly string[],
  name: string,
): boolean {
  const members = working.filter((one) => names.includes(one.name))
  const canDoWithout = (flaw: 'isSlow' | 'isFull') =>
    members.some((one) => one.name === name && one[flaw]) &&
    members.filter((one) => !one[flaw] && !one.isFull).length >= 2
  return names.length > wanted || canDoWithout('isSlow') || canDoWithout('isFull')
}

function mayLeaveStalledChain(
  { working, isCut }: TrueCluster,
  names: readonly string[],
  name: string,
): boolean {
  const members = working.filter((one) => names.includes(one.name))
  const hasFailed = !members.some((one) => one.name === name)
  if (hasFailed) return members.length > 0
  const cutCount = (one: string) => members.filter((other) => isCut(one, other.name)).length
  return cutCount(name) > 0 && members.every((one) => cutCount(one.name) <= cutCount(name))
}
