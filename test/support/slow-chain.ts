/**
 * A chain of three real data servers and the cores of many clients, in virtual time. Each reply costs its
 * server CPU time, in which that server handles nothing else. So a run is the same on every machine.
 */
import type { ChainLimits } from '../../chain/limits.ts'
import { CLIENT_TICK_MS } from '../../client/core/limits.ts'
import type { ServerToClientMessage } from '../../protocol/client-messages.ts'
import type { DataServer } from '../../server/data/data-server.ts'
import type { DataServerEnvironment } from '../../server/data/environment.ts'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import { VirtualTimeScheduler } from '../../workbench/sim/kernel/scheduler.ts'
import { Driver } from '../client/core/driver.ts'
import { startMemoryServers } from './memory-servers.ts'
import { environmentWithoutDisk } from './solo-server.ts'

const US_PER_MS = 1000
const NETWORK_DELAY_MS = 1

/** The event loop of one server. */
class SlowLoop {
  readonly #time: VirtualTimeScheduler
  /** The tasks of the next iteration. A timer that fires again before then runs only once. */
  #input = new Set<() => void>()
  readonly #ends: (() => void)[] = []
  #busyUntilMs = 0

  constructor(time: VirtualTimeScheduler) {
    this.#time = time
  }

  readonly nowMs = (): number => Math.max(this.#busyUntilMs, this.#time.nowUs / US_PER_MS)
  readonly post = (task: () => void): void => void this.#input.add(task)

  spend(ms: number): void {
    this.#busyUntilMs = this.nowMs() + ms
  }

  iterateUnlessBusy(): void {
    if (this.#busyUntilMs * US_PER_MS > this.#time.nowUs) return
    const input = this.#input
    this.#input = new Set()
    for (const task of input) task()
    for (const end of this.#ends.splice(0)) end()
  }

  environment(onBug: (error: unknown) => void): DataServerEnvironment {
    const { nowMs, post } = this
    return {
      ...environmentWithoutDisk(onBug, post),
      clock: { nowMs, wallMs: 0, wokeAtMs: Number.NEGATIVE_INFINITY },
      atIterationEnd: (end) => void this.#ends.push(end),
      timers: {
        nowMs,
        after: (ms, run) => this.#time.after(ms * US_PER_MS, () => post(run)),
        every: (ms, run) => repeat(this.#time, ms, () => post(run)),
      },
    }
  }
}

function repeat(time: VirtualTimeScheduler, ms: number, run: () => void) {
  const fire = () => {
    timer = time.after(ms * US_PER_MS, fire)
    run()
  }
  let timer = time.after(ms * US_PER_MS, fire)
  return { cancel: () => timer.cancel() }
}

interface SlowChainOptions {
  readonly limits: Partial<ChainLimits>
  /** Called once for each reply. It returns the CPU time that the reply costs its server. */
  costMs(reply: ServerToClientMessage): number
}

export class SlowChain {
  readonly #time = new VirtualTimeScheduler()
  readonly #rng = new Rng(1)
  readonly #loops = new Map<string, SlowLoop>()
  readonly #servers = new Map<string, DataServer>()
  readonly #clients = new Map<string, Driver>()

  static async start({ limits, costMs }: SlowChainOptions): Promise<SlowChain> {
    const chain = new SlowChain()
    const environmentFor = (id: string, onBug: (error: unknown) => void) => chain.#loop(id).environment(onBug)
    const { servers } = await startMemoryServers({ servers: 3, chains: 1, limits, environmentFor })
    for (const server of servers) chain.#attach(server, costMs)
    return chain
  }

  get nowMs(): number {
    return this.#time.nowUs / US_PER_MS
  }

  every(ms: number, run: () => void): void {
    repeat(this.#time, ms, run)
  }

  /** Runs until a condition holds, but at most for this long. */
  runUntil(isDone: () => boolean, limitMs: number): void {
    const endMs = this.nowMs + limitMs
    while (!isDone() && this.nowMs < endMs) this.#time.runFor(CLIENT_TICK_MS * US_PER_MS)
  }

  addClient(): Driver {
    const name = `client-${this.#clients.size}`
    const [server] = this.#servers.values()
    if (server === undefined) throw new Error('the chain has no server')
    const client = Driver.knowing(server.view.map, { mayLoseMessages: false, draw: () => this.#rng.next() })
    const clockLeadMs = client.nowMs
    Object.defineProperty(client, 'nowMs', { get: () => this.nowMs + clockLeadMs })
    client.send = (to, message) =>
      this.#loop(to).post(() =>
        this.#servers.get(to)?.incoming.onBatch(name, { type: 'client', messages: [message] }),
      )
    this.every(CLIENT_TICK_MS, () => client.step({ type: 'tick' }))
    this.#clients.set(name, client)
    return client
  }

  #loop(id: string): SlowLoop {
    const loop = this.#loops.get(id) ?? new SlowLoop(this.#time)
    this.#loops.set(id, loop)
    return loop
  }

  /** Gives a server the virtual network, and charges it for its replies. */
  #attach(server: DataServer, costMs: SlowChainOptions['costMs']): void {
    const { id, outgoing } = server
    const loop = this.#loop(id)
    const send = (arrive: () => void) => this.#time.at((loop.nowMs() + NETWORK_DELAY_MS) * US_PER_MS, arrive)
    const toClient = outgoing.toClient.bind(outgoing)
    outgoing.toClient = (to, reply) => {
      loop.spend(costMs(reply))
      toClient(to, reply)
    }
    outgoing.sender = {
      toServer: (to, items) =>
        send(() =>
          this.#loop(to).post(() => this.#servers.get(to)?.incoming.onBatch(id, { type: 'chain', items })),
        ),
      toClient: (to, replies) => {
        for (const reply of replies) send(() => this.#clients.get(to)?.reply(id, reply))
        return true
      },
      flush() {},
      setAddress() {},
      close: async () => {},
    }
    this.#servers.set(id, server)
    this.every(NETWORK_DELAY_MS, () => loop.iterateUnlessBusy())
  }
}
