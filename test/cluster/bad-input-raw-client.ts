/**
 * A hostile client. It sends arbitrary bytes over a plain socket, and so bypasses the checks of the client
 * library.
 */

import { connect, type Socket } from 'node:net'
import { afterAll, afterEach, beforeAll, expect } from 'vitest'
import type {
  ClientToServerMessage,
  ExactlyOnceWriteId,
  ServerToClientMessage,
} from '../../protocol/client-messages.ts'
import { decodeMessageBatch } from '../../protocol/codec/batch.ts'
import { encodeClientBatch } from '../../protocol/codec/client-codec.ts'
import type { ReadCommand, WriteCommand } from '../../protocol/commands.ts'
import { encodeFrame, encodeHello, FrameSplitter } from '../../protocol/frame.ts'
import { asChainId, asKey, asMillis, NO_SEQ } from '../../protocol/ids.ts'
import { SUPPORTED_PROTOCOL_VERSIONS } from '../../protocol/versions.ts'
import type { LocalClusterOptions } from '../../server/node/local/local-cluster.ts'
import { checkLogs, LONG_SESSION_MS, startTestCluster, type TestCluster, until } from '../support/cluster.ts'
import { ClusterLoad } from '../support/cluster-load.ts'

const HOST = '127.0.0.1'
let rawClientCount = 0

export const helloOf = (from: string, listens = false): Uint8Array =>
  encodeFrame(
    encodeHello({
      from,
      to: '',
      cluster: 'catenary',
      listens,
      auth: 'none',
      versions: SUPPORTED_PROTOCOL_VERSIONS,
    }),
  )

/**
 * A raw connection to a server's port for our own (native) protocol. The handshake frame (hello) is already
 * sent.
 */
export class RawNativeClient {
  readonly replies: ServerToClientMessage[] = []
  readonly socket: Socket
  isClosed = false
  #calls = 0
  #greeted = false

  constructor(port: number, options: { from?: string; listens?: boolean } = {}) {
    this.socket = connect(port, HOST)
    const splitter = new FrameSplitter(64 * 1024 * 1024)
    this.socket.on('error', () => {})
    this.socket.on('close', () => {
      this.isClosed = true
    })
    this.socket.on('data', (chunk: Buffer) => {
      splitter.push(chunk)
      for (let payload = splitter.next(); payload !== null; payload = splitter.next()) {
        const batch = this.#greeted ? decodeMessageBatch(payload) : null
        if (batch?.type === 'server') this.replies.push(...batch.messages)
        this.#greeted = true
      }
    })
    this.socket.write(helloOf(options.from ?? `client-raw-${++rawClientCount}`, options.listens))
  }

  /** Whether the server has answered this client's handshake (hello). */
  get isGreeted(): boolean {
    return this.#greeted
  }

  payload(payload: Uint8Array): void {
    this.socket.write(encodeFrame(payload))
  }

  send(messages: readonly ClientToServerMessage[]): void {
    this.payload(encodeClientBatch(messages))
  }

  async ask(message: (call: number) => ClientToServerMessage): Promise<ServerToClientMessage> {
    const call = ++this.#calls
    this.send([message(call)])
    const find = () => this.replies.find((reply) => reply.call === call)
    await until(`an answer to call ${call}`, () => find() !== undefined || this.isClosed)
    return find() ?? { type: 'status-reply', call, json: 'the connection was closed' }
  }

  /** Sends a command, and returns the code and the message with which it is refused. */
  async refusalOf(message: (call: number) => ClientToServerMessage): Promise<string> {
    const reply = await this.ask(message)
    if (reply.type === 'failed') return `${reply.failure.code}: ${reply.failure.message}`
    if (reply.type === 'write-reply' && reply.result.type === 'refused')
      return `${reply.result.code}: ${reply.result.message}`
    return `not refused: ${reply.type}`
  }

  end(): void {
    this.socket.destroy()
  }
}

const CHAIN = asChainId('c0')
const NEVER = { type: 'set', atWallMs: asMillis(0) } as const

export const write = (command: WriteCommand, identity: ExactlyOnceWriteId | null = null) => {
  return (call: number): ClientToServerMessage => ({ type: 'write', call, chain: CHAIN, identity, command })
}

export const read = (command: ReadCommand) => {
  const options = { consistency: { type: 'strong' }, atLeast: NO_SEQ } as const
  return (call: number): ClientToServerMessage => ({ type: 'read', call, chain: CHAIN, command, options })
}

export const put = (key: string, value: Uint8Array | number) =>
  ({ type: 'put', key: asKey(key), value: bytes(value), expiry: NEVER, condition: null }) as const

export const bytes = (value: Uint8Array | number) =>
  typeof value === 'number' ? new Uint8Array(value) : value

/** Sends bytes to a port, and disconnects after at most `staysMs`. */
export function sendGarbage(port: number, garbage: Uint8Array | string, staysMs = 200): Promise<void> {
  return new Promise((resolve) => {
    const socket = connect(port, HOST)
    socket.on('error', () => {})
    socket.on('data', () => {})
    socket.on('close', () => resolve())
    socket.write(garbage)
    setTimeout(() => socket.destroy(), staysMs)
  })
}

/** Opens `times` connections, a few at a time, and sends nothing on them. */
export async function openAndDropConnections(port: number, times: number): Promise<void> {
  const knock = () =>
    new Promise<void>((resolve) => {
      const socket = connect(port, HOST, () => socket.destroy())
      socket.on('error', () => {})
      socket.on('close', () => resolve())
    })
  for (let done = 0; done < times; done += 100) await Promise.all(Array.from({ length: 100 }, knock))
}

/**
 * Runs the tests of a file on one cluster, while well-behaved clients put load on it. After each test the
 * load must make progress, and at the end its results are checked. The load may see no error, and no process
 * may report a bug.
 */
export function besideLoad(
  options: Omit<LocalClusterOptions, 'directory' | 'entry'> = {},
): () => TestCluster {
  let test: TestCluster | null = null
  let load: ClusterLoad | null = null
  let failed = false
  beforeAll(async () => {
    test = await startTestCluster({ coordinators: 1, sessionTimeoutMs: LONG_SESSION_MS, ...options })
    load = await ClusterLoad.start(test, { timeoutMs: 60_000 })
    await load.progress()
  })
  afterEach(async ({ task }) => {
    await load?.progress()
    if (task.result?.state === 'fail') failed = true
    load?.cut(task.name)
  })
  afterAll(async () => {
    try {
      if (failed || test === null) return await load?.stop()
      failed = true
      await test.cluster.untilWhole()
      await load?.verify()
      expect(load?.errors).toEqual([])
      checkLogs(test.cluster)
      failed = false
    } finally {
      await test?.close({ failed })
    }
  })
  return () => {
    if (test === null) throw new Error('the cluster has not started')
    return test
  }
}
