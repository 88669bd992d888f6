import { resolveWildcard } from '../protocol/address.ts'
import type { ServerToClientMessage } from '../protocol/client-messages.ts'
import type { Address } from '../protocol/transport.ts'

/** Replaces hosts such as 0.0.0.0 in a message's cluster map by the host at which we reached the sender. */
export function resolveWildcardsInMap(
  message: ServerToClientMessage,
  sender: Address | null | undefined,
): ServerToClientMessage {
  if ((message.type !== 'map-reply' && message.type !== 'failed') || message.map === null) return message
  const addresses = Object.entries(message.map.addresses).map(
    ([server, address]) => [server, resolveWildcard(address, sender)] as const,
  )
  return { ...message, map: { ...message.map, addresses: Object.fromEntries(addresses) } }
}
