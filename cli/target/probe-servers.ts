/** Asks data servers for their state one by one. This also works if none of them serves. */

import { randomBytes } from 'node:crypto'
import { type Refusal, Refusals } from '../../client/refusals.ts'
import { toServerStatus } from '../../client/results.ts'
import { formatAddress } from '../../protocol/address.ts'
import type { ServerToClientMessage } from '../../protocol/client-messages.ts'
import type { ClusterMap } from '../../protocol/cluster.ts'
import { decodeServerToClientBatch, encodeClientBatch } from '../../protocol/codec/client-codec.ts'
import { parseJsonWithSchema } from '../../protocol/json.ts'
import type { DataServerStatus } from '../../protocol/status.ts'
import { type AdminTicket, adminTicketSchema, ticketReplyCaSchema } from '../../protocol/ticket.ts'
import type { Transport } from '../../protocol/transport.ts'
import { openClientTransport } from '../../transport/open-client.ts'
import { UsageError } from '../options/parse-values.ts'
import { parseAddress } from '../options/shared-options.ts'
import { type ClusterTarget, nativePortCredentials } from './target.ts'

/** One server that was asked. */
export interface ServerProbeResult {
  /** `host:port`, or the server's id over nats. */
  readonly address: string
  /** The server's status, or null if it has not answered. */
  readonly status: DataServerStatus | null
  readonly map: ClusterMap | null
  /** The user's ticket, if it was asked for. */
  readonly ticket: AdminTicket | null
  /** The CA that the server has named with the ticket. */
  readonly ca?: string | undefined
  /** The reason why it has not answered, if that is known. */
  readonly error: string
  /** `down`: a connection has failed. `refused`: it does not accept our login, or is of another cluster. */
  readonly state: 'waiting' | 'down' | 'refused' | 'answered'
  /** Absent unless it has refused the connection. */
  readonly refusal?: Refusal
}

type Pending = { -readonly [Field in keyof ServerProbeResult]: ServerProbeResult[Field] }

interface AskOptions {
  readonly wantsTicket?: boolean
  /** Ends the wait early. Default: it ends when no further answer can come. */
  readonly isEnough?: (asked: readonly ServerProbeResult[]) => boolean
}

const AGAIN_MS = 250
/** The numbers of the requests. A server answers in this order, so the map comes last. */
const CALLS = { ticket: 1, status: 2, map: 3 } as const

/**
 * Asks the servers of a target, and the other servers that they know. Resolves when all have answered, or at
 * the target's timeout.
 */
export async function probeServers(
  target: ClusterTarget,
  options: AskOptions = {},
): Promise<readonly ServerProbeResult[]> {
  const isTcp = target.transport === 'tcp'
  /** Servers by the name that the transport uses. */
  const asked = new Map<string, Pending>()
  const transport = await open(target, asked, () => onNews())
  const isOpen = ({ state }: ServerProbeResult) => state === 'waiting' || state === 'down'
  const ask = (peer: string) => transport.send(peer, requests(options.wantsTicket ?? false))
  const add = (address: string) => {
    const peer = isTcp ? `@${address}` : address
    if (asked.has(peer)) return
    if (isTcp) transport.setAddress(peer, toAddress(address))
    asked.set(peer, { address, status: null, map: null, ticket: null, error: 'no answer', state: 'waiting' })
    ask(peer)
  }
  let end = () => {}
  const ended = new Promise<void>((resolve) => {
    end = resolve
  })
  const onNews = () => {
    if (options.isEnough?.([...asked.values()])) return end()
    for (const { map } of [...asked.values()])
      if (map !== null) serverAddressesInClusterMap(map, isTcp).forEach(add)
    if (![...asked.values()].some(isOpen)) end()
  }
  const deadline = setTimeout(end, target.timeoutMs)
  const again = setInterval(() => {
    for (const [peer, one] of asked) if (isOpen(one)) ask(peer)
  }, AGAIN_MS)
  try {
    target.servers.forEach(add)
    onNews()
    await ended
    return [...asked.values()]
  } finally {
    clearTimeout(deadline)
    clearInterval(again)
    await transport.close()
  }
}

/** Collects the refusals of the servers that were asked. */
export function refusalsAmong(asked: readonly ServerProbeResult[]): Refusals {
  const refusals = new Refusals(asked.map(({ address }) => address))
  for (const { address, refusal } of asked) if (refusal !== undefined) refusals.add(address, refusal)
  return refusals
}

/** Returns the addresses of all servers in a map, or their ids over nats. */
export const serverAddressesInClusterMap = ({ addresses }: ClusterMap, isTcp: boolean): string[] =>
  isTcp ? Object.values(addresses).map(formatAddress) : Object.keys(addresses)

function toAddress(address: string) {
  try {
    return parseAddress(address, 'server')
  } catch (error) {
    throw new UsageError((error as Error).message)
  }
}

/** Encodes the requests. Each server needs its own copy, because the transport keeps the buffer. */
const requests = (wantsTicket: boolean) =>
  encodeClientBatch([
    ...(wantsTicket ? [{ type: 'ticket-request', call: CALLS.ticket } as const] : []),
    { type: 'status-request', call: CALLS.status },
    { type: 'map-request', call: CALLS.map },
  ])

function open(
  target: ClusterTarget,
  asked: ReadonlyMap<string, Pending>,
  onNews: () => void,
): Promise<Transport> {
  const { transport, cluster, nativeTls: tls } = target
  const credentials = nativePortCredentials(target)
  const update = (peer: string, change: (one: Pending) => void) => {
    const one = asked.get(peer)
    if (one === undefined || one.state === 'answered' || one.state === 'refused') return
    change(one)
    onNews()
  }
  return openClientTransport({
    transport,
    cluster,
    self: `client-${randomBytes(8).toString('hex')}`,
    ...(credentials && { credentials }),
    ...(tls && transport === 'tcp' && { tls }),
    events: {
      onPayload: (from, payload) => {
        for (const message of decodeServerToClientBatch(payload))
          update(from, (one) => onMessage(target, one, message))
      },
      onRefused: (peer, reason, code, isProved = false) =>
        update(peer, (one) =>
          Object.assign(one, { state: 'refused', error: reason, refusal: { reason, code, isProved } }),
        ),
      onDown: (peer, error) => update(peer, (one) => Object.assign(one, { state: 'down', error })),
    },
  })
}

function onMessage({ clusterId }: ClusterTarget, one: Pending, message: ServerToClientMessage): void {
  if (message.type === 'map-reply' && one.status !== null) {
    one.map = message.map
    one.state = 'answered'
  }
  if (message.type !== 'status-reply') return
  if (message.call === CALLS.ticket) {
    one.ticket = parseJsonWithSchema(adminTicketSchema, message.json)
    one.ca = parseJsonWithSchema(ticketReplyCaSchema, message.json)?.ca
    return
  }
  const { status, error } = toServerStatus(one.address, { type: 'status', json: message.json })
  if (status === null) one.error = error.message
  else if (clusterId === undefined || status.clusterId === clusterId) one.status = status
  else {
    one.error = `${one.address} belongs to cluster "${status.clusterId}", not to "${clusterId}"`
    one.state = 'refused'
  }
}
