/** How a configuration of the log names its members: Raft's id, and an address in ZooKeeper's words. */

import { hostText, plainHost } from '../../protocol/address.ts'
import type { Address } from '../../protocol/transport.ts'
import { asMemberId } from '../raft/ids.ts'
import type { MemberRow } from '../raft/membership.ts'
import { type EnsembleRow, electionPortBeside, rowOf, textOfRow } from '../znodes/ensemble-rows.ts'
import { type EnsembleMember, memberNumberOf } from './options.ts'

/**
 * The row that a member is founded with. Where everything runs in one process, members have names and no
 * addresses.
 */
export function foundingRow(member: Pick<EnsembleMember, 'id'> & Partial<EnsembleMember>): MemberRow {
  const { id, host = id, peerPort = 1, clientPort = 1 } = member
  const ensembleRow: EnsembleRow = {
    number: memberNumberOf(id),
    host: hostText(host),
    peerPort: peerPort || 1,
    electionPort: electionPortBeside(peerPort || 1),
    role: 'participant',
    clientHost: hostText(host),
    clientPort: clientPort || 1,
  }
  return { id: asMemberId(id), voter: true, address: rowText(ensembleRow) }
}

/** The row without the number, which is in the id, and without the role, which is in the vote. */
const rowText = (row: EnsembleRow): string =>
  textOfRow({ ...row, role: 'participant' }).replace(/^[^=]*=/, '')

/** Ids end in the number: new members are called like those that are there. */
export function memberRowOf(row: EnsembleRow, like: readonly MemberRow[]): MemberRow {
  const known = like.find(({ id }) => memberNumberOf(id) === row.number)
  const name = (like[0]?.id ?? 'coordinator-1').replace(/\d+$/, '')
  return {
    id: known?.id ?? asMemberId(`${name}${row.number}`),
    voter: row.role === 'participant',
    address: rowText(row),
  }
}

/**
 * Former versions wrote members down with one port for peers and elections. Returns what to write instead;
 * null: there are no such members.
 */
export function withElectionPorts(members: readonly MemberRow[]): readonly MemberRow[] | null {
  const corrected = members.map((member) => {
    const row = rowOf(`server.${memberNumberOf(member.id)}=${member.address}`)
    if (row === null || row.peerPort !== row.electionPort) return member
    return { ...member, address: rowText({ ...row, electionPort: electionPortBeside(row.peerPort) }) }
  })
  return corrected.some((member, n) => member !== members[n]) ? corrected : null
}

/** The rows, with the role that each member really has. */
export function ensembleRowsOf(members: readonly MemberRow[]): EnsembleRow[] {
  return members.flatMap(({ id, voter, address }) => {
    const row = rowOf(`server.${memberNumberOf(id)}=${address}`)
    return row === null ? [] : [{ ...row, role: voter ? 'participant' : 'observer' } as const]
  })
}

/** Where peers and clients find a member; null where its address says nothing. */
export function addressesOf({
  id,
  address,
}: MemberRow): { readonly peer: Address; readonly client: Address } | null {
  const row = rowOf(`server.${memberNumberOf(id)}=${address}`)
  if (row === null) return null
  return {
    peer: { host: plainHost(row.host), port: row.peerPort },
    client: { host: plainHost(row.clientHost), port: row.clientPort },
  }
}
