import { expect, test } from 'vitest'
import { performVisitorAction } from '../../../../../workbench/learn/page/board/perform-action.ts'
import { Network } from '../../../../../workbench/sim/kernel/network.ts'
import { Rng } from '../../../../../workbench/sim/kernel/rng.ts'
import { VirtualTimeScheduler } from '../../../../../workbench/sim/kernel/scheduler.ts'

test('healing a link ends its slowdown in each direction that is healed', () => {
  const network = new Network(new VirtualTimeScheduler(), new Rng(1), {
    latencyUs: [100, 3_000],
    slowShare: 0,
    breakAfterUs: [1e12, 1e12],
    dialTimeoutUs: 1_000,
  })
  const servers = [{ name: 'n1' }, { name: 'n2' }]
  // This stub has only the parts of a cluster that an action on a link uses.
  const cluster = { network, servers, coordinators: [], clients: [], process: () => ({}) }
  const target = { cluster } as unknown as Parameters<typeof performVisitorAction>[0]
  const slowBothDirections = () => {
    performVisitorAction(target, { type: 'slow-link', from: 'n1', to: 'n2', factor: 10 })
    performVisitorAction(target, { type: 'slow-link', from: 'n2', to: 'n1', factor: 10 })
  }

  // `isHealthy` holds only if neither direction is slow.
  slowBothDirections()
  performVisitorAction(target, { type: 'heal', from: 'n1', to: 'n2', both: false })
  expect(network.isHealthy('n1', 'n2')).toBe(false)
  performVisitorAction(target, { type: 'heal', from: 'n2', to: 'n1', both: false })
  expect(network.isHealthy('n1', 'n2')).toBe(true)

  slowBothDirections()
  performVisitorAction(target, { type: 'heal', from: 'n1', to: 'n2', both: true })
  expect(network.isHealthy('n1', 'n2')).toBe(true)
})
