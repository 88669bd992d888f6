/** Converts between the members of a Raft membership and the rows of ZooKeeper's `/zookeeper/config`. */

import { bracketedHost, unbracketedHost } from '../../protocol/address.ts'
import type { Address } from '../../protocol/transport.ts'
import { asRaftMemberId } from '../raft/ids.ts'
import type { RaftMember } from '../raft/membership.ts'
import {
  type EnsembleRow,
  formatEnsembleRow,
  parseEnsembleRow,
  placeholderElectionPort,
} from '../znodes/ensemble-rows.ts'
import { type EnsembleMember, parseMemberNumber } from './options.ts'

/** Stands in for a port that is absent, or is 0 because the operating system has yet to choose it. */
const PLACEHOLDER_PORT = 1

/**
 * Returns a coordinator's entry for the first Raft membership of a new ensemble. If all coordinators run
 * in one process, they have no addresses, and placeholders are used.
 */
export function initialRaftMember(member: Pick<EnsembleMember, 'id'> & Partial<EnsembleMember>): RaftMember {
  const { id, host = id } = member
  const peerPort = member.peerPort || PLACEHOLDER_PORT
  const row: EnsembleRow = {
    number: parseMemberNumber(id),
    host: bracketedHost(host),
    peerPort,
    electionPort: placeholderElectionPort(peerPort),
    role: 'participant',
    clientHost: bracketedHost(host),
    clientPort: member.clientPort || PLACEHOLDER_PORT,
  }
  return { id: asRaftMemberId(id), voter: true, address: formatStoredAddress(row) }
}

/**
 * Formats a coordinator's address as it is stored in the Raft log: ZooKeeper's `server.N=...` line without
 * `server.N=`. The role in the text is always `participant`, because the real role is stored separately, in
 * `voter`.
 */
const formatStoredAddress = (row: EnsembleRow): string =>
  formatEnsembleRow({ ...row, role: 'participant' }).replace(/^[^=]*=/, '')

const parseStoredAddress = ({ id, address }: RaftMember): EnsembleRow | null =>
  parseEnsembleRow(`server.${parseMemberNumber(id)}=${address}`)

/**
 * Converts a row of `/zookeeper/config` to a Raft member. A new member's id gets the same prefix as the ids
 * in `existingMembers`: if they include `coordinator-1`, then number 4 becomes `coordinator-4`.
 */
export function rowToRaftMember(row: EnsembleRow, existingMembers: readonly RaftMember[]): RaftMember {
  const known = existingMembers.find(({ id }) => parseMemberNumber(id) === row.number)
  const idPrefix = (existingMembers[0]?.id ?? 'coordinator-1').replace(/\d+$/, '')
  return {
    id: known?.id ?? asRaftMemberId(`${idPrefix}${row.number}`),
    voter: row.role === 'participant',
    address: formatStoredAddress(row),
  }
}

/**
 * Gives each member an election port that differs from its peer port, as ZooKeeper's clients require.
 * Returns null if no member needs this correction.
 */
export function withDistinctElectionPorts(members: readonly RaftMember[]): readonly RaftMember[] | null {
  const corrected = members.map((member) => {
    const row = parseStoredAddress(member)
    if (row === null || row.peerPort !== row.electionPort) return member
    return {
      ...member,
      address: formatStoredAddress({ ...row, electionPort: placeholderElectionPort(row.peerPort) }),
    }
  })
  return corrected.some((member, index) => member !== members[index]) ? corrected : null
}

/** The ports at which a coordinator listens. `peerPort` is null if the transport needs none. */
export interface CoordinatorPorts {
  /** The host of these ports, if it may have changed. Default: the stored one. */
  readonly host?: string
  readonly peerPort: number | null
  readonly clientPort: number
}

/**
 * Returns a member with these ports, and any new host, in its address. Returns the same object if it has them
 * already, or if its address cannot be parsed.
 */
export function raftMemberWithPorts(member: RaftMember, ports: CoordinatorPorts): RaftMember {
  const row = parseStoredAddress(member)
  if (row === null) return member
  const peerPort = ports.peerPort ?? row.peerPort
  const clientPort = ports.clientPort
  const host = bracketedHost(ports.host ?? row.host)
  const clientHost = host === row.host ? row.clientHost : host
  if (row.host === host && row.peerPort === peerPort && row.clientPort === clientPort) return member
  const electionPort = placeholderElectionPort(peerPort)
  return {
    ...member,
    address: formatStoredAddress({ ...row, host, peerPort, electionPort, clientHost, clientPort }),
  }
}

/**
 * Converts Raft members to the rows of `/zookeeper/config`. A voter becomes a `participant`, and any other
 * member an `observer`.
 */
export function toEnsembleRows(members: readonly RaftMember[]): EnsembleRow[] {
  return members.flatMap((member) => {
    const row = parseStoredAddress(member)
    return row === null ? [] : [{ ...row, role: member.voter ? 'participant' : 'observer' } as const]
  })
}

/** Returns a member's peer address and client address, or null if its stored address cannot be parsed. */
export function parseMemberAddresses(
  member: RaftMember,
): { readonly peer: Address; readonly client: Address } | null {
  const row = parseStoredAddress(member)
  if (row === null) return null
  return {
    peer: { host: unbracketedHost(row.host), port: row.peerPort },
    client: { host: unbracketedHost(row.clientHost), port: row.clientPort },
  }
}
