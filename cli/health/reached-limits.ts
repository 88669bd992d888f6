import { escapeLine } from '../../protocol/escape-text.ts'
import { REPORTED_LIMITS } from '../../protocol/reached-limits.ts'
import { statusesOfAnsweringServers } from '../cluster/cluster-status.ts'
import type { CollectedClusterState } from './cluster-state.ts'
import { coordinatorLabel } from './coordinator-problems.ts'

/** A limit that was reached within this time is a problem. */
const PROBLEM_MS = 60_000
/** After that, it is a remark for the rest of this time, because a refused client may not try again. */
const REMARK_MS = 3_600_000

/** Returns one sentence for each limit on connections that the clients of a process have reached lately. */
export function describeReachedLimits({ servers, coordinators, nodes = [] }: CollectedClusterState): {
  problems: string[]
  remarks: string[]
} {
  const processes = [
    ...statusesOfAnsweringServers(servers).map((status) => ({ name: status.server, ...status })),
    ...coordinators.map((probe) => ({ name: coordinatorLabel(nodes, probe.client), ...probe })),
  ]
  const reached = processes.flatMap(({ name, reachedLimits = [] }) =>
    reachedLimits.map(({ limit, count, agoMs, client }) => {
      const [, { what = limit, advice = 'see its log' } = {}] =
        Object.entries(REPORTED_LIMITS).find(([known]) => known === limit) ?? []
      const times = count === 1 ? 'once' : `${count} times, last`
      const when = `${Math.round(agoMs / 1000)} s ago${client === undefined ? '' : ` for ${client}`}`
      return {
        agoMs,
        text: escapeLine(`${name} has reached its limit on ${what} ${times} ${when}: ${advice}`),
      }
    }),
  )
  const between = (fromMs: number, toMs: number) =>
    reached.flatMap(({ agoMs, text }) => (agoMs >= fromMs && agoMs < toMs ? text : []))
  return { problems: between(0, PROBLEM_MS), remarks: between(PROBLEM_MS, REMARK_MS) }
}
