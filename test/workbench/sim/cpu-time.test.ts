import { describe, expect, test } from 'vitest'
import { LAN_TIMING_MODEL } from '../../../workbench/sim/kernel/network-model.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { SimWorld } from '../../../workbench/sim/kernel/world.ts'

function machine(iterationUs = 0) {
  const network = { ...LAN_TIMING_MODEL, latencyUs: [100, 100], slowShare: 0 } as const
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
  test('the rate of a busy CPU is the inverse of the service time, including fractions of microseconds', () => {
    const { scheduler, work } = machine()
    let done = 0
    for (let i = 0; i < 10_000; i++) work(48.66, () => done++)
    scheduler.runFor(200_000)
    expect(done).toBe(Math.floor(200_000 / 48.66))
  })

  test('an idle processor takes work at once', () => {
    const { scheduler, work } = machine()
    const doneUs: number[] = []
    for (const atUs of [1000, 5000]) scheduler.at(atUs, () => work(30, () => doneUs.push(scheduler.nowUs)))
    scheduler.runFor(1e6)
    expect(doneUs).toEqual([1030, 5030])
  })

  test.each([
    ['each event is an iteration of its own', 0, ['1 at 10', '1 at 20', '1 at 30', '1 at 40']],
    ['an iteration that gathers ends after the work that waits', 1, ['4 at 40']],
  ])('%s', (_, iterationUs, expected) => {
    const { scheduler, process, work } = machine(iterationUs)
    const iterations: string[] = []
    let inIteration = 0
    const endIteration = () => {
      iterations.push(`${inIteration} at ${scheduler.nowUs}`)
      inIteration = 0
    }
    for (let i = 0; i < 4; i++)
      work(10, () => {
        inIteration++
        process.atIterationEnd(endIteration)
      })
    scheduler.runFor(1e6)
    expect(iterations).toEqual(expected)
  })

  test('a transit decides when a message leaves, and is told when it is handled', () => {
    const { world, scheduler, process } = machine()
    const heardUs: number[] = []
    const events = { onReceive: () => heardUs.push(scheduler.nowUs), onDown: () => {} }
    const receiver = world.addProcess('b')
    receiver.start(() => world.network.listen(receiver, 'listener', () => events))
    const link = world.network.dial(process, 'b', 'listener', events)
    scheduler.runFor(1000)
    world.network.transit = {
      carry: ({ payload }, leave) => {
        scheduler.after(Number(payload), leave)
        return () => receiver.occupy(70)
      },
      waitingBytes: () => 0,
      passedBytes: () => 0,
    }
    link.send(50)
    link.send(60)
    scheduler.runFor(1000)
    expect(heardUs).toEqual([1000 + 50 + 100, 1000 + 50 + 100 + 70])
  })

  test('a process that crashes forgets what waited, and works again', () => {
    const { scheduler, process, work } = machine()
    const done: string[] = []
    work(1000, () => done.push('before'))
    scheduler.runFor(5)
    process.crash()
    process.start(() => work(10, () => done.push(`after, at ${scheduler.nowUs}`)))
    scheduler.runFor(1e6)
    expect(done).toEqual(['after, at 15'])
  })
})
