import { onTestFinished } from 'vitest'
import type { ClientToServerMessage, ServerToClientMessage } from '../../../../protocol/client-messages.ts'
import { decodeClientBatch, encodeServerToClientBatch } from '../../../../protocol/codec/client-codec.ts'
import { encodeFrame } from '../../../../protocol/frame.ts'
import { asChainId, asEpoch, asIncarnation, asSeq, asServerId } from '../../../../protocol/ids.ts'
import { splitSlotsEvenly } from '../../../../protocol/slots.ts'
import { listenBare } from './bare-socket.ts'

type Asked = ClientToServerMessage & { type: 'read' | 'write' }

/**
 * Starts a fake server that is the only member of each of its chains. Every request succeeds unless `answer`
 * refuses it.
 */
export async function startFakeServer(
  chainCount: number,
  answer: (message: Asked) => ServerToClientMessage | null = () => null,
) {
  const heard: Asked[] = []
  const member = { server: asServerId('bare'), incarnation: asIncarnation(1), serving: true, leaving: false }
  const chains = splitSlotsEvenly(chainCount).map((range, i) => ({
    chain: asChainId(`c${i}`),
    epoch: asEpoch(1),
    members: [member],
    joining: null,
    slots: [range],
  }))
  const reply = (message: ClientToServerMessage): ServerToClientMessage => {
    const { call } = message
    if (message.type === 'map-request') {
      const addresses = { [member.server]: { host: '127.0.0.1', port, zone: '' } }
      return { type: 'map-reply', call, map: { clusterId: 'x', chains, addresses } }
    }
    if (message.type !== 'read' && message.type !== 'write') throw new Error(`a load sent ${message.type}`)
    heard.push(message)
    return answer(message) ?? wentWell(message)
  }
  const { port, server } = await listenBare(
    (send) => (payload) =>
      send(encodeFrame(encodeServerToClientBatch(decodeClientBatch(payload).map(reply)))),
  )
  const servers = ['127.0.0.1:1', `127.0.0.1:${port}`] // the first address is unreachable
  const how = { reads: 'spread', consistency: 'strong' } as const
  onTestFinished(() => void server.close())
  return { heard, spec: { kind: 'catenary', connect: { servers }, ...how } as const }
}

function wentWell({ type, call, command }: Asked): ServerToClientMessage {
  const at = asSeq(7)
  if (type === 'write')
    return { type: 'write-reply', call, result: { type: 'written', version: at, number: null } }
  if (command.type === 'get')
    return { type: 'read-reply', call, result: { type: 'values', values: [null], committed: true, at } }
  const emptyPage = { type: 'page', keys: [], values: [], more: false, committed: true, at } as const
  return { type: 'read-reply', call, result: emptyPage }
}
