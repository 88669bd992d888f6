/** A client reuses the memory into which it receives, and no value that it has decoded ever changes. */
import { randomBytes } from 'node:crypto'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { connectOverTransport } from '../../client/connect.ts'
import { decodeServerToClientBatch, encodeServerToClientBatch } from '../../protocol/codec/client-codec.ts'
import { asMillis, asSeq } from '../../protocol/ids.ts'
import type { TransportEvents } from '../../protocol/transport.ts'
import { createLinkAuthentication } from '../../runtime/security/link-authentication.ts'
import { ClusterSecret } from '../../runtime/security/secret.ts'
import { certificatesOfClusterCa } from '../../runtime/security/tls.ts'
import { type ListeningTransport, openTcpServerTransport } from '../../transport/tcp.ts'
import { openTcpClientTransport } from '../../transport/tcp-outbound.ts'

const HOST = '127.0.0.1'
/** The values grow from one byte to more than a megabyte, and then shrink, so that buffers are reused. */
const VALUE_SIZES = [1, 512, 513, 16_000, 65_536, 300_000, 1_200_000, 16_000, 1]
const secret = new ClusterSecret(Buffer.from('the secret of this cluster'))
const { credentials, authenticator } = createLinkAuthentication(secret, null)
const noop = () => {}
const logger = { debug: noop, info: noop, warn: noop, error: noop }

async function openEchoServer({ hasTls }: { hasTls: boolean }): Promise<ListeningTransport> {
  const secure = hasTls ? await certificatesOfClusterCa(secret, HOST, logger) : null
  const events: TransportEvents = { onPayload: (from, payload) => server.send(from, payload), onDown: noop }
  const server = await openTcpServerTransport({
    self: 'n1',
    cluster: 'test',
    host: HOST,
    port: 0,
    secure,
    authenticator,
    events,
  })
  onTestFinished(() => server.close().then(() => secure?.close()))
  return server
}

function encodeReply(bytes: number): Uint8Array {
  const values = [{ value: randomBytes(bytes), version: asSeq(1), expiresAtWallMs: asMillis(0) }]
  const result = { type: 'values', values, committed: true, at: asSeq(1) } as const
  return encodeServerToClientBatch([{ type: 'read-reply', call: 1, result }])
}

// A receiver that sets `borrowsPayloads` promises not to use a payload after `onPayload` has returned.
describe.each([{ hasTls: false }, { hasTls: true }])('a connection with hasTls = $hasTls', ({ hasTls }) => {
  /** Sends one payload at a time to a new echo server. Returns the result of `keep` for each answer. */
  async function echo<Kept>(
    payloads: readonly Uint8Array[],
    { keep, ...borrowing }: { keep(payload: Uint8Array): Kept; borrowsPayloads?: boolean },
  ): Promise<Kept[]> {
    const { address } = await openEchoServer({ hasTls })
    const kept: Kept[] = []
    let onAnswer = noop
    const onPayload = (_: string, payload: Uint8Array) => {
      kept.push(keep(payload))
      onAnswer()
    }
    const events = { onPayload, onDown: noop, ...borrowing }
    const client = openTcpClientTransport({
      self: 'client-1',
      cluster: 'test',
      connectTimeoutMs: 60_000,
      credentials,
      events,
      ...(hasTls && { tls: {} }),
    })
    onTestFinished(() => client.close())
    client.setAddress('n1', address)
    for (const payload of payloads)
      await new Promise<void>((resolve) => {
        onAnswer = resolve
        client.send('n1', payload)
      })
    return kept
  }

  test.each([100, 100_000])(
    'forty borrowed payloads of %i bytes arrive in at most two buffers',
    async (bytes) => {
      const sent = Array.from({ length: 40 }, () => new Uint8Array(bytes))
      const buffers = await echo(sent, { borrowsPayloads: true, keep: ({ buffer }) => buffer })
      expect(new Set(buffers).size).toBeLessThanOrEqual(2)
    },
  )

  test('decoded values never change while several connections share the buffers', async () => {
    const expectRepliesUnchanged = async () => {
      const sent = VALUE_SIZES.map(encodeReply)
      const replies = await echo(sent, { borrowsPayloads: true, keep: decodeServerToClientBatch })
      // All replies are encoded again only now, after later ones have reused the buffers.
      expect(Buffer.concat(replies.map(encodeServerToClientBatch))).toEqual(Buffer.concat(sent))
    }
    await Promise.all(Array.from({ length: 3 }, expectRepliesUnchanged))
  })

  test('a receiver that does not borrow may keep its payloads', async () => {
    const sent = VALUE_SIZES.map(encodeReply)
    const kept = await echo(sent, { keep: (payload) => payload })
    expect(Buffer.concat(kept)).toEqual(Buffer.concat(sent))
  })
})

test('the public client borrows its payloads', async () => {
  const openTransport = vi.fn((_events: TransportEvents) => Promise.reject(new Error('no transport')))
  await expect(connectOverTransport({ servers: [`${HOST}:1`] }, openTransport)).rejects.toThrow(
    'no transport',
  )
  expect(openTransport.mock.lastCall?.[0].borrowsPayloads).toBe(true)
})
