import { describe, expect, test } from 'vitest'
import { plan } from '../../../coordinator/manager/planner.ts'
import { newPlannerState } from '../../../coordinator/manager/view.ts'
import type { ChainConfig } from '../../../protocol/chain-config.ts'
import type { ReplicaReport } from '../../../protocol/cluster.ts'
import { C0, config, next, report, server, three, view } from './sketch.ts'

describe('more or fewer members', () => {
  const five = ['n1', 'n2', 'n3', 'n4', 'n5'].map((id) => server(id))

  test('spare servers join one at a time', () => {
    expect(next({ servers: five, factor: 5, chain: config(9, 'n1 n2 n3') })).toBe('join: n1 n2 n3 +n4')
    expect(next({ servers: five, factor: 5, chain: config(9, 'n1 n2 n3 n4*') })).toBe('nothing: ')
    expect(next({ servers: five, factor: 5, chain: config(9, 'n1 n2 n3 n4') })).toBe('join: n1 n2 n3 n4 +n5')
    expect(next({ servers: three, factor: 5, chain: config(9, 'n1 n2 n3') })).toBe(
      'nothing: c0 is 2 short of 5 members; there is no spare server',
    )
  })

  test('surplus members leave one at a time, and only while all others serve', () => {
    const chain = config(9, 'n1 n2 n3 n4 n5')
    expect(next({ servers: five, chain })).toBe('leave: n1 n2 n3 n4 n5-')
    expect(next({ servers: five, chain: config(9, 'n1 n2 n3 n4 n5-') })).toBe('nothing: ')
    expect(next({ servers: five, chain: config(9, 'n1 n2 n3 n4 n5*') })).toBe('nothing: ')
    expect(next({ servers: five, chain: config(9, 'n1 n2 n3 n4') })).toBe('leave: n1 n2 n3 n4-')
    expect(next({ servers: five, chain: config(9, 'n1 n2 n3') })).toBe('nothing: ')
    // A server that is to be drained goes first.
    expect(next({ servers: five, chain, drains: ['n2'] })).toBe('leave: n1 n2- n3 n4 n5')
  })

  test('those stay that use most zones', () => {
    const zones = ['a', 'b', 'b', 'c'].map((zone, i) => server(`n${i + 1}`, { zone }))
    expect(next({ servers: zones, chain: config(9, 'n1 n2 n3 n4') })).toBe('leave: n1 n2 n3- n4')
  })

  test('one that was not needed may come back at once', () => {
    const state = newPlannerState()
    expect(next({ servers: five, chain: config(9, 'n1 n2 n3 n4') }, state)).toBe('leave: n1 n2 n3 n4-')
    const left = { servers: five, chain: config(10, 'n1 n2 n3 n4-'), reports: [report('n4', 10, 'left')] }
    expect(next(left, state)).toBe('drop-left: n1 n2 n3')
    const four = [...three, server('n4')]
    expect(next({ servers: four, factor: 4, chain: config(11, 'n1 n2 n3') }, state)).toBe(
      'join: n1 n2 n3 +n4',
    )
  })

  test('one chain can have another number than the rest', () => {
    const sketch = view({ servers: five, chain: config(9, 'n1 n2 n3') })
    const options = { ...sketch.options, chainReplicas: { [C0]: 4 } }
    expect(plan({ ...sketch, options }).proposals[0]?.step).toBe('join')
  })
})

describe('moving a head', () => {
  const four = [...three, server('n4')]
  /** Returns the rounds of one manager under an order to make n3 the head. */
  const manager = (servers: typeof three) => {
    const state = newPlannerState()
    return (chain: ChainConfig, ...reports: ReplicaReport[]) =>
      next({ servers, head: 'n3', chain, reports }, state)
  }

  test('a spare joins first and leaves last, so that three members always serve', () => {
    const step = manager([...four, server('n5')])
    expect(step(config(9, 'n1 n2 n3'))).toBe('join: n1 n2 n3 +n4')
    expect(step(config(10, 'n1 n2 n3', 'n4'), report('n4', 10, 'synced'))).toBe('append: n1 n2 n3 n4*')
    expect(step(config(11, 'n1 n2 n3 n4*'))).toBe('nothing: ')
    expect(step(config(12, 'n1 n2 n3 n4'))).toBe('leave: n1- n2 n3 n4')
    expect(step(config(13, 'n1- n2 n3 n4'), report('n1', 13, 'left'))).toBe('drop-left: n2 n3 n4')
    expect(step(config(14, 'n2 n3 n4'))).toBe('join: n2 n3 n4 +n1')
    expect(step(config(15, 'n2 n3 n4', 'n1'), report('n1', 15, 'synced'))).toBe('append: n2 n3 n4 n1*')
    expect(step(config(17, 'n2 n3 n4 n1'))).toBe('leave: n2- n3 n4 n1')
    expect(step(config(19, 'n3 n4 n1'))).toBe('join: n3 n4 n1 +n2')
    expect(step(config(22, 'n3 n4 n1 n2'))).toBe('leave: n3 n4- n1 n2')
    expect(step(config(24, 'n3 n1 n2'))).toBe('nothing: n3 is the head of c0')
  })

  test('the spare keeps the place of a member that cannot come back', () => {
    const step = manager(four)
    expect(step(config(9, 'n1 n3 n2'))).toBe('join: n1 n3 n2 +n4')
    expect(step(config(12, 'n1 n3 n2 n4'))).toBe('leave: n1- n3 n2 n4')
    expect(step(config(15, 'n3 n2 n4', 'n1'), report('n1', 15, 'failed'))).toBe('cancel-join: n3 n2 n4')
    expect(step(config(16, 'n3 n2 n4'))).toBe('nothing: n3 is the head of c0')
  })

  test('the next manager finds a member too many, and keeps the one that is to be the head', () => {
    expect(manager(four)(config(12, 'n1 n2 n4 n3'))).toBe('leave: n1 n2 n4- n3')
  })

  test('with a spare, the head of two members can move', () => {
    const chain = config(9, 'n1 n2')
    expect(next({ servers: three, factor: 2, head: 'n2', chain })).toBe('join: n1 n2 +n3')
  })

  test('without a spare, the members before the new head leave in turn, and join again', () => {
    const step = manager(three)
    expect(step(config(9, 'n1 n2 n3'))).toBe('leave: n1- n2 n3')
    expect(step(config(10, 'n1- n2 n3'), report('n1', 10, 'left'))).toBe('drop-left: n2 n3')
    expect(step(config(11, 'n2 n3'))).toBe('join: n2 n3 +n1')
    expect(step(config(12, 'n2 n3', 'n1'), report('n1', 12, 'synced'))).toBe('append: n2 n3 n1*')
    expect(step(config(13, 'n2 n3 n1*'))).toBe('nothing: ')
    expect(step(config(14, 'n2 n3 n1'))).toBe('leave: n2- n3 n1')
    expect(step(config(15, 'n3 n1 n2'))).toBe('nothing: n3 is the head of c0')
  })

  test('an order that cannot be carried out ends', () => {
    const refused = (head: string, members: string, factor = 3) =>
      next({ servers: three.slice(0, factor), factor, head, chain: config(9, members) })
    expect(refused('n4', 'n1 n2 n3')).toBe('nothing: n4 does not serve c0, so it cannot be its head')
    expect(refused('n2', 'n1 n2', 2)).toMatch(/only 1 of its members would serve\. Start another server/)
  })
})
