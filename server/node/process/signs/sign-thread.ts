/**
 * A thread that sends a server's signs of life while long work holds the main thread
 * (docs/internals/health.md#long-work). It has connections of its own to the other servers. The main thread
 * makes no signs during a garbage collection, so this thread repeats the last one while the process uses the
 * CPU.
 *
 * A plain TCP socket takes any number of writes from a busy main thread. But Node.js sends only one write of
 * a TLS socket in each iteration of the event loop, and the NATS client sends nothing while that loop is
 * held. A session's pings must go over its only connection to the coordinators. So with TLS this thread also
 * carries that connection.
 */

import { Worker } from 'node:worker_threads'
import type { CoordinatorSocketEvents, SessionPlatform } from '../../../../client/coordinator/platform.ts'
import { crashOnBug } from '../../../../client/crash-on-bug.ts'
import { encodePeerPayloads } from '../../../../protocol/codec/peer-codec.ts'
import { unreachable } from '../../../../protocol/invariants.ts'
import { NO_CHAIN_ID, type WorkSign } from '../../../../protocol/peer-messages.ts'
import type { Address } from '../../../../protocol/transport.ts'
import { resolvePackageFilePath } from '../../../../runtime/package-file.ts'
import type { TlsOptions } from '../../../../transport/tls-options.ts'
import type { WorkSignCarrier } from '../../../data/environment.ts'
import type { FromSignThread, SignThreadOptions, ToSignThread } from './messages.ts'

export class SignThread {
  readonly #options: Omit<SignThreadOptions, 'tls' | 'ticks'>
  /** The thread is started when it is first needed. */
  #worker: Worker | null = null
  #isClosed = false
  readonly #tlsSource: (() => TlsOptions) | null
  #lastSentTls: TlsOptions | null = null
  readonly #addresses = new Map<string, Address>()
  readonly #sockets = new Map<number, CoordinatorSocketEvents>()
  #lastSocketNumber = 0
  readonly #ticks = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))

  /** @param tls - returns the present certificates of this process. Null without TLS. */
  constructor(options: Omit<SignThreadOptions, 'tls' | 'ticks'>, tls: (() => TlsOptions) | null) {
    this.#options = options
    this.#tlsSource = tls
  }

  /** Returns the carrier through which a data server sends its signs over this thread. */
  carrier(clusterId: string): WorkSignCarrier {
    const encode = (message: WorkSign) =>
      new Uint8Array(encodePeerPayloads([{ chain: NO_CHAIN_ID, message }], clusterId)[0] ?? [])
    return {
      replacesUsualLinks: this.#tlsSource !== null || this.#options.transport !== 'tcp',
      setAddress: (server, address) => void this.#addresses.set(server, address),
      onTick: () => void Atomics.add(this.#ticks, 0, 1),
      send: (server, { isResponsive: _, ...sign }) => {
        const payloads = { held: encode(sign), responsive: encode({ ...sign, isResponsive: true }) }
        this.#post({ type: 'sign', server, address: this.#addresses.get(server) ?? null, payloads })
      },
    }
  }

  /** Opens a connection to a coordinator. */
  readonly dial: SessionPlatform['dial'] = (address, events) => {
    const socket = ++this.#lastSocketNumber
    this.#sockets.set(socket, events)
    this.#post({ type: 'dial', socket, address })
    return {
      // Copy the bytes. They may be a view of a larger buffer, which `postMessage` would send whole.
      write: (bytes) => this.#post({ type: 'write', socket, bytes: new Uint8Array(bytes) }),
      keepAlive: (ping) => this.#post({ type: 'keep-alive', socket, ping: new Uint8Array(ping) }),
      destroy: () => this.#post({ type: 'destroy', socket }),
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#worker?.terminate()
  }

  /** Posts a message. It first starts the thread if necessary, and sends it any new certificates. */
  #post(message: ToSignThread): void {
    if (this.#isClosed) return
    const tls = this.#tlsSource?.() ?? null
    this.#worker ??= this.#start(tls)
    if (tls !== null && tls !== this.#lastSentTls)
      this.#worker.postMessage({ type: 'tls', tls } satisfies ToSignThread)
    this.#lastSentTls = tls
    this.#worker.postMessage(message)
  }

  #start(tls: TlsOptions | null): Worker {
    const worker = new Worker(resolvePackageFilePath('dist/bundle/sign-thread-main.js'), {
      workerData: { ...this.#options, tls, ticks: this.#ticks } satisfies SignThreadOptions,
      execArgv: [],
      resourceLimits: { maxYoungGenerationSizeMb: 1 },
    })
    worker.on('message', (message: FromSignThread) => this.#onMessage(message)).on('error', crashOnBug)
    worker.unref()
    return worker
  }

  #onMessage(message: FromSignThread): void {
    const events = this.#sockets.get(message.socket)
    switch (message.type) {
      case 'connect':
        return events?.onConnect()
      case 'data':
        return events?.onData(message.bytes)
      case 'close':
        this.#sockets.delete(message.socket)
        return events?.onClose(message.reason)
      default:
        return unreachable(message)
    }
  }
}
