/** The members of the coordinator ensemble, as commands read and show them. */

import type { CoordinatorClient } from '../../client/coordinator/client.ts'
import type { EnsembleMember } from '../../coordinator/process/options.ts'
import {
  type EnsembleConfig,
  type EnsembleRow,
  formatEnsembleRow,
  MEMBER_NUMBER_MAX,
  parseEnsembleConfig,
  placeholderElectionPort,
} from '../../coordinator/znodes/ensemble-rows.ts'
import { bracketedHost } from '../../protocol/address.ts'
import { coordinatorConnectionOptions } from '../connection/connect-coordinators.ts'
import { UsageError } from '../options/parse-values.ts'
import { parseAddress, splitCommaList } from '../options/shared-options.ts'
import { formatTable } from '../output/print.ts'
import { znodeCommandOptions } from './znodes.ts'

const CONFIG_PATH = '/zookeeper/config'

export const ensembleCommandOptions = {
  ...znodeCommandOptions,
  timeout: { ...coordinatorConnectionOptions.timeout, default: '60s' },
} as const

/**
 * Parses a comma-separated list of `id=host:peerPort:clientPort`.
 * @param argumentName - the option or argument that holds the list, for error messages.
 */
export function parseEnsembleMembers(text: string, argumentName: string): EnsembleMember[] {
  return splitCommaList(text).map((part) => {
    const match = /^([A-Za-z0-9_-]+)=(.+):(\d{1,5}):(\d{1,5})$/.exec(part)
    const [, id, host, peerPort, clientPort] = match ?? []
    if (id === undefined || host === undefined) {
      throw new UsageError(
        `${argumentName}: "${part}" is not id=host:peerPort:clientPort, for example coordinator-1=127.0.0.1:2881:2181`,
      )
    }
    const address = parseAddress(`${host}:${peerPort}`, argumentName)
    return {
      id,
      host: address.host,
      peerPort: address.port,
      clientPort: parseAddress(`${host}:${clientPort}`, argumentName).port,
    }
  })
}

/** Parses a coordinator's number from `coordinator-4` or `4`. */
export function parseCoordinatorNumber(text: string): number {
  const number = Number(/^(?:[A-Za-z0-9_-]+-)?(\d{1,3})$/.exec(text)?.[1] ?? 0)
  if (number >= 1 && number <= MEMBER_NUMBER_MAX) return number
  if (/^n\d+$/.test(text))
    throw new UsageError(
      `"${text}" is a node: \`catenary node remove ${text}\` retires it. To name only its coordinator, give the number ${text.slice(1)}`,
    )
  throw new UsageError(
    `"${text}" is not a coordinator: give its id, as in coordinator-4, or its number alone`,
  )
}

/** Formats a coordinator that is to be added, in the notation of ZooKeeper's `reconfig` command. */
export function formatMemberForReconfig(text: string, role: EnsembleRow['role']): string {
  const [member, ...others] = parseEnsembleMembers(text, 'member')
  if (member === undefined || others.length > 0) throw new UsageError('name only one member')
  return formatEnsembleRow({
    // In a cluster of nodes, coordinators are named n1, n2 and so on, so accept that form here.
    number: parseCoordinatorNumber(member.id.replace(/^n(?=\d+$)/, '')),
    host: bracketedHost(member.host),
    peerPort: member.peerPort,
    electionPort: placeholderElectionPort(member.peerPort),
    role,
    clientHost: bracketedHost(member.host),
    clientPort: member.clientPort,
  })
}

/** Reads the current member list. It syncs first, because a follower may hold an old one. */
export async function readEnsembleConfig(client: CoordinatorClient): Promise<EnsembleConfig> {
  await client.sync(CONFIG_PATH)
  const { data } = await client.getData(CONFIG_PATH)
  const config = parseEnsembleConfig(new TextDecoder().decode(data))
  if (config === null)
    throw new Error(
      `${CONFIG_PATH} lists no members: the ensemble has just started, or is a standalone Apache ZooKeeper`,
    )
  return config
}

export const ensembleConfigToJson = ({ rows, version }: EnsembleConfig) => ({
  version: version.toString(16),
  members: rows.map(({ number, host, peerPort, role, clientHost, clientPort }) => ({
    number,
    role,
    peer: `${host}:${peerPort}`,
    client: `${clientHost}:${clientPort}`,
  })),
})

/**
 * Formats the list of coordinators for the terminal.
 * @param stateOf - returns the state of the coordinator with this client address. Default: no states are
 * shown.
 * @param nameOf - returns the name of the node that runs the coordinator with this client address, if any.
 */
export function formatEnsembleConfig(
  config: EnsembleConfig,
  stateOf?: (clientAddress: string) => string,
  nameOf?: (clientAddress: string) => string | undefined,
): string {
  const rows = ensembleConfigToJson(config).members.map(({ number, role, peer, client }) => [
    nameOf?.(client) ?? String(number),
    role === 'observer' ? 'learner, no vote' : 'votes', // `observer` is ZooKeeper's word for a learner
    peer,
    client,
    ...(stateOf ? [stateOf(client)] : []),
  ])
  return formatTable(['member', 'role', 'peers', 'clients', ...(stateOf ? ['state'] : [])], rows)
}
