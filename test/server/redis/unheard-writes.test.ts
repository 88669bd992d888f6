/** A proxy retries the writes whose client would not learn of a refusal. n1 is the head, and n3 the tail. */
import { connect, Socket } from 'node:net'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { SLOT_COUNT } from '../../../protocol/slots.ts'
import { tryAgainFailure } from '../../../server/data/clients/local-calls.ts'
import { MovingCluster, WAIT_OPTIONS } from '../../support/moving-cluster.ts'

const APPENDS = 'APPEND k a\r\nAPPEND k b\r\nAPPEND k c\r\n'

/** Starts a cluster whose head refuses the first write that it gets on each path. */
async function start() {
  const cluster = await MovingCluster.start([[['n1', 'n2', 'n3'], [[0, SLOT_COUNT - 1]]]], 'proxy')
  onTestFinished(() => cluster.close())
  const { native, local } = cluster.node('n1').server
  const refusals = Promise.withResolvers<void>()
  const onMessage = native.onMessage.bind(native)
  let hasRefused = false
  vi.spyOn(native, 'onMessage').mockImplementation((client, message, principal) => {
    if (hasRefused || message.type !== 'write' || message.command.type === 'open-session')
      return onMessage(client, message, principal)
    hasRefused = true
    void refusals.promise.then(() => native.refuseOverdue(client, message))
  })
  vi.spyOn(local, 'write').mockImplementationOnce((_chain, _command, done) => {
    void refusals.promise.then(() => done(tryAgainFailure('too many writes wait')))
    return false
  })
  return { cluster, refuse: refusals.resolve, reader: await cluster.connect('n2') }
}

describe.each(['n1', 'n3'])('at %s', (id) => {
  test.each([
    { how: 'with CLIENT REPLY OFF', input: `CLIENT REPLY OFF\r\n${APPENDS}`, closes: false },
    { how: 'with CLIENT REPLY SKIP', input: `CLIENT REPLY SKIP\r\n${APPENDS}`, closes: false },
    { how: 'before a close', input: APPENDS, closes: true },
  ])('writes $how are executed once, in order', async ({ input, closes }) => {
    const { cluster, refuse, reader } = await start()
    const socket = connect(cluster.node(id).listeners.proxy.port, '127.0.0.1')
    onTestFinished(() => void socket.destroy())
    socket.resume().write(input)
    if (closes) await new Promise<void>((resolve) => socket.end(resolve))
    await reader.ask('PING')
    await reader.ask('PING')
    refuse()
    await expect.poll(() => reader.ask('GET', 'k'), WAIT_OPTIONS).toBe('$3\r\nabc\r\n')
  })

  test('a client that reads its replies gets the refusal', async () => {
    const { cluster, refuse } = await start()
    refuse()
    expect(await (await cluster.connect(id)).ask('SET', 'k', 'a')).toMatch(/^-TRYAGAIN /)
  })
})

test('a half-closed connection outlasts its timeout while its writes wait for the server', async () => {
  const { cluster, refuse, reader } = await start()
  const setTimeout = vi.spyOn(Socket.prototype, 'setTimeout')
  onTestFinished(() => setTimeout.mockRestore())
  connect(cluster.node('n1').listeners.proxy.port, '127.0.0.1').resume().end(`SET k 0\r\nPING\r\n${APPENDS}`)
  const accepted = await vi.waitUntil(
    () => setTimeout.mock.contexts.find((socket) => socket.readableEnded),
    WAIT_OPTIONS,
  )
  accepted.emit('timeout')
  await reader.ask('PING')
  await reader.ask('PING')
  refuse()
  await expect.poll(() => reader.ask('GET', 'k'), WAIT_OPTIONS).toBe('$4\r\n0abc\r\n')
})
