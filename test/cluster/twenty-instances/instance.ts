/** Runs service.mjs as a child process, and sends it requests. */
import { EventEmitter, once } from 'node:events'
import { join } from 'node:path'
import type { LocalNodes } from '../../../server/node/local/local-nodes.ts'
import { LocalProcess } from '../../../server/node/local/local-process.ts'
import { closeAfterTest, root } from '../../support/nodes.ts'

export interface InstanceOptions {
  readonly name: string
  readonly login: LocalNodes['connectOptions']
  readonly bytesMax: number
  /** The age up to which this instance accepts old flags. No instance accepts old permissions. */
  readonly ageMsMax: number | undefined
}

export interface FlagAnswer {
  readonly value: number
  readonly reason: string
  readonly errorCode?: string
  readonly errorMessage?: string
}

interface Requests {
  flag(): FlagAnswer
  mayEdit(users: readonly string[]): boolean[]
  status(): { flags: string; rules: string; reason: string | null }
  setBusy(isBusy: boolean): void
}

export class Instance {
  readonly name: string
  readonly ageMsMax: number | undefined
  readonly process: LocalProcess
  readonly #replies = new EventEmitter()
  readonly #ended = new AbortController()
  #requestCount = 0

  constructor(options: InstanceOptions) {
    this.name = options.name
    this.ageMsMax = options.ageMsMax
    this.process = new LocalProcess({
      entry: join(import.meta.dirname, 'service.mjs'),
      args: [],
      env: { INSTANCE_OPTIONS: JSON.stringify(options) },
      logFile: join(root, `${options.name}.log`),
    })
  }

  /** Resolves when the instance serves. Nothing starts it again if it ends. */
  async start(): Promise<void> {
    this.process.start()
    closeAfterTest({ close: () => this.process.kill() })
    this.process.child.on('message', ({ id, result }: { id: string; result: unknown }) => {
      this.#replies.emit(id, result)
    })
    this.process.child.on('exit', () => this.#ended.abort())
    await this.#reply('ready')
  }

  ask<Name extends keyof Requests>(
    request: Name,
    ...[argument]: Parameters<Requests[Name]>
  ): Promise<ReturnType<Requests[Name]>> {
    const id = `${this.#requestCount++}`
    // Sending fails only if the process has ended, which `#reply` reports.
    this.process.child.send({ id, request, argument }, () => {})
    return this.#reply(id)
  }

  async #reply<Result>(id: string): Promise<Result> {
    const [result] = await once(this.#replies, id, { signal: this.#ended.signal }).catch(() => {
      throw new Error(`${this.name} has ended: ${this.process.output}`)
    })
    return result
  }
}
