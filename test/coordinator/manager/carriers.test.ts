import { describe, expect, test } from 'vitest'
import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import { newPlannerState } from '../../../coordinator/manager/view.ts'
import { config, first, health, next, report, server, three, view } from './sketch.ts'

const hung = (id: string, links = {}) => health(id, links, { isDiskHung: true, syncMs: 2_000 })
const marked = config(6, 'n1- n2')

describe('a leaving member', () => {
  const reports = [report('n1', 6, 'left')]
  const sketch = { servers: three.slice(0, 2), chain: marked, reports, silent: ['n2'] }

  test.each([
    ['has a hung disk', hung('n2'), 500],
    ['is frozen', health('n1', { n2: 'silent' }), 500],
    ['is dead', health('n1', { n2: 'refuses' }), 0],
  ])('stays if the only other one %s', (_, evidence, ms) => {
    expect(first({ ...sketch, health: [evidence] })).toBe(`${ms} ms, stay: n1 n2-`)
  })

  test('stays if the disk of the other one hangs after its sign of life', () => {
    expect(first({ ...sketch, silent: [], health: [hung('n2')] })).toBe('500 ms, stay: n1 n2-')
  })

  test('stays only if none of the others can carry the chain', () => {
    const longer = { ...sketch, servers: three, chain: config(6, 'n1- n2 n3') }
    expect(first({ ...longer, health: [hung('n2'), hung('n3')] })).toBe('500 ms, stay: n1 n2- n3-')
    expect(first({ ...longer, health: [hung('n2')] })).toBe('500 ms, leave: n1- n2- n3')
  })

  test('leaves if the two only accuse each other', () => {
    const cut = [health('n1', { n2: 'silent' }), health('n2', { n1: 'silent' })]
    expect(first({ ...sketch, health: cut })).toBe('12000 ms, drop-left: n2')
  })

  test('is neither chosen nor dropped if it may be frozen, or is hung too', () => {
    expect(first({ ...sketch, reports: [], health: [hung('n2')] })).toMatch(/^nothing/)
    expect(first({ ...sketch, health: [hung('n1'), hung('n2')] })).toMatch(/^nothing/)
  })

  test('is not fenced while it cannot be dropped, so that it has a lease in its other chains', () => {
    const { fences } = planClusterChanges(view({ ...sketch, reports: [], health: [hung('n2')] }))
    expect(fences).toMatchObject([{ server: 'n1', isRaised: false }])
  })

  test('gets no time to finish its writes if it dies during its drain', () => {
    const drained = { servers: three, chain: config(6, 'n1- n2 n3'), drains: ['n1'] }
    expect(first(drained)).toBe('2000 ms, drop-left: n2 n3')
    expect(next({ ...drained, health: [health('n2', { n1: 'refuses' })] })).toBe('drop-left: n2 n3')
  })
})

describe('a restarted member beside a hung one', () => {
  const back = server('n1', { incarnation: 2, holds: { c0: { epoch: 5, last: 9 } } })
  const sketch = {
    servers: [back, server('n2')],
    chain: marked,
    health: [hung('n2')],
    silent: ['n2'],
    fenced: { n1: 0, n2: 0 },
    aloneAfterMs: 0,
  }

  test('waits like any member that returns alone, because the hung one cannot give it a second copy', () => {
    expect(first({ ...sketch, aloneAfterMs: 3_000 })).toBe('3500 ms, return: n1@2')
  })

  test('takes over when the lease of the hung one is over', () => {
    expect(first(sketch)).toBe('500 ms, return: n1@2')
    expect(first({ ...sketch, fenced: { n1: 0, n2: 1_000 } })).toBe('1000 ms, return: n1@2')
  })

  test('takes over if the third member is damaged, which counts as the second one that is back', () => {
    const withThird = {
      ...sketch,
      servers: [...sketch.servers, server('n3')],
      chain: config(6, 'n1- n2 n3-'),
      reports: [{ ...report('n3', 6, 'left'), damage: 'a bad row' }],
      fenced: { n1: 0, n2: 0, n3: 0 },
      aloneAfterMs: 300_000,
    }
    expect(first(withThird)).toBe('500 ms, return: n1@2')
    expect(first({ ...withThird, fenced: { n1: 0, n2: 0, n3: 1_000 } })).toBe('1000 ms, return: n1@2')
  })

  test('must first outlast its session, if the hung one cannot reach it', () => {
    const doubted = { ...sketch, health: [hung('n2', { n1: { state: 'silent', incarnation: 2 } })] }
    const state = newPlannerState()
    expect(first(doubted, state)).toMatch(/^nothing/)
    expect(next({ ...doubted, nowMs: 112_500 }, state)).toBe('return: n1@2')
  })

  test('does not take over without its data, or if a power cut may have cost it writes', () => {
    const wiped = server('n1', { incarnation: 2 })
    expect(first({ ...sketch, servers: [wiped, server('n2')] })).toMatch(/^nothing/)
    expect(first({ ...sketch, durability: 'interval' })).toMatch(/^nothing/)
  })
})
