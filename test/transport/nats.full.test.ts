/** Tests the NATS transport: its inbox and its URLs without a broker, and then the whole of it with one. */
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from 'nats'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import { openNatsTransport } from '../../transport/nats.ts'
import { connectNats } from '../../transport/nats-connect.ts'
import { encodeByeEnvelope, splitIntoEnvelopes } from '../../transport/nats-envelope.ts'
import { NatsInbox } from '../../transport/nats-inbox.ts'
import { parseNatsUrl } from '../../transport/nats-url.ts'
import { type NatsServer, startNatsServer } from '../support/nats-server.ts'
import { EventRecorder, numbered } from './fabrics.ts'

/**
 * Creates the receiving side of the NATS transport (`NatsInbox`), and records each of its callbacks as a line
 * of text. `take` returns the lines that are new. `accept` delivers envelopes at time 0, and calls `take`.
 */
function createInbox({ frameBytesMax = 1000 } = {}) {
  const eventLines: string[] = []
  const inbox = new NatsInbox(frameBytesMax, SUPPORTED_PROTOCOL_VERSIONS, {
    onIncompatible: ({ from }) => eventLines.push(`${from} is incompatible`),
    onPayload: (from, payload) => eventLines.push(`${from} payload ${Buffer.from(payload)}`),
    onUp: (from) => eventLines.push(`${from} up`),
    onDown: (from, reason) => eventLines.push(`${from} down: ${reason}`),
    onProtocolError: (reason) => eventLines.push(`error: ${reason}`),
  })
  const take = () => eventLines.splice(0)
  const accept = (...envelopes: (Uint8Array | undefined)[]) => {
    for (const envelope of envelopes) inbox.accept(envelope ?? new Uint8Array(), 0)
    return take()
  }
  return { inbox, accept, take }
}

/** The size of an envelope's header if the sender's name has two characters, like `n1`. */
const HEADER_BYTES = 30

/** Splits a text into envelopes, each of which carries at most `fragmentBytes` of it. */
const envelopesOf = (
  text: string,
  { from = 'n1', streamId = 1, messageNumber = 0, fragmentBytes = 1000 } = {},
) =>
  splitIntoEnvelopes(
    { from, versions: SUPPORTED_PROTOCOL_VERSIONS, streamId, messageNumber },
    Buffer.from(text),
    HEADER_BYTES + fragmentBytes,
  )

describe('NatsInbox', () => {
  // A sender numbers its messages consecutively. It starts a new stream when it restarts.
  test('a gap in the message numbers is reported as a loss before the next payload', () => {
    const { accept } = createInbox()
    expect(
      accept(...envelopesOf('x', { messageNumber: 0 }), ...envelopesOf('y', { messageNumber: 1 })),
    ).toEqual(['n1 up', 'n1 payload x', 'n1 payload y'])
    expect(accept(...envelopesOf('z', { messageNumber: 3 }))).toEqual([
      'n1 down: messages were lost',
      'n1 payload z',
    ])
  })

  test('late and repeated messages are dropped', () => {
    const { accept } = createInbox()
    expect(
      accept(...envelopesOf('x', { messageNumber: 0 }), ...envelopesOf('z', { messageNumber: 2 })),
    ).toContain('n1 payload z')
    expect(accept(...envelopesOf('late', { messageNumber: 1 }))).toEqual([])
    expect(accept(...envelopesOf('repeated', { messageNumber: 2 }))).toEqual([])
  })

  test('a restart of the sender is reported, and messages of its old stream are dropped', () => {
    const { accept } = createInbox()
    accept(...envelopesOf('x', { streamId: 7, messageNumber: 0 }))
    expect(accept(...envelopesOf('new', { streamId: 8, messageNumber: 0 }))).toEqual([
      'n1 down: it restarted',
      'n1 payload new',
    ])
    expect(accept(...envelopesOf('old', { streamId: 7, messageNumber: 1 }))).toEqual([])
  })

  test('fragments of several senders may alternate', () => {
    const { accept } = createInbox()
    const fromN1 = envelopesOf('abcdef', { messageNumber: 0, fragmentBytes: 2 })
    const fromN2 = envelopesOf('ghijkl', { from: 'n2', messageNumber: 0, fragmentBytes: 2 })
    expect(fromN1).toHaveLength(3)
    const mixed = fromN1.flatMap((fragment, index) => [fragment, fromN2[index]])
    expect(accept(...mixed)).toEqual(['n1 up', 'n2 up', 'n1 payload abcdef', 'n2 payload ghijkl'])
  })

  test('a missing fragment loses only its own message', () => {
    const { accept } = createInbox()
    accept(...envelopesOf('x', { messageNumber: 0 }))
    const [first, , third] = envelopesOf('mnopqr', { messageNumber: 1, fragmentBytes: 2 })
    expect(accept(first, third)).toEqual([])
    expect(accept(...envelopesOf('next', { messageNumber: 2 }))).toEqual([
      'n1 down: messages were lost',
      'n1 payload next',
    ])
  })

  test('a message above the size limit is dropped and reported, and the next one arrives', () => {
    const { accept } = createInbox({ frameBytesMax: 10 })
    const eventLines = accept(
      ...envelopesOf('x'.repeat(50), { messageNumber: 0, fragmentBytes: 3 }),
      ...envelopesOf('ok', { messageNumber: 1 }),
    )
    expect(eventLines).toEqual(['n1 up', 'n1 down: a message was too large', 'n1 up', 'n1 payload ok'])
  })

  test('a message without a common version is dropped, and reported once for all its fragments', () => {
    const { accept } = createInbox()
    const header = { from: 'n1', versions: { oldest: 200, newest: 201 }, streamId: 1, messageNumber: 0 }
    expect(accept(...splitIntoEnvelopes(header, Buffer.from('abcdef'), HEADER_BYTES + 2))).toEqual([
      'n1 is incompatible',
    ])
  })

  test('half a message is given up when its rest does not come', () => {
    const { inbox, accept, take } = createInbox()
    expect(accept(envelopesOf('abcdef', { messageNumber: 0, fragmentBytes: 2 })[0])).toEqual(['n1 up'])
    // The inbox waits 30 s for the next fragment. `sweep` gets the current time in ms.
    inbox.sweep(29_000)
    expect(take()).toEqual([])
    inbox.sweep(31_000)
    expect(take()).toEqual(['n1 down: the rest of a message did not come'])
  })

  test('after a local interruption, a gap before the next message is not reported as a second loss', () => {
    const { inbox, accept } = createInbox()
    accept(...envelopesOf('x', { messageNumber: 0 }))
    // The receiver's own connection to the broker has broken. `interrupt` returns the known senders.
    expect(inbox.interrupt()).toEqual(['n1'])
    expect(accept(...envelopesOf('y', { messageNumber: 5 }))).toEqual(['n1 up', 'n1 payload y'])
  })

  test('a sender that says goodbye is reported down', () => {
    const { accept } = createInbox()
    accept(...envelopesOf('x', { messageNumber: 0 }))
    expect(
      accept(
        encodeByeEnvelope({
          from: 'n1',
          versions: SUPPORTED_PROTOCOL_VERSIONS,
          streamId: 1,
          messageNumber: 1,
        }),
      ),
    ).toEqual(['n1 down: it has left'])
  })

  test('garbage is reported, and does not disturb other messages', () => {
    const { accept } = createInbox()
    const notAnEnvelope = [expect.stringMatching(/^error: not a Catenary message/)]
    const [good = new Uint8Array()] = envelopesOf('x', { messageNumber: 0 })
    // Cut the envelope at every byte of its header.
    for (let bytes = 0; bytes < HEADER_BYTES; bytes++) {
      expect(accept(good.subarray(0, bytes))).toEqual(notAnEnvelope)
    }
    // Byte 0 is the sender's newest version. Version 1 is below its oldest one, which is impossible.
    expect(accept(good.with(0, 1))).toEqual(notAnEnvelope)
    expect(accept(envelopesOf('x', { from: 'a.b', messageNumber: 0 })[0])).toEqual([
      'error: bad sender "a.b"',
    ])
    expect(accept(good)).toEqual(['n1 up', 'n1 payload x'])
  })
})

test('a NATS URL is parsed into its brokers (`servers`) and credentials', () => {
  expect(parseNatsUrl('nats://h')).toEqual({ servers: ['h:4222'] })
  expect(parseNatsUrl('nats://u:p%40@h:1,[::1]:2')).toEqual({
    servers: ['h:1', '[::1]:2'],
    user: 'u',
    password: 'p@',
  })
  expect(parseNatsUrl('nats://u:with:colon@h')).toMatchObject({ user: 'u', password: 'with:colon' })
  expect(parseNatsUrl('nats://secret@h:1')).toEqual({ servers: ['h:1'], token: 'secret' })
  expect(parseNatsUrl('nats://h?user=u&password=/p&ca=/c&tls=true')).toEqual({
    servers: ['h:4222'],
    user: 'u',
    tls: true,
    files: { password: '/p', ca: '/c' },
  })
})

test('a malformed NATS URL is refused with advice', () => {
  expect(() => parseNatsUrl('nats://h?pass=x')).toThrow(/has no option "pass"/)
  expect(() => parseNatsUrl('nats://h?tls=1')).toThrow(/use true or false/)
  expect(() => parseNatsUrl('nats://u:50%@h')).toThrow(/write % as %25/)
  expect(() => parseNatsUrl('nats://h?cert=/c')).toThrow(/needs its key/)
  for (const bad of ['nats://', 'nats://h:99999', 'http://h', 'nats://h:1,,h:2', 'nats://a b']) {
    expect(() => parseNatsUrl(bad), bad).toThrow(/use nats:\/\/host:port/)
  }
})

test('the error for a malformed NATS URL does not show its password', () => {
  const parse = () => parseNatsUrl('nats://u:secret@a b')
  expect(parse).toThrow('use nats://host:port')
  expect(parse).not.toThrow('secret')
})

describe('with a broker that carries at most 2 KiB in a message', () => {
  let broker: NatsServer
  let folder: string
  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'catenary-nats-'))
    await writeFile(join(folder, 'nats.conf'), 'max_payload: 2048\nmax_pending: 33554432\n')
    broker = await startNatsServer({ args: ['-c', join(folder, 'nats.conf')] })
  })
  afterAll(async () => {
    await broker?.dispose()
    await rm(folder, { recursive: true, force: true })
  })
  /** Each test uses a cluster name of its own, so that the tests share no subject. */
  const openNode = (self: string, recorder: EventRecorder, cluster: string) =>
    openNatsTransport({ url: broker.url, self, cluster, events: recorder })

  test('a payload of 1 MB arrives intact', async () => {
    const recorder = new EventRecorder()
    const n1 = await openNode('n1', new EventRecorder(), 'cut')
    const n2 = await openNode('n2', recorder, 'cut')
    const payload = new Uint8Array(1_000_000).map((_, n) => n * 13)
    n1.send('n2', payload)
    await recorder.until('the payload', () => recorder.payloads.length === 1)
    expect(Buffer.compare(recorder.payloads[0]?.payload ?? new Uint8Array(), payload)).toBe(0)
    await Promise.all([n1.close(), n2.close()])
  })

  test('a peer that is not subscribed is reported as absent', async () => {
    const recorder = new EventRecorder()
    const n1 = await openNode('n1', recorder, 'alone')
    expect(n1.send('n2', numbered(1))).toBe(true)
    await recorder.until('the report', () => recorder.downs.length > 0)
    expect(recorder.downs).toEqual([{ peer: 'n2', reason: 'nobody listens on its subject' }])
    expect(recorder.absent).toEqual(['n2'])
    await n1.close()
  })

  test('a payload for an invalid name is refused', async () => {
    const n1 = await openNode('n1', new EventRecorder(), 'invalid')
    expect(n1.send('not.a.name', numbered(1))).toBe(false)
    await n1.close()
  })

  test('garbage on a node’s subject is reported once, and the next payload arrives', async () => {
    const recorder = new EventRecorder()
    const n1 = await openNode('n1', recorder, 'noise')
    const n2 = await openNode('n2', new EventRecorder(), 'noise')
    const outsider = await connect({ servers: broker.url })
    for (let n = 0; n < 100; n++) outsider.publish('catenary.noise.node.n1', numbered(n))
    await outsider.flush()
    n2.send('n1', numbered(1))
    await recorder.until('the payload', () => recorder.payloads.length === 1)
    expect(recorder.errors.length).toBe(1)
    await Promise.all([outsider.close(), n1.close(), n2.close()])
  })

  test('while the broker is stopped, a peer is reported down, and `close` does not hang', async () => {
    const recorder = new EventRecorder()
    const n1 = await openNode('n1', recorder, 'away')
    const n2 = await openNode('n2', new EventRecorder(), 'away')
    n1.send('n2', numbered(0))
    await broker.stop()
    await recorder.until('the link is reported down', () => recorder.downs.length === 1)
    n1.send('n2', numbered(1))
    await recorder.until('what is sent is reported lost', () => recorder.downs.length === 2)
    await Promise.all([n1.close(), n2.close()])
    await broker.start()
  })
})

test('a broker that has not answered in time gets a second attempt, because it may be far away', async () => {
  const sockets: Socket[] = []
  const broker = createServer((socket) => {
    socket.on('error', () => {})
    sockets.push(socket)
    const isFirstAttempt = sockets.length === 1
    if (isFirstAttempt) return
    socket.write('INFO {"version":"2.10.0","max_payload":1024}\r\n')
    socket.on('data', (chunk) => {
      if (chunk.includes('PING')) socket.write('PONG\r\n')
    })
  })
  await once(broker.listen(0, '127.0.0.1'), 'listening')
  const url = `nats://127.0.0.1:${(broker.address() as AddressInfo).port}`
  try {
    await (await connectNats({ url, name: 'far', timeoutMs: 1000 })).close()
    expect(sockets).toHaveLength(2)
  } finally {
    for (const socket of sockets) socket.destroy()
    broker.close()
  }
})

test('an unreachable broker gives a clear error', async () => {
  const events = new EventRecorder()
  const opened = openNatsTransport({ url: 'nats://127.0.0.1:1', self: 'n1', cluster: 'none', events })
  await expect(opened).rejects.toThrow(/no broker .*is it running/)
})
