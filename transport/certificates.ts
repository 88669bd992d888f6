/**
 * Authenticates clients by their TLS certificates, in a cluster that has no shared secret (`--tls-mutual`
 * without `--secret-file`). A certificate with OU=member belongs to a process of the cluster or to its
 * operator. Any other certificate belongs to a user, and its CN is the user's name.
 */
import { X509Certificate } from 'node:crypto'
import type { Socket } from 'node:net'
import { type PeerCertificate, TLSSocket } from 'node:tls'
import { CLUSTER_MEMBER_PRINCIPAL, type Principal } from '../protocol/access.ts'
import type { UserDirectory } from '../protocol/scram.ts'
import { organizationalUnits } from './dial-socket.ts'

/** The organizational unit (OU) in the certificates of all processes of a cluster. */
export const MEMBER_CERTIFICATE_OU = 'member'

type Subject = Partial<Record<'OU' | 'CN', string | readonly string[]>>

const isMemberSubject = (subject: Subject): boolean =>
  organizationalUnits(subject).includes(MEMBER_CERTIFICATE_OU)

/**
 * Returns the subject of the peer's certificate, or null if the peer has presented no verified certificate.
 */
const verifiedSubject = (socket: Socket): Subject | null =>
  socket instanceof TLSSocket && socket.authorized ? (socket.getPeerCertificate().subject ?? null) : null

/**
 * Whether the peer is a process of the cluster: it has presented a verified certificate whose organizational
 * unit (OU) is `member`.
 */
export function isClusterMemberSocket(socket: Socket): boolean {
  const subject = verifiedSubject(socket)
  return subject !== null && isMemberSubject(subject)
}

/**
 * Whether a certificate, given in PEM, belongs to a process of the cluster: its organizational unit (OU) is
 * `member`.
 */
export const isClusterMemberCertificate = (pem: string | Uint8Array): boolean =>
  isMemberSubject((new X509Certificate(pem).toLegacyObject() as PeerCertificate).subject)

type CertificateLogin =
  | { readonly type: 'accepted'; readonly principal: Principal }
  | { readonly type: 'refused'; readonly reason: string }

export class CertificateAuthenticator {
  /** The users of the cluster. If null, only the cluster's own processes may connect. */
  readonly users: UserDirectory | null

  constructor(users: UserDirectory | null) {
    this.users = users
  }

  /** Finds the user or server that the peer's certificate names. */
  authenticate(socket: Socket): CertificateLogin {
    const subject = verifiedSubject(socket)
    if (subject === null) return { type: 'refused', reason: 'sent no certificate' }
    if (isMemberSubject(subject)) return { type: 'accepted', principal: CLUSTER_MEMBER_PRINCIPAL }
    const { CN } = subject
    if (typeof CN !== 'string')
      return { type: 'refused', reason: 'its certificate has neither OU=member nor exactly one CN' }
    const found = this.users?.find(CN) ?? null
    if (found !== null) return { type: 'accepted', principal: found.principal }
    return {
      type: 'refused',
      reason: `its certificate names the unknown user "${CN}": add that user with \`catenary user add\``,
    }
  }
}
