/**
 * Decides to whom the requests of a round go, and when they are repeated. The paper sends every request to
 * all members, over links that lose nothing.
 *
 * Departs: a query first goes only to the fastest members that make a majority, and a peer that is far behind
 * is left out. Both are safe, because ABD allows any message to be delayed for ever.
 */
import type { KeyedRegister } from '../../leaderless/register-store.ts'
import type { AbdRequest, EchoedRequestHeader } from './messages.ts'
import type { PeerLinkState } from './peer.ts'
import {
  type AbdOperation,
  type AbdOutbox,
  type AbdQuorumRound,
  type AbdState,
  bitmaskHasMember,
  type MemberBitmask,
  singleMemberBitmask,
} from './state.ts'

/** A peer counts as fast if its delay is within this factor and margin of the time that a majority needs. */
const FAST_FACTOR = 1.25
const FAST_MARGIN_MS = 1
/** A query goes to all members once it has waited this many times the expected delay, plus the margin. */
const WIDEN_FACTOR = 2
const WIDEN_MARGIN_MS = 2
/**
 * The bytes that a request counts towards `inFlightBytesMax` in addition to its keys and values. This bounds
 * the number of requests in flight.
 */
const REQUEST_OVERHEAD_BYTES = 1024
/** Rounds count from 1, so this number in a header marks a probe. */
export const PROBE_ROUND = 0
const NO_MEMBERS: MemberBitmask = 0

export function openRound(
  abd: AbdState,
  phase: AbdQuorumRound['phase'],
  operations: AbdOperation[],
  givesUpAtMs: number,
): AbdQuorumRound {
  const serials = new Array<number>(abd.memberCount).fill(0)
  const round = {
    number: ++abd.lastRound,
    phase,
    operations,
    replied: NO_MEMBERS,
    serials,
    widensAtMs: 0,
    givesUpAtMs,
  }
  abd.rounds.set(round.number, round)
  return round
}

export function closeRound(abd: AbdState, round: AbdQuorumRound): void {
  abd.rounds.delete(round.number)
  abd.ownAcks.delete(round)
}

/** Sends a query to as many peers as a majority needs. If too few of them are available, it asks all. */
export function queryFastestPeers(abd: AbdState, round: AbdQuorumRound, out: AbdOutbox): void {
  const { peers, nowMs } = abd
  const needed = abd.majority - 1
  const expectedMs = peers.map((peer) => peer.delayMs(nowMs)).sort((a, b) => a - b)[needed - 1] ?? 0
  if (expectedMs === Number.POSITIVE_INFINITY) return sendRoundToPendingPeers(abd, round, out)
  const fast = peers.filter((peer) => peer.delayMs(nowMs) <= FAST_FACTOR * expectedMs + FAST_MARGIN_MS)
  round.widensAtMs = nowMs + WIDEN_FACTOR * expectedMs + WIDEN_MARGIN_MS
  sendRound(abd, round, fast.slice(0, needed), out)
}

/**
 * Sends a round's request to each peer that has room for it, unless that peer has replied or may still reply.
 * So a request is repeated only if it is known to be lost, and a slow link gets no duplicates.
 */
export function sendRoundToPendingPeers(abd: AbdState, round: AbdQuorumRound, out: AbdOutbox): void {
  const isDue = (peer: PeerLinkState) =>
    !bitmaskHasMember(round.replied, peer.member) &&
    !peer.isFull &&
    peer.hasEnded(round.serials[peer.member] ?? 0)
  sendRound(abd, round, abd.peers.filter(isDue), out)
}

/** Probes the peers that got no query for a while. An answer shows a peer's speed, and what was lost. */
export function probeIdlePeers(abd: AbdState, out: AbdOutbox): void {
  for (const peer of abd.peers) {
    if (!peer.needsProbe(abd.nowMs)) continue
    const request: AbdRequest = { type: 'query', header: nextHeader(abd, PROBE_ROUND), items: [] }
    peer.onSent(request, 0)
    out.send(peer.member, request)
  }
}

function sendRound(
  abd: AbdState,
  round: AbdQuorumRound,
  peers: readonly PeerLinkState[],
  out: AbdOutbox,
): void {
  if (peers.length === 0) return
  const header = nextHeader(abd, round.number)
  // A peer that already holds some of the registers gets a request without them. All others share one.
  const holders = round.phase === 'store' ? holdersOfAny(round) : NO_MEMBERS
  let shared: SizedRequest | null = null
  for (const peer of peers) {
    let sized: SizedRequest
    if (bitmaskHasMember(holders, peer.member))
      sized = buildStoreRequest(round, header, singleMemberBitmask(peer.member))
    else {
      shared ??=
        round.phase === 'query'
          ? buildQueryRequest(round, header)
          : buildStoreRequest(round, header, NO_MEMBERS)
      sized = shared
    }
    const { request, bytes } = sized
    if (request.items.length === 0) continue
    round.serials[peer.member] = header.serial
    peer.onSent(request, bytes)
    out.send(peer.member, request)
  }
}

interface SizedRequest {
  readonly request: AbdRequest
  readonly bytes: number
}

function buildQueryRequest({ operations }: AbdQuorumRound, header: EchoedRequestHeader): SizedRequest {
  let bytes = REQUEST_OVERHEAD_BYTES
  const items = operations.map(({ key, isWrite, register }) => {
    bytes += key.length
    return { key, knownTag: isWrite ? null : register.tag }
  })
  return { request: { type: 'query', header, items }, bytes }
}

/** Returns the request to store the registers of a round, without those that the receiver holds. */
function buildStoreRequest(
  { operations }: AbdQuorumRound,
  header: EchoedRequestHeader,
  receiver: MemberBitmask,
): SizedRequest {
  let bytes = REQUEST_OVERHEAD_BYTES
  const items: KeyedRegister[] = []
  for (const { key, register, holders } of operations) {
    if ((holders & receiver) !== 0) continue
    items.push({ key, register })
    bytes += key.length + (register.value?.length ?? 0)
  }
  return { request: { type: 'store', header, items }, bytes }
}

const holdersOfAny = ({ operations }: AbdQuorumRound): MemberBitmask =>
  operations.reduce((all, { holders }) => all | holders, NO_MEMBERS)

const nextHeader = (abd: AbdState, round: number): EchoedRequestHeader => ({
  incarnation: abd.incarnation,
  round,
  serial: ++abd.lastSerial,
  sentAtMs: abd.nowMs,
})
