/** Says in words what the interactive cluster (`TouchFigure`) is doing, or is waiting for. */
import { isLeaderless } from '../../../../protocol/replication.ts'
import type { BoardOptions } from '../board/options.ts'
import { remainingLeaseFraction, type SimulatedClusterView } from '../board/view.ts'

export const isVisitorHoldingMessage = ({ messages }: SimulatedClusterView): boolean =>
  messages.some(({ held }) => held === 'visitor')

export const hasOpenOperation = ({ clients }: SimulatedClusterView): boolean =>
  clients.some(({ operations }) => operations.some(({ state }) => state === 'open'))

/** Whether the links from the server to all coordinators are cut. */
export const isCutOff = ({ links, coordinators }: SimulatedClusterView, server: string): boolean =>
  coordinators.every(({ name }) => links.some(({ from, to, cut }) => cut && from === server && to === name))

/** Returns the servers that are up and not cut off. */
const workingServers = (view: SimulatedClusterView) =>
  view.servers.filter(({ name, state }) => state === 'up' && !isCutOff(view, name))

/** Says which repair of the first chain is under way, or returns null if none is. */
export function describeRepair(view: SimulatedClusterView, replicationFactor: number): string | null {
  const [config] = view.configs
  if (config === undefined) return null
  const members = config.members.map(({ server }) => server)
  const working = workingServers(view)
  const silent = members.filter((member) => !working.some(({ name }) => name === member))
  if (silent.length === members.length) return null // A repair needs at least one working member.
  if (silent.length > 0)
    return `The coordinator hears nothing from ${silent.join(' and ')}. It waits until the lease has ended, and then shortens the chain.`
  if (config.joining !== null) return `${config.joining} copies the data from the tail.`
  const spare = working.find(({ name }) => !members.includes(name))
  if (spare !== undefined && members.length < replicationFactor)
    return `The chain is too short, so the coordinator will let ${spare.name} join.`
  const memberReplicas = working
    .filter(({ name }) => members.includes(name))
    .map(({ replicas }) => replicas[0])
  // After a restart, the configuration still lists the server, but the server has no role in the chain.
  const hasRestartedMember = memberReplicas.some((replica) => (replica?.role ?? 'outside') === 'outside')
  if (hasRestartedMember)
    return 'A server that has restarted is not trusted at once. The coordinator checks its data, and forms the chain anew.'
  const isRepaired =
    config.members.every(({ serving }) => serving) &&
    memberReplicas.every((replica) => replica?.serving === true && replica.epoch === config.epoch)
  return isRepaired ? null : 'The servers learn of the new chain.'
}

/** Returns the text below the figure. If nothing is wrong, it explains a part of the figure instead. */
export function describeSituation(view: SimulatedClusterView, options: BoardOptions): string {
  return isLeaderless(options.replication) ? describeQuorum(view, options) : describeChain(view, options)
}

function describeChain(view: SimulatedClusterView, { replicationFactor }: BoardOptions): string {
  const members = view.configs[0]?.members.map(({ server }) => server) ?? []
  const working = workingServers(view).map(({ name }) => name)
  const spare = working.find((name) => !members.includes(name))
  const serverWithoutLease = view.servers.find(
    ({ lease, replicas: [replica] }) =>
      (replica?.waitingReads ?? 0) > 0 && remainingLeaseFraction(lease, view.atMs) === 0,
  )
  if (!members.some((member) => working.includes(member)))
    return `No member works, so nothing is answered. The newest data is only at ${members.join(' and ')}. Bring a member back.`
  if (serverWithoutLease !== undefined && hasOpenOperation(view))
    return `The lease of ${serverWithoutLease.name} has ended, so it may not answer by itself. The read waits.`
  return (
    describeRepair(view, replicationFactor) ??
    (spare === undefined
      ? 'The bar of a server is its lease.'
      : `${spare} waits as a spare, because the chain wants only ${replicationFactor} members. It joins when one of them fails.`)
  )
}

function describeQuorum(view: SimulatedClusterView, { replication }: BoardOptions): string {
  if (2 * workingServers(view).length <= view.servers.length)
    return 'No majority works, so nothing is answered. Bring a server back.'
  if (view.clients.some(({ operations }) => operations.at(-1)?.state === 'unknown'))
    return 'The server that the writer chose has not answered. ABD cannot tell whether that write happened, so it does not repeat it. Write again.'
  return replication === 'abd'
    ? 'A server asks a majority for their tags (?), which number the writes. Before it answers, it makes sure that a majority has the newest value. For a read, this is the write-back.'
    : 'A read now returns the newest value that it finds, even if only one server has it. Lose both copies of a write, and let two reads disagree.'
}
