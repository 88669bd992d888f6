/**
 * Requests of the native protocol must share the event loop fairly, even if they are queued and run
 * later. These tests count units of work, not time.
 */

import { expect, onTestFinished, test } from 'vitest'
import { UNRESTRICTED_PRINCIPAL } from '../../../protocol/access.ts'
import type { ClientToServerMessage, ServerToClientMessage } from '../../../protocol/client-messages.ts'
import { decodeServerToClientBatch, encodeClientPayloads } from '../../../protocol/codec/client-codec.ts'
import { STRONG_READ_OPTIONS } from '../../../protocol/commands.ts'
import { asChainId, asEpoch, asIncarnation, asKey, asServerId } from '../../../protocol/ids.ts'
import { ALL_SLOTS } from '../../../protocol/slots.ts'
import { DataServer } from '../../../server/data/data-server.ts'
import { QUEUED_MS_MAX } from '../../../server/data/network/client-input.ts'
import { CRAQ } from '../../support/protocols.ts'
import { environmentWithoutDisk } from '../../support/solo-server.ts'

const [id, chain, key, incarnation] = [asServerId('n1'), asChainId('c0'), asKey('k'), asIncarnation(1)]
/** No test needs more iterations than this to finish its work. */
const ITERATIONS_MAX = 200
/** Each script takes longer than the 20 ms that all client work may take in one iteration. */
const SCRIPT_MS = 70
const unexpected = (error: unknown) => {
  throw error
}

/** The bytes of the script hold the number of its call, so that the server can record which one ran. */
const script = (call: number, bytes = 1) =>
  ({ type: 'call', keys: [key], payload: new Uint8Array(bytes).fill(call) }) as const
const writeRequest = (call: number, bytes = 1): ClientToServerMessage => ({
  type: 'write',
  call,
  chain,
  identity: null,
  command: script(call, bytes),
})
const readRequest = (call: number): ClientToServerMessage => ({
  type: 'read',
  call,
  chain,
  command: script(call),
  options: STRONG_READ_OPTIONS,
})
const numbers = (count: number) => Array.from({ length: count }, (_, i) => i)
/** The result of `iterateToEnd` if each iteration runs one script, in order: `[[0], [1], ...]`. */
const oneInEach = (count: number) => numbers(count).map((i) => [i])

/** Starts a chain of one server. Each script advances its fake clock by `SCRIPT_MS`. */
async function startServer() {
  const clock = { ms: 1000, nowMs: () => clock.ms, wallMs: 0, wokeAtMs: Number.NEGATIVE_INFINITY }
  const iterationEnds: (() => void)[] = []
  const ran: number[] = []
  const replies: { to: string; type: ServerToClientMessage['type'] }[] = []
  const linkEvents: string[] = []
  const server = new DataServer(
    {
      id,
      incarnation,
      clusterId: 'c',
      fsync: 'never',
      protocol: CRAQ,
      onReport: () => {},
      onStorageFailed: unexpected,
      programRunner: ({ payload }) => {
        clock.ms += SCRIPT_MS
        ran.push(payload[0] ?? expect.fail('the script is empty'))
        return { writes: [], reply: new Uint8Array(0) }
      },
    },
    { ...environmentWithoutDisk(unexpected), clock, atIterationEnd: (end) => iterationEnds.push(end) },
  )
  onTestFinished(() => server.stop())
  server.listen(
    {
      toClient: (to, messages) => {
        for (const one of messages)
          for (const { type } of one instanceof Uint8Array ? decodeServerToClientBatch(one) : [one])
            replies.push({ to, type })
        return true
      },
      setPaused: (client, isPaused) => linkEvents.push(`${client} ${isPaused ? 'paused' : 'resumed'}`),
      refuse: (client) => linkEvents.push(`${client} refused`),
      toServer() {},
      flush() {},
      setAddress() {},
      close: async () => {},
    },
    null,
  )
  server.renewLease(Number.MAX_SAFE_INTEGER)

  const members = [{ server: id, incarnation, serving: true, leaving: false }]
  const config = { chain, members, joining: null, slots: ALL_SLOTS }
  const configure = (epoch: number, overrides: object = {}) =>
    server.learnConfig({ ...config, epoch: asEpoch(epoch), ...overrides })
  /** Ends one iteration of the event loop, and returns the call numbers of the scripts that ran in it. */
  const iterate = () => {
    for (const end of iterationEnds.splice(0)) end()
    return ran.splice(0)
  }
  /** Ends iterations until all work is done. Returns the call numbers for each one that ran a script. */
  const iterateToEnd = () =>
    numbers(ITERATIONS_MAX)
      .map(iterate)
      .filter(({ length }) => length > 0)
  const send = (client: string, messages: readonly ClientToServerMessage[]) => {
    for (const payload of encodeClientPayloads(messages))
      server.incoming.onPayload(client, payload, UNRESTRICTED_PRINCIPAL)
  }

  await configure(1)
  iterate()
  return { server, clock, configure, send, iterate, iterateToEnd, replies, linkEvents }
}

test('30 scripts in one payload run one in each iteration, in their order', async () => {
  const { send, iterateToEnd } = await startServer()
  send(
    'a',
    numbers(30).map((call) => writeRequest(call)),
  )
  expect(iterateToEnd()).toEqual(oneInEach(30))
})

test('30 scripts of 30 clients run one in each iteration', async () => {
  const { send, iterateToEnd } = await startServer()
  for (const call of numbers(30)) send(`client${call}`, [writeRequest(call)])
  expect(iterateToEnd()).toEqual(oneInEach(30))
})

test('another client is answered before the next script runs', async () => {
  const { send, iterate, replies } = await startServer()
  // The scheduler first sees a short request of b.
  send('b', [{ type: 'map-request', call: 0 }])
  send('a', numbers(30).map(readRequest))
  expect(iterate(), 'only the first script has run').toEqual([0])
  // 29 scripts of a are waiting. The next iteration answers this read of b, and runs no script.
  send('b', [
    { type: 'read', call: 1, chain, command: { type: 'get', keys: [key] }, options: STRONG_READ_OPTIONS },
  ])
  expect(iterate()).toEqual([])
  expect(replies.at(-1)).toEqual({ to: 'b', type: 'read-reply' })
})

test('reads that have waited for one barrier are not answered all at once', async () => {
  const { server, send, iterateToEnd } = await startServer()
  server.dropLease() // so each read must wait for a barrier
  send('a', numbers(30).map(readRequest))
  expect(iterateToEnd()).toEqual(oneInEach(30))
})

test('a read that waits for the scheduler is not answered by a replica that is no longer a member', async () => {
  const { server, send, iterate, iterateToEnd, replies } = await startServer()
  server.dropLease() // so each read must wait for a barrier
  send('a', numbers(3).map(readRequest))
  // Within two iterations the barrier passes and the first read runs. The other two wait for the scheduler.
  expect([iterate(), iterate()].flat()).toEqual([0])
  server.loseSession()
  expect(iterateToEnd()).toEqual([])
  expect(replies.map(({ type }) => type)).toEqual(['read-reply', 'failed', 'failed'])
})

test('writes that a new epoch releases run one at a time, and before newer ones', async () => {
  const { configure, send, iterate, iterateToEnd } = await startServer()
  // A yielding head holds new writes back until the next epoch.
  await configure(2, { yielding: true })
  send(
    'a',
    numbers(29).map((call) => writeRequest(call)),
  )
  expect(iterate()).toEqual([])
  await configure(3)
  send('a', [writeRequest(29)])
  expect(iterateToEnd()).toEqual(oneInEach(30))
})

test('the link of a client with many waiting requests is paused until they have run', async () => {
  const { send, iterateToEnd, linkEvents } = await startServer()
  // A link is paused while more than 256 KiB of its requests wait.
  for (const call of numbers(10)) send('a', [writeRequest(call, 64 * 1024)])
  expect(linkEvents).toEqual(['a paused'])
  expect(iterateToEnd()).toEqual(oneInEach(10))
  expect(linkEvents).toEqual(['a paused', 'a resumed'])
})

test('if a client ignores the pause, its link is closed before its requests fill the memory', async () => {
  const { server, send, iterateToEnd, linkEvents } = await startServer()
  // Script 0 uses up this iteration, so all later requests are queued.
  send('a', [writeRequest(0)])
  send('b', [writeRequest(1)])
  const [payload = new Uint8Array(0)] = encodeClientPayloads([writeRequest(2, 8 * 1024 * 1024)])
  // The client ignores the pause, and sends 256 MiB. These requests are dropped: only scripts 0 and 1 run.
  for (const _ of numbers(32)) server.incoming.onPayload('a', payload, UNRESTRICTED_PRINCIPAL)
  expect(linkEvents).toContain('a refused')
  expect(iterateToEnd()).toEqual(oneInEach(2))
})

test.each([
  { name: 'reads', request: readRequest },
  { name: 'writes', request: writeRequest },
])('$name that have waited for too long are refused, and the next one runs', async ({ request }) => {
  const { clock, send, iterateToEnd, replies } = await startServer()
  const [firstCall, mapCall, freshCall] = [0, 30, 31]
  // The first script uses up this iteration, so the other 29 and the request for the map wait.
  for (const call of numbers(30)) send('a', [request(call)])
  send('a', [{ type: 'map-request', call: mapCall }])
  clock.ms += QUEUED_MS_MAX
  send('a', [request(freshCall)])
  expect(iterateToEnd()).toEqual([[firstCall], [freshCall]])
  // The 29 have waited for too long. The request for the map is answered however late it is.
  expect(replies.filter(({ type }) => type === 'failed')).toHaveLength(29)
  expect(replies).toContainEqual({ to: 'a', type: 'map-reply' })
})
