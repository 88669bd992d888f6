/** Asks all data servers for their status, for the command line. It is not part of the client's package. */

import { formatAddress } from '../protocol/address.ts'
import type { ServerToClientMessage } from '../protocol/client-messages.ts'
import { parseJsonWithSchema } from '../protocol/json.ts'
import { ticketReplyCaSchema, ticketReplyGrantsSchema, userTicketSchema } from '../protocol/ticket.ts'
import { nodeTimers } from '../transport/node-timers.ts'
import { toBootstrapPeer } from './bootstrap-peers.ts'
import { addressesOf, type ConnectOptions, createTransportOpener } from './connect.ts'
import { toServerStatus } from './results.ts'
import { mayStillAnswer, readMap, Survey, type SurveyedServer, type SurveyOptions } from './survey.ts'

interface StatusSurveyOptions extends SurveyOptions {
  /** Whether to ask each server for the user's `UserTicket` too. Default: false. */
  readonly wantsTicket?: boolean
  /** Ends the wait early. Default: it ends when no further answer can come. */
  readonly isEnough?: (servers: readonly SurveyedServer[]) => boolean
}

/** A request for a status is repeated after this long. */
const RETRY_MS = 250
/** The ids of the two requests. Both are answered by a `status-reply`, so only the id tells them apart. */
const CALLS = { ticket: 1, status: 2 } as const

/**
 * Asks the `servers`, and the other servers in their maps, for their status, until each answers or refuses.
 * It works even if all chains are down.
 */
export async function askServersForStatus(
  connectOptions: ConnectOptions & { readonly timeoutMs: number },
  { wantsTicket = false, isEnough, ...overrides }: Partial<StatusSurveyOptions> = {},
): Promise<readonly SurveyedServer[]> {
  const { servers, transport = 'tcp', timeoutMs, clusterId } = connectOptions
  const hasAddresses = transport === 'tcp'
  const options = { timeoutMs, clusterId, ...overrides }
  const ticketRequests = wantsTicket ? [{ type: 'ticket-request', call: CALLS.ticket } as const] : []
  const survey = new Survey(
    [...ticketRequests, { type: 'status-request', call: CALLS.status }],
    options,
    (message, server) => readAnswer(message, server, options),
  )
  const peers = hasAddresses ? addressesOf(servers) : new Map(servers.map((id) => [id, null]))
  const open = createTransportOpener(connectOptions)
  const retryTimer = nodeTimers.every(RETRY_MS, () => survey.askAgain())
  /** Adds the servers that an answer names to the survey, and returns whether the survey is over. */
  const onChange = ({ map }: SurveyedServer) => {
    if (isEnough?.(survey.all)) return true
    for (const [id, address] of Object.entries(map?.addresses ?? {}))
      if (hasAddresses) survey.add(toBootstrapPeer(formatAddress(address)), address)
      else survey.add(id, null)
    return !survey.all.some(mayStillAnswer)
  }
  await survey.run(peers, open, onChange).finally(() => retryTimer.cancel())
  return survey.all
}

/** Returns what a message says about its sender: its ticket, its status, or its map. */
function readAnswer(
  message: ServerToClientMessage,
  server: SurveyedServer,
  options: SurveyOptions,
): Partial<SurveyedServer> {
  // A map marks its server as `answered`. So ignore the map until the status has arrived.
  if (message.type !== 'status-reply') return server.status === null ? {} : readMap(message, server)
  const { json } = message
  if (message.call === CALLS.ticket)
    return {
      ticket: parseJsonWithSchema(userTicketSchema, json),
      ca: parseJsonWithSchema(ticketReplyCaSchema, json)?.ca,
      grantedPrefixes: parseJsonWithSchema(ticketReplyGrantsSchema, json)?.grants.map(({ prefix }) => prefix),
    }
  const { status, error } = toServerStatus(server.address, { type: 'status', json })
  if (status === null) return { error: error.message }
  const { clusterId = status.clusterId } = options
  if (status.clusterId === clusterId) return { status }
  const reason = `${server.address} belongs to cluster "${status.clusterId}", not to "${clusterId}"`
  return { state: 'refused', error: reason }
}
