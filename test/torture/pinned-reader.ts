/**
 * A client that always reads from the same server, without retries. It continues even after that server was
 * removed from its chain, cut off or paused. The real client would switch to another server then, so this one
 * is more likely to catch a stale read.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ConnectOptions } from '../../client/connect.ts'
import { parseHostPort } from '../../protocol/address.ts'
import type { ChainConfig } from '../../protocol/chain-config.ts'
import type { ServerToClientMessage } from '../../protocol/client-messages.ts'
import { decodeServerToClientBatch, encodeClientBatch } from '../../protocol/codec/client-codec.ts'
import { NO_SEQ } from '../../protocol/ids.ts'
import { rangesContainSlot, slotOfKey } from '../../protocol/slots.ts'
import type { Transport } from '../../protocol/transport.ts'
import { openClientTransport } from '../../transport/open-client.ts'
import type { HistoryRecorder } from '../../workbench/sim/client/history-recorder.ts'
import type { WorkloadKeyGroup, WorkloadKeyGroupPool } from '../../workbench/sim/client/key-groups.ts'
import { toCheckerValue } from '../../workbench/sim/client/kv-operations.ts'
import type { Rng } from '../../workbench/sim/kernel/rng.ts'

/** The read timeout. It is longer than any pause, because a paused server may answer after it resumes. */
const WAIT_TIMEOUT_MS = 8000
const AFTER_FAILURE_MS = 100

export interface PinnedReaderOptions {
  readonly history: HistoryRecorder
  readonly groups: WorkloadKeyGroupPool
  readonly rng: Rng
  /** Longest pause between two reads. */
  readonly pauseMsMax: number
}

export class PinnedReader {
  readonly #server: string
  readonly #options: PinnedReaderOptions
  readonly #transport: Transport
  #nextCall = 1
  /** The chain configurations that this server reported last. */
  #chains: readonly ChainConfig[] = []
  #waiting: { call: number; answer: (reply: ServerToClientMessage | null) => void } | null = null
  #stopped = false
  #ended: Promise<void> = Promise.resolve()

  /**
   * Opens a reader. It reads on each call of `read`, and continuously after `start`.
   *
   * @param server - one of `connect.servers`.
   */
  static async open(
    connect: ConnectOptions,
    server: string,
    options: PinnedReaderOptions,
  ): Promise<PinnedReader> {
    let reader: PinnedReader | null = null
    const { transport: kind = 'tcp', user, password = '', tls } = connect
    const transport = await openClientTransport({
      transport: kind,
      self: `client-pinned-${connect.servers.indexOf(server)}-${process.pid}`,
      cluster: 'catenary',
      events: { onPayload: (_, payload) => reader?.onPayload(payload), onDown: () => reader?.onDown() },
      ...(user !== undefined && { credentials: { user, password } }),
      ...(tls !== undefined && { tls }),
    })
    // A peer named `@host:port` is whichever server answers there, also after a machine was replaced.
    const address = kind === 'tcp' ? parseHostPort(server) : null
    const peer = address === null ? server : `@${server}`
    if (address !== null) transport.setAddress(peer, address)
    reader = new PinnedReader(peer, options, transport)
    return reader
  }

  private constructor(server: string, options: PinnedReaderOptions, transport: Transport) {
    this.#server = server
    this.#options = options
    this.#transport = transport
  }

  start(): void {
    this.#ended = this.#work()
    this.#ended.catch(() => {}) // ignore the error here, because `stop` reports it
  }

  async stop(): Promise<void> {
    this.#stopped = true
    this.onDown()
    await this.#ended
    await this.#transport.close()
  }

  onPayload(payload: Uint8Array): void {
    for (const reply of decodeServerToClientBatch(payload)) {
      if (reply.type === 'failed' && reply.map !== null) this.#chains = reply.map.chains
      if (reply.call === this.#waiting?.call) this.#finish(reply)
    }
  }

  onDown(): void {
    this.#finish(null)
  }

  #finish(reply: ServerToClientMessage | null): void {
    this.#waiting?.answer(reply)
    this.#waiting = null
  }

  async #work(): Promise<void> {
    const { groups, rng, pauseMsMax } = this.#options
    while (!this.#stopped) {
      const read = await this.read(groups.of(rng.pick(groups.chains)))
      await sleep(read ? rng.fraction() * pauseMsMax : AFTER_FAILURE_MS)
    }
  }

  /** @returns whether the read was answered. */
  async read(group: WorkloadKeyGroup): Promise<boolean> {
    const { history } = this.#options
    const keys = group.registers
    group.operations++
    const op = history.invoke(`pinned-${this.#server}`, { f: 'multi-get', keys })
    const reply = await this.#ask(group)
    if (reply?.type === 'read-reply') history.ok(op, { values: reply.result.values.map(toCheckerValue) })
    else history.fail(op, reply?.type === 'failed' ? reply.failure.code : 'NO_REPLY')
    return reply?.type === 'read-reply'
  }

  #ask({ chain: first, registers, counter }: WorkloadKeyGroup): Promise<ServerToClientMessage | null> {
    const chain =
      this.#chains.find(({ slots }) => rangesContainSlot(slots, slotOfKey(counter)))?.chain ?? first
    const call = this.#nextCall++
    return new Promise((resolve) => {
      const timer = setTimeout(() => this.onDown(), WAIT_TIMEOUT_MS)
      this.#waiting = {
        call,
        answer: (reply) => {
          clearTimeout(timer)
          resolve(reply)
        },
      }
      const payload = encodeClientBatch([
        {
          type: 'read',
          call,
          chain,
          command: { type: 'get', keys: registers },
          options: { consistency: { type: 'strong' }, atLeast: NO_SEQ },
        },
      ])
      if (this.#transport.send(this.#server, payload)) this.#transport.flush()
      else this.onDown()
    })
  }
}
