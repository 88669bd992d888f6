import { describe, expect, test } from 'vitest'
import { LAN_TIMING_MODEL } from '../../../workbench/sim/kernel/network-model.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { SimWorld } from '../../../workbench/sim/kernel/world.ts'

const LATENCY_US = 100

/**
 * Starts one process. `work` queues an action that runs after `us` of its CPU time. Events that arrive within
 * `iterationUs` share an iteration; 0 turns that batching off.
 */
function startProcess({ iterationUs = 0 } = {}) {
  const network = { ...LAN_TIMING_MODEL, latencyUs: [LATENCY_US, LATENCY_US], slowShare: 0 } as const
  const world = new SimWorld({ rng: new Rng(1), network, iterationUs })
  const process = world.addProcess('a')
  process.start(() => {})
  const work = (us: number, action: () => void) => {
    process.occupy(us)
    process.run(action)
  }
  return { world, scheduler: world.scheduler, process, work }
}

describe('work that takes CPU time', () => {
  test('a busy CPU does one piece of work after the other, and counts fractions of microseconds', () => {
    const { scheduler, work } = startProcess()
    const [pieceUs, runUs] = [48.66, 200_000]
    let done = 0
    for (let i = 0; i < 10_000; i++) work(pieceUs, () => done++) // more than fits into the run
    scheduler.runFor(runUs)
    expect(done).toBe(Math.floor(runUs / pieceUs))
  })

  test('an idle CPU takes work at once', () => {
    const { scheduler, work } = startProcess()
    const doneUs: number[] = []
    for (const atUs of [1000, 5000]) scheduler.at(atUs, () => work(30, () => doneUs.push(scheduler.nowUs)))
    scheduler.runFor(1e6)
    expect(doneUs).toEqual([1030, 5030])
  })

  test.each([
    {
      title: 'without batching, each event is an iteration of its own',
      iterationUs: 0,
      expected: [10, 20, 30, 40].map((endUs) => ({ events: 1, endUs })),
    },
    {
      title: 'with batching, an iteration ends only after all waiting work',
      iterationUs: 1,
      expected: [{ events: 4, endUs: 40 }],
    },
  ])('$title', ({ iterationUs, expected }) => {
    const { scheduler, process, work } = startProcess({ iterationUs })
    const iterations: { events: number; endUs: number }[] = []
    let inIteration = 0
    const endIteration = () => {
      iterations.push({ events: inIteration, endUs: scheduler.nowUs })
      inIteration = 0
    }
    // Four events arrive at once, and each costs 10 µs.
    for (let i = 0; i < 4; i++)
      work(10, () => {
        inIteration++
        process.atIterationEnd(endIteration)
      })
    scheduler.runFor(1e6)
    expect(iterations).toEqual(expected)
  })

  test('the network’s `costModel` can delay a message, and charge its receiver CPU time', () => {
    const { world, scheduler, process } = startProcess()
    const receivedUs: number[] = []
    const handlers = { onReceive: () => receivedUs.push(scheduler.nowUs), onDown: () => {} }
    const receiver = world.addProcess('b')
    receiver.start(() => world.network.listen(receiver, 'listener', () => handlers))
    const link = world.network.dial(process, 'b', 'listener', handlers)
    scheduler.runFor(1000)
    const handlingUs = 70
    const sentAtUs = scheduler.nowUs
    // Each message leaves after as many microseconds as its payload says.
    world.network.costModel = {
      carry: ({ payload }, leave) => {
        scheduler.after(Number(payload), leave)
        return () => receiver.occupy(handlingUs)
      },
      waitingBytes: () => 0,
      passedBytes: () => 0,
    }
    const firstDelayUs = 50
    link.send(firstDelayUs)
    link.send(firstDelayUs + 10)
    scheduler.runFor(1000)
    // The second message arrives 10 µs after the first, and waits until the receiver is idle again.
    const firstReceivedUs = sentAtUs + firstDelayUs + LATENCY_US
    expect(receivedUs).toEqual([firstReceivedUs, firstReceivedUs + handlingUs])
  })

  test('a process that crashes loses its waiting work, and is idle after its restart', () => {
    const { scheduler, process, work } = startProcess()
    const doneAtUs: { beforeCrash?: number; afterRestart?: number } = {}
    work(1000, () => {
      doneAtUs.beforeCrash = scheduler.nowUs
    })
    const [crashAtUs, workUs] = [5, 10]
    scheduler.runFor(crashAtUs)
    process.crash()
    process.start(() =>
      work(workUs, () => {
        doneAtUs.afterRestart = scheduler.nowUs
      }),
    )
    scheduler.runFor(1e6)
    expect(doneAtUs).toEqual({ afterRestart: crashAtUs + workUs })
  })
})
