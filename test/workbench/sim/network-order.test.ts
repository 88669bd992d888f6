import { expect, test } from 'vitest'
import type { SimConnectionEndpoint } from '../../../workbench/sim/kernel/connection.ts'
import { Network } from '../../../workbench/sim/kernel/network.ts'
import { type SimKernelServices, SimProcess } from '../../../workbench/sim/kernel/process.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { VirtualTimeScheduler } from '../../../workbench/sim/kernel/scheduler.ts'
import { HashedEventTrace } from '../../../workbench/sim/kernel/trace.ts'

const NETWORK_MODEL = {
  latencyUs: [100, 900],
  slowShare: 0,
  breakAfterUs: [50_000, 50_000],
  dialTimeoutUs: 5_000,
} as const

/** Creates a kernel in which an exception of a process fails the test. */
const createKernel = (scheduler: VirtualTimeScheduler): SimKernelServices => ({
  scheduler,
  trace: new HashedEventTrace(),
  onBug: (_, error) => expect.fail(`a process has thrown ${error}`),
})

/**
 * Sends five messages before a link is cut, and a sixth after it heals. Returns those that arrive. Both times
 * count from the sending of the five.
 */
async function sendThroughCut(options: {
  seed: number
  cutAfterUs: number
  healAfterUs: number
}): Promise<unknown[]> {
  const scheduler = new VirtualTimeScheduler()
  const kernel = createKernel(scheduler)
  const network = new Network(scheduler, new Rng(options.seed), NETWORK_MODEL)
  const a = new SimProcess(kernel, 'a', new Rng(7))
  const b = new SimProcess(kernel, 'b', new Rng(7))
  const received: unknown[] = []
  let connection: SimConnectionEndpoint | null = null
  b.start(() =>
    network.listen(b, 'listener', () => ({
      onReceive: (payload) => received.push(payload),
      onDown: () => received.push('down'),
    })),
  )
  a.start(() => {
    connection = network.dial(a, 'b', 'listener', { onReceive: () => {}, onDown: () => {} })
  })
  const sentAtUs = 20_000
  scheduler.at(sentAtUs, () => {
    for (let i = 1; i <= 5; i++) connection?.send(i)
  })
  scheduler.at(sentAtUs + options.cutAfterUs, () => network.cut('a', 'b'))
  scheduler.at(sentAtUs + options.healAfterUs, () => network.heal('a', 'b'))
  scheduler.at(sentAtUs + options.healAfterUs + 1, () => connection?.send(6))
  await scheduler.runUntil(sentAtUs + 40_000)
  return received
}

test('a cut that heals while messages are in flight does not reorder them', async () => {
  for (let seed = 1; seed <= 200; seed++) {
    const rng = new Rng(seed)
    const cutAfterUs = rng.between(1, 800)
    const healAfterUs = cutAfterUs + rng.between(1, 400)
    expect(await sendThroughCut({ seed, cutAfterUs, healAfterUs }), `seed ${seed}`).toEqual([
      1, 2, 3, 4, 5, 6,
    ])
  }
})

test('a process that is busy and then paused accepts a connection before it reads from it', async () => {
  const scheduler = new VirtualTimeScheduler()
  const kernel = createKernel(scheduler)
  const network = new Network(scheduler, new Rng(1), NETWORK_MODEL)
  const client = new SimProcess(kernel, 'client', new Rng(2))
  const server = new SimProcess(kernel, 'server', new Rng(3))
  const received: unknown[] = []
  server.start(() =>
    network.listen(server, 'listener', () => ({
      onOpen: () => received.push('open'),
      onReceive: (payload) => received.push(payload),
      onDown: () => received.push('down'),
    })),
  )
  // The connection arrives while the server is busy, and the message while it is paused.
  server.occupy(20_000)
  client.start(() => {
    const connection = network.dial(client, 'server', 'listener', { onReceive: () => {}, onDown: () => {} })
    scheduler.at(10_000, () => connection.send('hello'))
  })
  scheduler.at(5_000, () => server.pause())
  scheduler.at(30_000, () => server.resume())
  await scheduler.runUntil(40_000)
  expect(received).toEqual(['open', 'hello'])
})
