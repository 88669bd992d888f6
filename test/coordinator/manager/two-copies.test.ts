/** Tests how the planner keeps the rule of two copies. last-members.test.ts explains the notation. */
import { describe, expect, test } from 'vitest'
import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import { withRaisedFloorIfDue } from '../../../coordinator/manager/restore/histories.ts'
import { type ChainConfig, chainConfigToJson, parseChainConfigJson } from '../../../protocol/chain-config.ts'
import { asEpoch, asServerId } from '../../../protocol/ids.ts'
import { config, planOnce, planUntilStep, report, server, unmarkedView, type ViewSketch } from './sketch.ts'

const WALL_MS = 1_800_000_000_000
const marked = (members: string): ChainConfig => ({ ...config(6, members), needsTwoCopies: true })
/** n3 serves alone since epoch 6. */
const loneChain = (partners = ['n2'], members = 'n3'): ChainConfig => ({
  ...marked(members),
  lone: { server: asServerId('n3'), since: asEpoch(6), partners: partners.map(asServerId) },
})
const restarted = (id: string, held: { epoch: number; last: number; servedAs?: number } | null) =>
  server(id, { incarnation: 2, holds: held === null ? {} : { c0: held } })
const partner = (id: string, last = 20) => restarted(id, { epoch: 5, last })
const intactLone = restarted('n3', { epoch: 6, last: 22 })

function next(sketch: ViewSketch) {
  const [proposal] = planClusterChanges(unmarkedView(sketch)).proposals
  return proposal && withRaisedFloorIfDue(proposal, WALL_MS).config
}

describe('AckOnTwoDisks: the rule', () => {
  const two = [server('n2'), server('n3')]

  test('holds for a new chain of three, and for an unmarked one as soon as two members serve', () => {
    expect(next({ servers: [server('n1'), ...two] })?.needsTwoCopies).toBe(true)
    expect(next({ servers: two, chain: config(6, 'n2 n3') })).toEqual({ ...marked('n2 n3'), epoch: 7 })
    const reports = [report('n2', 6, 'serving')]
    expect(next({ servers: two, chain: config(6, 'n3 n2*'), reports })?.needsTwoCopies).toBe(true)
  })

  test('does not hold for a first node, or for a chain of two', () => {
    expect(next({ servers: [server('n3')], chain: config(6, 'n3') })).toBeUndefined()
    expect(next({ servers: [server('n3')], chain: config(6, 'n2- n3'), factor: 2 })).toEqual(config(7, 'n3'))
  })

  test('does not hold in a cluster that keeps the papers’ rule', () => {
    const view = unmarkedView({ servers: [server('n3')], chain: config(6, 'n2- n3') })
    const { proposals } = planClusterChanges({ ...view, options: { ...view.options, oneCopySuffices: true } })
    expect(proposals[0]?.config).toEqual(config(7, 'n3'))
  })

  test.each([
    ['n2- n3', ['n2']],
    ['n1- n2- n3', ['n1', 'n2']],
    ['n2- n3 n1*-', ['n2']],
  ])('names the member that is left of %s, and those that served with it', (members, partners) => {
    const after = next({ servers: [server('n3')], chain: marked(members) })
    expect(after?.lone).toEqual({ server: 'n3', since: 7, partners })
    expect(after && parseChainConfigJson(chainConfigToJson(after))).toEqual(after)
  })

  test('keeps the lone member until a second one serves', () => {
    expect(next({ servers: two, chain: loneChain() })).toMatchObject({ joining: {}, lone: { since: 6 } })
    const reports = [report('n2', 6, 'serving')]
    const after = next({ servers: two, chain: loneChain(['n2'], 'n3 n2*'), reports })
    expect(after).toEqual({ ...marked('n3 n2'), epoch: 7 })
  })

  test.each([1, 2])('ends when the chain is scaled to %i', (factor) => {
    expect(next({ servers: [server('n3')], chain: loneChain(), factor })).toEqual(config(7, 'n3'))
  })

  test('ends with a reset to the lone member, which loses nothing', () => {
    const reset = { server: asServerId('n3'), incarnation: null }
    expect(next({ servers: [server('n3')], chain: loneChain(), reset })).toEqual({
      ...config(7, 'n3'),
      lastMembers: ['n3'],
      versionFloor: WALL_MS * 1000,
    })
  })

  test('allows no reset to a partner while the lone member serves', () => {
    const reset = { server: asServerId('n2'), incarnation: null }
    expect(planOnce({ servers: two, chain: loneChain(), reset })).toMatch(/member n3 is alive/)
  })

  test('keeps a member that is drained by force, if only one would be left', () => {
    const sketch = { servers: two, chain: config(6, 'n2 n3'), drains: ['n2!'] }
    expect(planUntilStep(sketch)).toMatch(/n2 is being drained, but c0 would take no writes without it/)
    expect(planOnce({ ...sketch, factor: 2 })).toBe('leave: n2- n3')
  })
})

describe('a chain whose lone member has restarted', () => {
  const chain = loneChain()

  test('waits for a partner, and for no other server', () => {
    expect(planUntilStep({ servers: [intactLone, partner('n1')], chain })).toMatch(/waits for n2 to return/)
  })

  test.each([
    ['the lone member', chain],
    ['a partner', { ...marked('n1'), lastMembers: ['n3', 'n1', 'n2'] }],
  ])('counts a partner only after it has seen its drop, if %s was the last to run', (_, chain) => {
    const having = (epoch) => ({
      chain,
      servers: [partner('n3'), { ...partner('n2'), seen: { c0: epoch } }],
    })
    expect(planUntilStep(having(5))).toMatch(/waits for (n1 or )?n2 to return/)
    expect(next(having(6))).toMatchObject({ members: [{ server: 'n3' }] })
  })

  test('waits for the lone member, even if two partners are back', () => {
    const sketch = { servers: [partner('n1'), partner('n2')], chain: loneChain(['n1', 'n2']) }
    expect(planUntilStep(sketch)).toMatch(/waits for n3 to return/)
    expect(planUntilStep(sketch)).not.toMatch(/is back, but/)
  })

  test('needs only one of two partners, and keeps its floor if the lone member’s log is whole', () => {
    const after = next({ servers: [intactLone, partner('n1')], chain: loneChain(['n1', 'n2']) })
    expect(after).toMatchObject({
      members: [{ server: 'n3' }],
      lastMembers: ['n3', 'n1', 'n2'],
      lone: { since: 6 },
    })
    expect(after).not.toHaveProperty('versionFloor')
  })

  test.each([
    ['is empty', null, 'n2'],
    ['is shorter than the partner’s', { epoch: 5, last: 19 }, 'n2'],
    ['wins, but ends before it served alone', { epoch: 5, last: 21 }, 'n3'],
  ])('raises its floor if the lone member’s log %s', (_, held, restorer) => {
    expect(next({ servers: [restarted('n3', held), partner('n2')], chain })).toMatchObject({
      members: [{ server: restorer }],
      lastMembers: ['n3', 'n2'],
      needsTwoCopies: true,
      versionFloor: WALL_MS * 1000,
    })
  })

  test('serves reads again at once if the member has only lost its session', () => {
    const servers = [restarted('n3', { epoch: 6, last: 22, servedAs: 1 })]
    expect(next({ servers, chain })).toMatchObject({ lastMembers: ['n3'], lone: chain.lone })
  })

  test('is as good as reset if an operator has limited the wait, and it is over', () => {
    const after = next({ servers: [intactLone], chain, aloneAfterMs: 0 })
    expect(after).toMatchObject({ lastMembers: ['n3'], versionFloor: WALL_MS * 1000 })
    expect([after?.lone, after?.needsTwoCopies]).toEqual([undefined, undefined])
  })
})
