/**
 * A fleet of clients that stay connected, but make a request only at the end of a round. They all dial at
 * once after a fault, so the cluster has to recover beside their handshakes and logins. They run in a process
 * of their own, because their handshakes would stall the other clients and the name server.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { Machines } from './machine.ts'
import type { QuietClientsOrder, QuietClientsReport } from './quiet-clients-process.ts'
import type { SentinelLogin } from './redis-connections.ts'

const PROGRAM = fileURLToPath(new URL('quiet-clients-process.js', import.meta.url))

export class QuietClients {
  readonly #cluster: Machines
  readonly #child: ChildProcess = fork(PROGRAM)
  readonly #exited = new AbortController()

  constructor(cluster: Machines) {
    this.#cluster = cluster
    this.#child.once('exit', () =>
      this.#exited.abort(new Error('the process of the quiet clients has ended')),
    )
  }

  /** Connects all clients, and returns their number. No client is ever opened again. */
  async open(redis: SentinelLogin): Promise<number> {
    const { clientCount } = await this.#send({ type: 'open', native: this.#cluster.connectOptions, redis })
    return clientCount
  }

  /** @throws if a client gets no answer within the cluster's time for a recovery. */
  async untilAllAnswered(): Promise<void> {
    let isRetry = false
    await this.#cluster.repeat(async () => {
      const { errors } = await this.#send({ type: 'request', isRetry })
      isRetry = true
      if (errors.length > 0) throw new Error(`${errors.length} quiet clients get no answer: ${errors[0]}`)
    })
  }

  close(): void {
    this.#child.kill('SIGKILL')
  }

  async #send(order: QuietClientsOrder): Promise<QuietClientsReport> {
    const { signal } = this.#exited
    signal.throwIfAborted()
    this.#child.send(order)
    const [report] = await once(this.#child, 'message', { signal })
    return report
  }
}
