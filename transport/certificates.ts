/**
 * Recognises clients by their certificates where those take the place of a secret (`--tls-mutual` without
 * `--secret-file`). A certificate with OU=member belongs to a process of the cluster or to its operator. Any
 * other one belongs to a user, whose name is its CN.
 */
import { X509Certificate } from 'node:crypto'
import type { Socket } from 'node:net'
import { type PeerCertificate, TLSSocket } from 'node:tls'
import { MEMBER, type Principal } from '../protocol/access.ts'
import type { UserDirectory } from '../protocol/scram.ts'
import { unitsOf } from './dial-socket.ts'

/** The OU of all processes of a cluster. */
export const MEMBER_UNIT = 'member'

type Subject = Partial<Record<'OU' | 'CN', string | readonly string[]>>

const isMembers = (subject: Subject): boolean => unitsOf(subject).includes(MEMBER_UNIT)

/** Returns the subject of a verified certificate; null if the other side has shown none. */
const subjectShown = (socket: Socket): Subject | null =>
  socket instanceof TLSSocket && socket.authorized ? (socket.getPeerCertificate().subject ?? null) : null

/** Whether the other side has shown a member's certificate, and it was verified. */
export function isMembersSocket(socket: Socket): boolean {
  const subject = subjectShown(socket)
  return subject !== null && isMembers(subject)
}

/** @param pem - the certificate. */
export const isMembersCertificate = (pem: string | Uint8Array): boolean =>
  isMembers((new X509Certificate(pem).toLegacyObject() as PeerCertificate).subject)

export class Certificates {
  /** The users of the cluster. Null: only members may come in. */
  readonly users: UserDirectory | null

  constructor(users: UserDirectory | null) {
    this.users = users
  }

  /** @returns who has dialled, or a text that says why this cluster does not know the caller. */
  principalOf(socket: Socket): Principal | string {
    const subject = subjectShown(socket)
    if (subject === null) return 'has shown no certificate'
    if (isMembers(subject)) return MEMBER
    const { CN } = subject
    if (typeof CN !== 'string') return 'its certificate names nobody: neither OU=member nor one CN'
    const found = this.users?.find(CN) ?? null
    if (found !== null) return found.principal
    return `its certificate is that of "${CN}", who is no user here: \`catenary user add\` makes one`
  }
}
