import { describe, expect, onTestFinished, test } from 'vitest'
import { openTarget } from '../../compare/load/open-target.ts'
import type { Target, WireOperation } from '../../compare/load/target.ts'
import { listenBare } from '../../compare/yardsticks/bare-socket.ts'
import type { ClientMessage, ServerMessage } from '../../protocol/client-messages.ts'
import { decodeClientBatch, encodeServerBatch } from '../../protocol/codec/client-codec.ts'
import { encodeFrame } from '../../protocol/frame.ts'
import { asChainId, asEpoch, asIncarnation, asSeq, asServerId } from '../../protocol/ids.ts'
import { evenSlotRanges } from '../../protocol/slots.ts'

type Asked = ClientMessage & { type: 'read' | 'write' }

/** One server that is alone in each of its chains. `answer` may refuse a request; else it went well. */
async function startServer(
  chainCount: number,
  answer: (message: Asked) => ServerMessage | null = () => null,
) {
  const heard: Asked[] = []
  const member = { server: asServerId('bare'), incarnation: asIncarnation(1), serving: true, leaving: false }
  const chains = evenSlotRanges(chainCount).map((range, i) => ({
    chain: asChainId(`c${i}`),
    epoch: asEpoch(1),
    members: [member],
    joining: null,
    slots: [range],
  }))
  const reply = (message: ClientMessage): ServerMessage => {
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
    (send) => (payload) => send(encodeFrame(encodeServerBatch(decodeClientBatch(payload).map(reply)))),
  )
  const servers = ['127.0.0.1:1', `127.0.0.1:${port}`] // nobody listens at the first
  const how = { transport: 'tcp', reads: 'spread', consistency: 'strong' } as const
  const target = await openTarget({ kind: 'catenary', servers, ...how })
  onTestFinished(async () => {
    await target.close()
    server.close()
  })
  return { heard, target }
}

function wentWell({ type, call, command }: Asked): ServerMessage {
  const at = asSeq(7)
  if (type === 'write')
    return { type: 'write-reply', call, result: { type: 'written', version: at, number: null } }
  const found = { values: [], committed: true, at }
  const isScan = command.type === 'scan'
  return {
    type: 'read-reply',
    call,
    result: isScan ? { type: 'page', keys: [], more: false, ...found } : { type: 'values', ...found },
  }
}

const ask = (target: Target, ...operations: WireOperation[]) =>
  Promise.all(
    operations.map((operation) => new Promise<string | null>((done) => target.submit(operation, done))),
  )

const read = (key: string): WireOperation => ({ type: 'read', key })
const update = (key: string): WireOperation => ({ type: 'update', key, value: new Uint8Array(3) })

describe('a load on the store', () => {
  test('is that of its own client: writes have numbers in a session of their chain', async () => {
    const { heard, target } = await startServer(1)
    expect(await ask(target, update('a'), update('b'), read('a'))).toEqual([null, null, null])
    const writes = heard.flatMap((message) => (message.type === 'write' ? [message] : []))
    expect(writes.map(({ command }) => command.type)).toEqual(['open-session', 'put', 'put'])
    expect(writes.map(({ identity }) => identity?.requestNumber)).toEqual([undefined, 1, 2])
  })

  test('keys go to the chains of their slots, scans to all chains', async () => {
    const { heard, target } = await startServer(2)
    const keys = Array.from({ length: 20 }, (_, i) => `user${i}`)
    expect(new Set(await ask(target, ...keys.map(read), ...keys.map(update)))).toEqual(new Set([null]))
    expect(new Set(heard.map(({ chain }) => chain))).toEqual(new Set(['c0', 'c1']))
    expect(await ask(target, { type: 'scan', key: 'user5', limit: 3 })).toEqual([null])
    const scans = heard.filter(({ command }) => command.type === 'scan')
    expect(scans.map(({ chain }) => chain).sort()).toEqual(['c0', 'c1'])
    expect(scans[0]?.command).toEqual({ type: 'scan', prefix: '', after: 'user4\xff', limit: 3 })
  })

  test('what a server refuses is an error', async () => {
    const failure = { type: 'failure', code: 'BAD_ARGUMENT', message: 'as told' } as const
    const { target } = await startServer(1, ({ call }) => ({ type: 'failed', call, failure, map: null }))
    expect(await ask(target, read('a'))).toEqual([expect.stringContaining('as told')])
  })
})
