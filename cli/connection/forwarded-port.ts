/**
 * Lets a command work through one forwarded port, such as that of `kubectl port-forward` or `ssh -L`. The
 * cluster's processes advertise addresses that this machine does not reach, so the server behind the port
 * connects to them for us.
 */

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { surveyServers } from '../../client/connect.ts'
import { parseStoreUrl } from '../../client/url.ts'
import { formatAddress, parseHostPort } from '../../protocol/address.ts'
import type { Address } from '../../protocol/transport.ts'
import { dialRoute, dialSocket } from '../../transport/dial-socket.ts'
import { openTcpClientTransport } from '../../transport/tcp-outbound.ts'
import { TUNNEL_ID_PREFIX, Tunnel } from '../../transport/tunnel.ts'
import { type ClusterTarget, nativePortCredentials, toConnectOptions } from './target.ts'

const SURVEY_TIMEOUT_MS = 3000
const DIRECT_CONNECT_TIMEOUT_MS = 1500

/** The transport's name for the server behind the forwarded port. No server's id begins with `@`. */
const FORWARDED_PEER = '@forwarded'

const routeChoices = new Map<string, Promise<void>>()

/**
 * Sends all later TLS connections of this process through a forwarded port, if the target is one. That is so
 * if the target has only one address, no server advertises that address, and no advertised address can be
 * reached. The decision is made once for each address.
 */
export function useForwardedPortIfNeeded(target: ClusterTarget): Promise<void> {
  const { profile } = target
  const [given, ...others] = profile === null ? target.servers : parseStoreUrl(profile.url).servers
  if (given === undefined || others.length > 0 || target.nativeTls === null || target.transport !== 'tcp')
    return Promise.resolve()
  const choice = routeChoices.get(given) ?? chooseRoute(target, given)
  routeChoices.set(given, choice)
  return choice
}

/** Sets `dialRoute` to tunnel through the address `given`, if that address is a forwarded port. */
async function chooseRoute(target: ClusterTarget, given: string): Promise<void> {
  // A profile knows the advertised addresses, which saves a login.
  const known = target.profile?.servers.filter((address) => address !== given) ?? []
  if (await reachesAny(known.flatMap((address) => parseHostPort(address) ?? []))) return
  const options = toConnectOptions({ ...target, servers: [given] })
  const [map] = (await surveyServers(options, Math.min(SURVEY_TIMEOUT_MS, target.timeoutMs))).values()
  const advertised = Object.values(map?.addresses ?? {})
  const forwarded = parseHostPort(given)
  if (forwarded === null || advertised.length === 0 || advertised.map(formatAddress).includes(given)) return
  if (await reachesAny(advertised)) return
  dialRoute.open = (address) =>
    formatAddress(address) === given ? undefined : openTunnel(target, { forwarded, address })
}

async function reachesAny(addresses: readonly Address[]): Promise<boolean> {
  const sockets = addresses.map((address) => dialSocket(address, null))
  const signal = AbortSignal.timeout(DIRECT_CONNECT_TIMEOUT_MS)
  const connects = sockets.map((socket) => once(socket, 'connect', { signal }))
  const isReached = await Promise.any(connects).then(
    () => true,
    () => false,
  )
  for (const socket of sockets) socket.on('error', () => {}).destroy()
  return isReached
}

function openTunnel(
  target: ClusterTarget,
  { forwarded, address }: Record<'forwarded' | 'address', Address>,
): Tunnel {
  const credentials = nativePortCredentials(target)
  const tunnel = new Tunnel((payload) => transport.send(FORWARDED_PEER, payload))
  tunnel.allowHalfOpen = false // as with a socket, both directions close when the other side ends
  const transport = openTcpClientTransport({
    self: TUNNEL_ID_PREFIX + randomBytes(8).toString('hex'),
    cluster: target.cluster,
    ...(credentials && { credentials }),
    ...(target.nativeTls && { tls: target.nativeTls }),
    events: {
      onPayload: (_, payload) => tunnel.onPayload(payload),
      onDown: (_, reason) => void tunnel.destroy(new Error(reason)),
    },
  })
  transport.setAddress(FORWARDED_PEER, forwarded)
  // The first payload tells the server where to connect.
  transport.send(FORWARDED_PEER, Buffer.from(formatAddress(address)))
  return tunnel.once('close', () => void transport.close())
}
