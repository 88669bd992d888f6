/**
 * Lets nodes that all have the secret and the same list of peers find each other without tokens, as the pods
 * of a StatefulSet must (docs/internals/nodes.md). They use the same messages as a join with a token.
 */
import { isIP } from 'node:net'
import { formatAddress } from '../../protocol/address.ts'
import type { Address } from '../../protocol/transport.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import { asError } from '../../runtime/as-error.ts'
import type { ClusterSecret } from '../../runtime/security/secret.ts'
import type { ProcessTlsCertificates } from '../../runtime/security/tls.ts'
import { clusterCaFingerprint } from '../../transport/ca-fingerprint.ts'
import { lookUpName } from '../../transport/name-lookup.ts'
import { outboundTlsFailureText } from '../../transport/tls-mistakes.ts'
import { exchangeJoinMessages } from './ask-to-join.ts'
import type { JoinDecision } from './join-messages.ts'
import { deriveTokenKey, type JoinToken, PEER_TOKEN } from './token.ts'

/** The addresses of a node's peers, and the credentials with which it asks them. */
export interface Peers {
  /** The peers' http addresses. A host name stands for all IP addresses that it resolves to. */
  readonly addresses: readonly Address[]
  /** The host of the node that asks. */
  readonly host: string
  readonly secret: ClusterSecret
  readonly tls: ProcessTlsCertificates
}

export interface PeerAnswer {
  /** The peer's address, for messages. */
  readonly peer: string
  /** Its answer, or why there is none. */
  readonly decision: JoinDecision
  /** A token for a join through this peer. Absent if its name has no address. */
  readonly token?: JoinToken
}

/** A node that has a cluster may take five seconds to say that it does not reach the coordinators. */
const ANSWER_TIMEOUT_MS = 8000
/** The first peer asks all others before it founds a cluster, so its answer takes longer. */
const FOUNDING_TIMEOUT_MS = 3 * ANSWER_TIMEOUT_MS

/** Asks every address of every peer which cluster it belongs to, if any. The request changes nothing. */
export async function askPeers(peers: Peers): Promise<PeerAnswer[]> {
  const askAddressesOfName = async ({ host, port }: Address): Promise<PeerAnswer[]> => {
    const found = await lookUpName(host).catch(() => [])
    const peer = formatAddress({ host, port })
    if (found.length === 0)
      return [{ peer, decision: { type: 'problem', problem: 'this name has no address' } }]
    return Promise.all(
      found.map(async ({ address }) => {
        const token = peerToken(peers, { host: address, port }, host)
        const decision = await askPeer(peers, token, { timeoutMs: ANSWER_TIMEOUT_MS })
        return { peer: found.length === 1 ? peer : `${peer} at ${address}`, decision, token }
      }),
    )
  }
  return (await Promise.all(peers.addresses.map(askAddressesOfName))).flat()
}

/**
 * Asks the first peer to found a cluster. It does so only if every peer answers that it is empty. No other
 * peer ever founds one, so two of these calls cannot both succeed.
 *
 * @throws if no cluster was founded.
 */
export async function askFirstPeerToFound(peers: Peers): Promise<void> {
  const [first] = peers.addresses
  if (first === undefined) throw new Error('--peers names no peer')
  const decision = await askPeer(peers, peerToken(peers, first, first.host), {
    founds: true,
    timeoutMs: FOUNDING_TIMEOUT_MS,
  })
  if (decision.type === 'founded') return
  throw new Error(`no cluster was founded: ${describeAnswer({ peer: formatAddress(first), decision })}`)
}

export function describeAnswer({ peer, decision }: PeerAnswer): string {
  if (decision.type === 'problem') return `${peer}: ${decision.problem}`
  return decision.type === 'empty' ? `${peer} is empty` : `${peer} belongs to a cluster`
}

/** Derives the token for one address of a peer. `name` is the peer's host as `--peers` gives it. */
const peerToken = ({ secret, tls }: Peers, address: Address, name: string): JoinToken => ({
  ...PEER_TOKEN,
  key: deriveTokenKey(secret, PEER_TOKEN),
  usesTls: true,
  caFingerprint: tls.files === null ? clusterCaFingerprint(tls.ca ?? '') : null,
  address,
  ...(isIP(name) === 0 && { servername: name }),
})

async function askPeer(
  { host, tls }: Peers,
  token: JoinToken,
  { founds, timeoutMs }: { readonly founds?: true; readonly timeoutMs: number },
): Promise<JoinDecision> {
  // Without ports, the peer does not dial back.
  const application = {
    host,
    ports: [],
    challenge: '',
    answer: '',
    protocolVersion: SUPPORTED_PROTOCOL_VERSIONS.newest,
    ...(founds && { founds }),
  }
  try {
    const reply = await exchangeJoinMessages(token, application, { tls, timeoutMs })
    if (reply.type === 'decided') return reply.decision
    return {
      type: 'problem',
      problem:
        reply.type === 'refused' && reply.reason === 'busy'
          ? 'it belongs to a cluster, and does not reach the coordinators'
          : 'it is not a node with this secret',
    }
  } catch (error) {
    return { type: 'problem', problem: outboundTlsFailureText(asError(error)) }
  }
}
