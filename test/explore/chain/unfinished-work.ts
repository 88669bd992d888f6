/** Decides when a chain has nothing left to do. */
import { awaitsSecondMember, type Member } from '../../../protocol/chain-config.ts'
import type { ServerId } from '../../../protocol/ids.ts'
import { type ClientHistoryState, FIRST_READ_REQUEST_ID } from './checker.ts'
import type { CoordinatorModelState } from './coordinator.ts'
import type { ServerSummary } from './server.ts'

type Servers = ReadonlyMap<ServerId, ServerSummary>

/** Returns why the chain is not fully repaired or a client is still waiting, or null if all is done. */
export function describeUnfinishedWork(
  tree: CoordinatorModelState,
  record: ClientHistoryState,
  servers: Servers,
): string | null {
  const { config } = tree
  const isAlive = ({ server, incarnation }: Member) =>
    servers.get(server)?.up === true &&
    tree.servers.some((one) => one.server === server && one.incarnation === incarnation)
  // No serving member is alive, so the manager cannot repair the chain, and that is not a failure. A member
  // that runs without a session counts as dead, because the manager cannot tell the difference.
  if (!config.members.some((member) => member.serving && isAlive(member))) return null
  if (awaitsSecondMember(config) && tree.servers.length < 2) return null
  if (config.joining !== null) return `${config.joining.server} joins`
  for (const member of config.members) {
    const server = servers.get(member.server)
    if (server === undefined || !member.serving || !server.serving || server.epoch !== config.epoch)
      return `${member.server} does not serve`
    const last = server.base + server.entries.length
    if (server.commit !== last || last !== record.order.length)
      return `${member.server} is at ${server.commit} of ${last}, committed are ${record.order.length}`
    const hasCopy = config.members.some((other) => servers.get(other.server)?.value === 'sound')
    if (server.value === 'damaged' && hasCopy) return `${member.server} has not repaired its row`
    if (server.waiting.length > 0) return `requests ${server.waiting} wait at ${member.server}`
  }
  return forgotten(record, servers)
}

/** Finds lost requests: those that were not answered and are not waiting at any server. */
function forgotten({ writes, reads }: ClientHistoryState, servers: Servers): string | null {
  const waiting = [...servers.values()].flatMap((server) => server.waiting)
  const write = writes.findIndex((one, i) => one === 'sent' && !waiting.includes(i + 1))
  const read = reads.findIndex((least, i) => least >= 0 && !waiting.includes(FIRST_READ_REQUEST_ID + i))
  if (write >= 0) return `write ${write + 1} was never answered`
  return read >= 0 ? `read ${read + 1} was never answered` : null
}
