/** Asks data servers for their state one by one. This also works if none of them serves. */

import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { statusOf } from '../../client/results.ts'
import { addressText } from '../../protocol/address.ts'
import type { ClusterMap } from '../../protocol/cluster.ts'
import { decodeServerBatch, encodeClientBatch } from '../../protocol/codec/client-codec.ts'
import type { DataServerStatus } from '../../protocol/status.ts'
import type { Transport } from '../../protocol/transport.ts'
import { openClientTransport } from '../../transport/open-client.ts'
import { parseAddress } from '../options.ts'
import { credentialsFor, type StoreArguments } from '../store.ts'
import { tlsOf } from '../tls-options.ts'

/** One server that was asked. */
export interface Asked {
  /** `host:port`, or the server's id over nats. */
  readonly address: string
  /** The server's status, or null if it has not answered. */
  readonly status: DataServerStatus | null
  /** The reason why it has not answered, if that is known. */
  readonly error: string
}

type Pending = { -readonly [Field in keyof Asked]: Asked[Field] } & { map: ClusterMap | null }

const AGAIN_MS = 250

/**
 * Asks these servers, and the other servers that they know. Resolves when all have answered, or at the
 * timeout.
 */
export async function askServers(
  args: StoreArguments,
  addresses: readonly string[],
  timeoutMs: number,
): Promise<readonly Asked[]> {
  const isTcp = args.transport === 'tcp'
  /** Servers by the name that the transport uses. */
  const asked = new Map<string, Pending>()
  const transport = await open(args, asked)
  const add = (address: string) => {
    const peer = isTcp ? `@${address}` : address
    if (asked.has(peer)) return
    if (isTcp) transport.setAddress(peer, parseAddress(address, 'server'))
    asked.set(peer, { address, status: null, error: 'no answer', map: null })
  }
  try {
    for (const address of addresses) add(address)
    for (const untilMs = performance.now() + timeoutMs; ; await sleep(AGAIN_MS)) {
      for (const { map } of [...asked.values()]) {
        for (const [id, { host, port }] of Object.entries(map?.addresses ?? {}))
          add(isTcp ? addressText({ host, port }) : id)
      }
      const silent = [...asked].filter(([, { status, map }]) => status === null || map === null)
      if (silent.length === 0 || performance.now() > untilMs) return [...asked.values()]
      for (const [peer] of silent) transport.send(peer, requests())
    }
  } finally {
    await transport.close()
  }
}

/**
 * Encodes a status request and a cluster map request. Each server needs its own copy, because the transport
 * keeps the buffer that it is given.
 */
const requests = () =>
  encodeClientBatch([
    { type: 'status-request', call: 1 },
    { type: 'map-request', call: 2 },
  ])

function open(args: StoreArguments, asked: ReadonlyMap<string, Pending>): Promise<Transport> {
  const { transport, cluster } = args
  const { user, password } = credentialsFor(args)
  const tls = tlsOf(args)
  return openClientTransport({
    transport,
    cluster,
    self: `client-${randomBytes(8).toString('hex')}`,
    ...(user !== undefined && password !== undefined && { credentials: { user, password } }),
    ...(tls && transport === 'tcp' && { tls }),
    events: {
      onPayload: (from, payload) => {
        const one = asked.get(from)
        if (one === undefined) return
        for (const message of decodeServerBatch(payload)) {
          if (message.type === 'map-reply') one.map = message.map
          if (message.type !== 'status-reply') continue
          const { status, error } = statusOf(one.address, { type: 'status', json: message.json })
          one.status = status
          if (error !== null) one.error = error.message
        }
      },
      onDown: (peer, reason) => {
        const one = asked.get(peer)
        if (one !== undefined) one.error = reason
      },
    },
  })
}
