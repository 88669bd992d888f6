/**
 * Tests manual actions on messages in flight: a reader of the teaching page may drop, hold, delay or deliver
 * each message by hand.
 */
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { SimConnectionEndpoint } from '../../../workbench/sim/kernel/connection.ts'
import type { InFlightMessageAction } from '../../../workbench/sim/kernel/in-flight-message.ts'
import { Network } from '../../../workbench/sim/kernel/network.ts'
import { type SimKernelServices, SimProcess } from '../../../workbench/sim/kernel/process.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { VirtualTimeScheduler } from '../../../workbench/sim/kernel/scheduler.ts'
import { HashedEventTrace } from '../../../workbench/sim/kernel/trace.ts'

/** A connection from `a` to `b` that never breaks. Its messages are the numbers 1, 2, 3 and so on. */
class TestConnection {
  readonly scheduler = new VirtualTimeScheduler()
  readonly network: Network
  readonly received: number[] = []
  readonly dropped = new Set<number>()
  readonly #endpoint: SimConnectionEndpoint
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
    if (a === undefined || b === undefined) throw new Error('a process is missing')
    for (const simProcess of [a, b]) simProcess.start(() => {})
    this.network.listen(b, 'listener', () => ({
      onReceive: (payload) => this.received.push(payload as number),
      onDown: () => {},
    }))
    this.#endpoint = this.network.dial(a, 'b', 'listener', { onReceive: () => {}, onDown: () => {} })
  }

  get sent(): number {
    return this.#sent
  }

  send(): void {
    this.#endpoint.send(++this.#sent)
  }

  /** Applies an action to the message in flight that `index` selects. */
  applyAction(index: number, action: InFlightMessageAction): void {
    const messagesInFlight = this.network.messagesInFlight()
    const inFlight = messagesInFlight[index % Math.max(1, messagesInFlight.length)]
    if (inFlight === undefined) return
    // `applyManualAction` returns null if it has applied the action.
    if (this.network.applyManualAction(inFlight.id, action) === null && action.type === 'drop')
      this.dropped.add(inFlight.payload as number)
  }

  async runForUs(us: number): Promise<void> {
    await this.scheduler.runUntil(this.scheduler.nowUs + us)
  }
}

const arbitraryAction: fc.Arbitrary<InFlightMessageAction> = fc.oneof(
  fc.constantFrom({ type: 'drop' } as const, { type: 'hold' } as const, { type: 'deliver' } as const),
  fc.nat(4_000).map((byUs) => ({ type: 'delay', byUs }) as const),
)
const arbitraryStep = fc.oneof(
  fc.record({ type: fc.constant('send' as const) }),
  fc.record({ type: fc.constantFrom('cut' as const, 'heal' as const) }),
  fc.record({ type: fc.constant('action' as const), index: fc.nat(20), action: arbitraryAction }),
)

test('under manual actions and cuts, each message arrives once and in order, unless dropped', async () => {
  await fc.assert(
    fc.property(
      fc.nat(1_000),
      fc.array(fc.record({ step: arbitraryStep, pauseUs: fc.nat(1_500) }), { maxLength: 80 }),
      async (seed, steps) => {
        const connection = new TestConnection(seed)
        await connection.runForUs(10_000) // the connection opens
        for (const { step, pauseUs } of steps) {
          if (step.type === 'send') connection.send()
          else if (step.type === 'action') connection.applyAction(step.index, step.action)
          else connection.network[step.type]('a', 'b')
          await connection.runForUs(pauseUs)
        }
        // Let everything arrive: heal the cut, and deliver the messages that are still held.
        connection.network.healAll()
        await connection.runForUs(20_000)
        for (const { id } of connection.network.messagesInFlight())
          connection.network.applyManualAction(id, { type: 'deliver' })
        await connection.runForUs(20_000)
        const all = Array.from({ length: connection.sent }, (_, i) => i + 1)
        expect(connection.received).toEqual(all.filter((n) => !connection.dropped.has(n)))
      },
    ),
    { numRuns: 150 },
  )
})
