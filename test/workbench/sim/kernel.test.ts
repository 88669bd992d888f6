/**
 * Tests the simulator's kernel: virtual time, processes, and the links between them. The scheduler and the
 * network count in microseconds. The timers and the clock of a process count in milliseconds.
 */
import { describe, expect, test } from 'vitest'
import { Network } from '../../../workbench/sim/kernel/network.ts'
import { type SimKernelServices, SimProcess } from '../../../workbench/sim/kernel/process.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { VirtualTimeScheduler } from '../../../workbench/sim/kernel/scheduler.ts'
import { HashedEventTrace } from '../../../workbench/sim/kernel/trace.ts'
import { SimTransport } from '../../../workbench/sim/kernel/transport.ts'

const NETWORK_MODEL = {
  latencyUs: [100, 200],
  slowShare: 0,
  breakAfterUs: [5_000, 5_000],
  dialTimeoutUs: 1_000,
} as const

/** An iteration of a process gathers the events of `iterationUs`. `bugs` collects what processes throw. */
function createSim({ iterationUs }: { iterationUs?: number } = {}) {
  const scheduler = new VirtualTimeScheduler()
  const rng = new Rng(1)
  const bugs: unknown[] = []
  const kernel: SimKernelServices = {
    scheduler,
    trace: new HashedEventTrace(),
    onBug: (_, error) => bugs.push(error),
    ...(iterationUs === undefined ? {} : { iterationUs }),
  }
  const network = new Network(scheduler, rng.fork('network'), NETWORK_MODEL)
  const addProcess = (name: string) => new SimProcess(kernel, name, rng.fork(name))
  return { scheduler, kernel, network, bugs, addProcess }
}

/** Starts a process that records each message as `sender:payload`, and each broken link with its reason. */
function startPeer(sim: ReturnType<typeof createSim>, name: string) {
  const process = sim.addProcess(name)
  const received: string[] = []
  let transport: SimTransport | null = null
  const start = () =>
    process.start(() => {
      transport = new SimTransport({
        network: sim.network,
        process,
        listener: 'peer',
        listens: true,
        events: {
          onPayload: (from, payload) => received.push(`${from}:${payload}`),
          onDown: (peer, reason) => received.push(`${peer} down: ${reason}`),
        },
      })
    })
  start()
  return { process, received, start, send: (to: string, payload: unknown) => transport?.send(to, payload) }
}

describe('time', () => {
  test('events run in order of time, and simultaneous ones in order of scheduling', async () => {
    const { scheduler } = createSim()
    const seen: string[] = []
    scheduler.at(20, () => seen.push('c'))
    scheduler.at(10, () => {
      seen.push('a')
      scheduler.at(10, () => seen.push('b'))
    })
    scheduler.at(15, () => seen.push('never')).cancel()
    await scheduler.runUntil(100)
    expect(seen).toEqual(['a', 'b', 'c'])
    expect(scheduler.nowUs).toBe(100)
  })

  test('promises are settled before the next event', async () => {
    const { scheduler } = createSim()
    const seen: string[] = []
    scheduler.at(1, () => {
      scheduler.expectPromises()
      void (async () => {
        for (let i = 0; i < 10; i++) await null
        seen.push('promise')
      })()
    })
    scheduler.at(1, () => seen.push('next event'))
    await scheduler.runUntil(2)
    expect(seen).toEqual(['promise', 'next event'])
  })

  test('a clock that runs fast fires its timers early, by the scheduler’s time', async () => {
    const { scheduler, addProcess } = createSim()
    const fast = addProcess('fast')
    let firedUs = 0
    fast.start(() => {
      fast.setClockRate(1.25)
      fast.timers.after(100, () => {
        firedUs = scheduler.nowUs
      })
    })
    await scheduler.runUntil(1_000_000)
    // The timer of 100 ms fires after 80 ms. When one second has passed, the clock shows 1.25 s.
    expect(firedUs).toBe(100_000 / 1.25)
    expect(fast.nowMs()).toBeCloseTo(1000 * 1.25, 3)
  })
})

describe('iterations', () => {
  test('an iteration gathers the events within `iterationUs` after its first one', async () => {
    const { scheduler, addProcess } = createSim({ iterationUs: 20 })
    const subject = addProcess('subject')
    const seen: string[] = []
    const end = () => seen.push(`end at ${scheduler.nowUs}`)
    subject.start(() => {})
    for (const atUs of [100, 110, 200])
      scheduler.at(atUs, () =>
        subject.run(() => {
          seen.push(`event at ${scheduler.nowUs}`)
          subject.atIterationEnd(end)
        }),
      )
    await scheduler.runUntil(1_000)
    expect(seen).toEqual(['event at 100', 'event at 110', 'end at 120', 'event at 200', 'end at 220'])
  })

  test('with `iterationUs: 0`, an iteration ends within the scheduler’s event that began it', async () => {
    const { scheduler, addProcess } = createSim({ iterationUs: 0 })
    const subject = addProcess('subject')
    const seen: string[] = []
    // Each function is passed twice to `atIterationEnd`, and must be called only once.
    const second = () => seen.push('second end')
    const first = () => {
      seen.push('first end')
      subject.atIterationEnd(second)
      subject.atIterationEnd(second)
    }
    subject.start(() => {})
    const eventCountBefore = scheduler.count
    scheduler.at(100, () =>
      subject.run(() => {
        subject.atIterationEnd(first)
        subject.atIterationEnd(first)
        seen.push('event')
      }),
    )
    await scheduler.runUntil(1_000)
    expect(seen).toEqual(['event', 'first end', 'second end'])
    expect(scheduler.count - eventCountBefore).toBe(1)
  })

  test('a crash cancels the remaining work of its iteration', () => {
    const { addProcess } = createSim({ iterationUs: 0 })
    const subject = addProcess('subject')
    const seen: string[] = []
    subject.start(() => {
      subject.atIterationEnd(() => subject.crash())
      subject.atIterationEnd(() => seen.push('after the end'))
    })
    expect(subject.alive).toBe(false)
    expect(seen).toEqual([])
  })

  test('an endless series of iterations is reported as a bug', async () => {
    const { scheduler, addProcess, bugs } = createSim({ iterationUs: 0 })
    const subject = addProcess('subject')
    const repeatForever = () => subject.atIterationEnd(repeatForever)
    subject.start(repeatForever)
    await scheduler.runUntil(1_000)
    expect(bugs.map(String)).toEqual(['Error: subject: endless loop, 20000 iterations at the same time'])
  })
})

describe('processes', () => {
  test('a crash cancels the timers of a process, and a restart begins a new incarnation', async () => {
    const { scheduler, addProcess } = createSim()
    const subject = addProcess('subject')
    const seen: string[] = []
    subject.start(() => subject.timers.every(1, () => seen.push('tick')))
    scheduler.at(3_500, () => subject.crash())
    await scheduler.runUntil(10_000)
    expect(seen).toEqual(['tick', 'tick', 'tick']) // at 1, 2 and 3 ms
    subject.start(() => {})
    expect(subject.incarnation).toBe(2)
  })

  test('a paused process gets its messages only when it resumes, and its clock runs on', async () => {
    const sim = createSim()
    const a = startPeer(sim, 'a')
    const b = startPeer(sim, 'b')
    sim.scheduler.at(1_000, () => b.process.pause())
    sim.scheduler.at(2_000, () => a.send('b', 'hello'))
    sim.scheduler.at(50_000, () => b.process.resume())
    await sim.scheduler.runUntil(49_999)
    expect(b.received).toEqual([])
    await sim.scheduler.runUntil(60_000)
    expect(b.received).toEqual(['a:hello'])
    expect(b.process.nowMs()).toBe(60)
  })

  test('a slow process spends time on each event', async () => {
    const sim = createSim()
    const a = startPeer(sim, 'a')
    const b = startPeer(sim, 'b')
    b.process.slowDown(10_000) // 10 ms for each event, so five messages take at least 50 ms
    for (let i = 0; i < 5; i++) a.send('b', i)
    await sim.scheduler.runUntil(35_000)
    expect(b.received.length).toBeGreaterThan(0)
    expect(b.received.length).toBeLessThan(5)
    await sim.scheduler.runUntil(80_000)
    expect(b.received).toEqual(['a:0', 'a:1', 'a:2', 'a:3', 'a:4'])
  })

  test('an exception ends the process, and is reported', async () => {
    const { scheduler, addProcess, bugs } = createSim()
    const subject = addProcess('subject')
    subject.start(() =>
      subject.timers.after(1, () => {
        throw new Error('broken')
      }),
    )
    await scheduler.runUntil(2_000)
    expect(subject.alive).toBe(false)
    expect(bugs).toEqual([new Error('broken')])
  })
})

describe('links', () => {
  test('carry everything in order', async () => {
    const sim = createSim()
    const a = startPeer(sim, 'a')
    const b = startPeer(sim, 'b')
    for (let i = 0; i < 100; i++) sim.scheduler.at(i * 10, () => a.send('b', i))
    await sim.scheduler.runUntil(10_000)
    expect(b.received).toEqual(Array.from({ length: 100 }, (_, i) => `a:${i}`))
  })

  test('a short cut delays messages, but loses none', async () => {
    const sim = createSim()
    const a = startPeer(sim, 'a')
    const b = startPeer(sim, 'b')
    a.send('b', 0)
    sim.scheduler.at(1_000, () => sim.network.cut('a', 'b'))
    for (let i = 1; i < 10; i++) sim.scheduler.at(800 + i * 100, () => a.send('b', i))
    sim.scheduler.at(4_000, () => sim.network.heal('a', 'b'))
    await sim.scheduler.runUntil(3_999)
    // At most the three messages that were sent up to the cut have arrived.
    expect(b.received.length).toBeLessThan(4)
    await sim.scheduler.runUntil(10_000)
    expect(b.received).toEqual(Array.from({ length: 10 }, (_, i) => `a:${i}`))
  })

  test('a cut that lasts breaks the link: both ends are told, and its messages are lost', async () => {
    const sim = createSim()
    const a = startPeer(sim, 'a')
    const b = startPeer(sim, 'b')
    a.send('b', 'before')
    sim.scheduler.at(1_000, () => sim.network.cut('a', 'b'))
    sim.scheduler.at(2_000, () => a.send('b', 'lost'))
    sim.scheduler.at(20_000, () => sim.network.heal('a', 'b'))
    sim.scheduler.at(21_000, () => a.send('b', 'after'))
    await sim.scheduler.runUntil(30_000)
    expect(b.received).toEqual(['a:before', 'a down: timed out', 'a:after'])
    expect(a.received).toEqual(['b down: timed out'])
  })

  test('a crash resets the links, and a message in flight does not reach the next incarnation', async () => {
    const sim = createSim()
    const a = startPeer(sim, 'a')
    const b = startPeer(sim, 'b')
    a.send('b', 1)
    sim.scheduler.at(1_000, () => {
      a.send('b', 2)
      b.process.crash()
      b.start()
    })
    sim.scheduler.at(3_000, () => a.send('b', 3))
    await sim.scheduler.runUntil(10_000)
    expect(b.received).toEqual(['a:1', 'a:3'])
    expect(a.received).toEqual(['b down: reset'])
  })

  test('a crash behind a cut resets the link once the cut heals', async () => {
    const sim = createSim()
    const a = startPeer(sim, 'a')
    const b = startPeer(sim, 'b')
    a.send('b', 1)
    sim.scheduler.at(1_000, () => sim.network.cut('b', 'a'))
    sim.scheduler.at(2_000, () => {
      b.process.crash()
      b.start()
    })
    sim.scheduler.at(3_000, () => sim.network.heal('b', 'a'))
    sim.scheduler.at(5_000, () => a.send('b', 2))
    await sim.scheduler.runUntil(10_000)
    expect(a.received).toEqual(['b down: reset'])
    expect(b.received).toEqual(['a:1', 'a:2'])
  })

  test('an answer to one incarnation of a client does not reach the next', async () => {
    const sim = createSim()
    const client = sim.addProcess('client')
    const server = sim.addProcess('server')
    const received: unknown[] = []
    /** The server sees each incarnation of the client under its own address. */
    const clientAddresses: string[] = []
    let transport: SimTransport | null = null
    server.start(() => {
      transport = new SimTransport({
        network: sim.network,
        process: server,
        listener: 'peer',
        listens: true,
        events: { onPayload: (from) => clientAddresses.push(from), onDown: () => {} },
      })
    })
    const answer = (to: string, payload: string) => transport?.sendToClient(to, payload)
    const startClient = () =>
      client.start(() =>
        new SimTransport({
          network: sim.network,
          process: client,
          listener: 'peer',
          listens: false,
          events: { onPayload: (_, payload) => received.push(payload), onDown: () => {} },
        }).send('server', 'request'),
      )

    startClient()
    await sim.scheduler.runUntil(5_000)
    client.crash()
    startClient()
    await sim.scheduler.runUntil(10_000)

    const [oldAddress = '', newAddress = ''] = clientAddresses
    expect(oldAddress).not.toBe(newAddress)
    answer(oldAddress, 'to the old incarnation')
    answer(newAddress, 'to the new incarnation')
    await sim.scheduler.runUntil(20_000)
    expect(received).toEqual(['to the new incarnation'])
  })

  test('a dial is refused if nobody listens, and gets no answer across a cut', async () => {
    const sim = createSim()
    const a = startPeer(sim, 'a')
    startPeer(sim, 'far')
    sim.addProcess('stopped')
    a.send('stopped', 1)
    sim.network.cut('a', 'far')
    a.send('far', 1)
    await sim.scheduler.runUntil(10_000)
    expect(a.received).toEqual(['stopped down: refused', 'far down: no answer'])
  })
})

test('the same seed gives the same trace, and another seed a different one', async () => {
  const run = async (seed: number) => {
    const scheduler = new VirtualTimeScheduler()
    const trace = new HashedEventTrace()
    const kernel: SimKernelServices = { scheduler, trace, onBug: () => {} }
    const rng = new Rng(seed)
    const network = new Network(scheduler, rng.fork('network'), NETWORK_MODEL)
    // Three processes add one to each number that they get, and pass it to a random peer, until it is 50.
    for (const name of ['a', 'b', 'c']) {
      const process = new SimProcess(kernel, name, rng.fork(name))
      process.start(() => {
        const transport = new SimTransport({
          network,
          process,
          listener: 'peer',
          listens: true,
          events: {
            onPayload: (from, payload) => {
              process.note('hears', () => `${from} ${payload}`)
              if (Number(payload) < 50) transport.send(process.rng.pick(['a', 'b', 'c']), Number(payload) + 1)
            },
            onDown: () => {},
          },
        })
        transport.send('a', 0)
      })
    }
    await scheduler.runUntil(1_000_000)
    return trace.hash
  }
  const hash = await run(1)
  expect(await run(1)).toBe(hash)
  expect(await run(2)).not.toBe(hash)
})
