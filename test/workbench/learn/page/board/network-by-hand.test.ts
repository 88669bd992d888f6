import fc from 'fast-check'
import { expect, test } from 'vitest'
import type { SimConnectionEndpoint } from '../../../../../workbench/sim/kernel/connection.ts'
import type { InFlightMessageAction } from '../../../../../workbench/sim/kernel/in-flight-message.ts'
import { Network } from '../../../../../workbench/sim/kernel/network.ts'
import { type SimKernelServices, SimProcess } from '../../../../../workbench/sim/kernel/process.ts'
import { Rng } from '../../../../../workbench/sim/kernel/rng.ts'
import { VirtualTimeScheduler } from '../../../../../workbench/sim/kernel/scheduler.ts'
import { HashedEventTrace } from '../../../../../workbench/sim/kernel/trace.ts'

/** A link from `a` to `b` that never breaks. It records the delivered messages. */
class OneLink {
  readonly scheduler = new VirtualTimeScheduler()
  readonly network: Network
  readonly received: number[] = []
  readonly lost = new Set<number>()
  readonly #link: SimConnectionEndpoint
  #sent = 0

  constructor(seed: number) {
    const { scheduler } = this
    const kernel: SimKernelServices = {
      scheduler,
      trace: new HashedEventTrace(),
      onBug: (_, error) => {
        throw error
      },
    }
    this.network = new Network(scheduler, new Rng(seed), {
      latencyUs: [100, 3_000],
      slowShare: 0,
      // No cut in this test lasts long enough to break the connection.
      breakAfterUs: [1e12, 1e12],
      dialTimeoutUs: 1_000,
    })
    const [a, b] = ['a', 'b'].map((name) => new SimProcess(kernel, name, new Rng(seed).fork(name)))
    if (a === undefined || b === undefined) throw new Error('two processes')
    for (const next of [a, b]) next.start(() => {})
    this.network.listen(b, 'listener', () => ({
      onReceive: (payload) => this.received.push(payload as number),
      onDown: () => {},
    }))
    this.#link = this.network.dial(a, 'b', 'listener', { onReceive: () => {}, onDown: () => {} })
  }

  get sent(): number {
    return this.#sent
  }

  send(): void {
    this.#link.send(++this.#sent)
  }

  /** Applies a fault to the message in flight that `index` selects. */
  applyFault(index: number, fault: InFlightMessageAction): void {
    const messagesInFlight = this.network.messagesInFlight()
    const inFlight = messagesInFlight[index % Math.max(1, messagesInFlight.length)]
    if (inFlight === undefined) return
    // `byHand` returns null if it has applied the fault.
    if (this.network.byHand(inFlight.id, fault) === null && fault.type === 'drop')
      this.lost.add(inFlight.payload as number)
  }

  async pass(us: number): Promise<void> {
    await this.scheduler.runUntil(this.scheduler.nowUs + us)
  }
}

const fault: fc.Arbitrary<InFlightMessageAction> = fc.oneof(
  fc.constantFrom({ type: 'drop' } as const, { type: 'hold' } as const, { type: 'deliver' } as const),
  fc.nat(4_000).map((byUs) => ({ type: 'delay', byUs }) as const),
)
const step = fc.oneof(
  fc.record({ type: fc.constant('send' as const) }),
  fc.record({ type: fc.constantFrom('cut' as const, 'heal' as const) }),
  fc.record({ type: fc.constant('fault' as const), index: fc.nat(20), fault }),
)

test('with manual or automatic delivery, messages keep their order, arrive once, and are lost only if dropped', async () => {
  await fc.assert(
    fc.asyncProperty(
      fc.nat(1_000),
      fc.array(fc.tuple(step, fc.nat(1_500)), { maxLength: 80 }),
      async (seed, steps) => {
        const link = new OneLink(seed)
        await link.pass(10_000)
        for (const [next, us] of steps) {
          if (next.type === 'send') link.send()
          else if (next.type === 'fault') link.applyFault(next.index, next.fault)
          else link.network[next.type]('a', 'b')
          await link.pass(us)
        }
        link.network.healAll()
        await link.pass(20_000)
        for (const { id } of link.network.messagesInFlight()) link.network.byHand(id, { type: 'deliver' })
        await link.pass(20_000)
        const all = Array.from({ length: link.sent }, (_, i) => i + 1)
        expect(link.received).toEqual(all.filter((n) => !link.lost.has(n)))
      },
    ),
    { numRuns: 150 },
  )
})
