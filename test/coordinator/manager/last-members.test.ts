/**
 * Tests which of its *last members*, those that served when a chain went down, may restore it. A member
 * *goes on alone* if it takes writes without waiting any longer for a second one. The new configuration then
 * lists only that member in `lastMembers`. Otherwise it keeps the whole list, and takes no writes yet.
 * test/workbench/sim/failures/restore-stories.ts has the same rules with replicas.
 *
 * - `config(epoch, members, joiner)` lists the members from head to tail.
 * - `planOnce` returns `<step>: <new members>` or `nothing: <reason>`.
 * - `planUntilStep` plans for up to 12 s, and also returns the delay: `500 ms, <step>: ...`.
 * - Among the members, `n1*` does not serve yet, `+n1` is joining, and `n1@2` is in its second incarnation.
 * - `fenced` gives the remaining lease, in ms, of each server that may not renew it.
 * - The time is 100,000 ms unless `nowMs` is given.
 * - The step `return` restores the chain from one member. The option `reset` is an operator's order to do so.
 */
import { describe, expect, test } from 'vitest'
import { planClusterChanges } from '../../../coordinator/manager/planner.ts'
import { newPlannerState } from '../../../coordinator/manager/planner-state.ts'
import { recoverChainConfigs } from '../../../coordinator/manager/restore/recovery.ts'
import { chainConfigToJson, parseChainConfigJson } from '../../../protocol/chain-config.ts'
import { asIncarnation, asServerId } from '../../../protocol/ids.ts'
import { C0, config, planOnce, planUntilStep, report, server, type ViewSketch, view } from './sketch.ts'

type StoredData = NonNullable<NonNullable<Parameters<typeof server>[1]>['holds']>[string]

const LAST_MEMBERS = ['n1', 'n2', 'n3'].map(asServerId)
const chain = config(6, 'n1 n2 n3')
/** Builds the configuration in which n1 has restored the chain, and waits for a second member. */
const restored = (members = 'n1@2') => ({ ...config(7, members), lastMembers: LAST_MEMBERS })
/**
 * Builds a server in its second incarnation, or with `null` one that has lost its data. By default, it was a
 * member in `epoch` 6, and its `last` entry has seq 20. Unless `lastEpoch` and `commit` are given, that entry
 * is of the same epoch, and is committed.
 */
const restarted = (id: string, held: Partial<StoredData> | null = {}) =>
  server(id, { incarnation: 2, holds: held === null ? {} : { c0: { epoch: 6, last: 20, ...held } } })
const proposedConfig = (sketch: ViewSketch, state = newPlannerState()) =>
  planClusterChanges(view(sketch), state).proposals[0]?.config

describe('SecondCopyFirst: a chain that is down', () => {
  test('waits for a second last member to return, and names the missing ones', () => {
    expect(planOnce({ servers: [restarted('n2')], chain })).toBe(
      'nothing: c0 is down: it waits for n1 or n3 to return with its data; n2 goes on alone only by `catenary chain reset c0 --to n2`',
    )
  })

  test('is restored from the last member with the longest log', () => {
    const servers = [restarted('n1', { last: 10 }), restarted('n2', { last: 10 }), restarted('n3')]
    expect(proposedConfig({ servers, chain })).toMatchObject({
      members: [{ server: 'n3' }],
      lastMembers: LAST_MEMBERS,
    })
  })

  test('ignores a server that is not a last member, even if its log is longer', () => {
    expect(planOnce({ servers: [restarted('n2'), restarted('n4', { last: 30 })], chain })).toMatch(/^nothing/)
  })

  test.each([
    ['an empty', null],
    ['a damaged', { last: 30, damage: 'a bad row' }],
  ])('never chooses %s member, and waits for the third one instead', (_, held) => {
    const servers = [restarted('n1', held), restarted('n2')]
    expect(planOnce({ servers, chain })).toMatch(/^nothing: c0 is down: it waits for n3, because n1 has/)
    expect(planOnce({ servers: [...servers, restarted('n3')], chain })).toBe('return: n2@2')
    // n1 is not chosen even if it is the only one that has returned, and need not wait.
    expect(planUntilStep({ servers: [restarted('n1', held)], chain, aloneAfterMs: 0 })).toMatch(
      /n1 is back, but/,
    )
  })

  test.each([
    ['a longer log that ends in an older epoch', { epoch: 3, last: 99 }],
    ['a newer epoch of membership, but an older last entry', { epoch: 6, lastEpoch: 4, last: 19 }],
  ])('prefers the member with the newest last entry to one with %s', (_, heldByN1) => {
    const newest = restarted('n2', { epoch: 4, last: 20 })
    // n3 is back without data, so the planner has no further member to wait for.
    const servers = [restarted('n1', heldByN1), newest, restarted('n3', null)]
    expect(planOnce({ servers, chain })).toBe('return: n2@2')
  })

  test('waits for all last members if one lacks a commit of another, and then skips the lost epochs', () => {
    const state = newPlannerState()
    // n2 may have come back from an old disk snapshot, together with its coordinator. Then n1 may have served
    // in epochs of which the coordinators know nothing.
    const servers = [restarted('n2', { last: 10 }), restarted('n3')]
    const aloneAfterMs = 300_000
    expect(planOnce({ servers, chain, aloneAfterMs }, state)).toMatch(
      /waits for n1, because n2 lacks writes of c0 that n3 has/,
    )
    expect(proposedConfig({ servers, chain, aloneAfterMs, nowMs: 400_000 }, state)).toMatchObject({
      // The wait of 300 s is over. The planner skips a million epochs, so that it reuses no lost one.
      epoch: 1_000_006,
      lastMembers: LAST_MEMBERS,
      wentOnAlone: { epoch: 1_000_006, last: { epoch: 6, seq: 20 } },
    })
  })

  test('reports that the coordinators have lost changes if a member has a newer epoch than theirs', () => {
    const servers = [restarted('n1', { epoch: 8 }), restarted('n2', { last: 10 }), restarted('n3')]
    expect(planOnce({ servers, chain })).toMatch(/have lost changes/)
  })

  test('keeps its last members until two serve', () => {
    const servers = [restarted('n1'), restarted('n2')]
    expect(proposedConfig({ servers, chain: restored() })?.lastMembers).toEqual(LAST_MEMBERS)
    const reports = [{ ...report('n2', 7, 'serving'), incarnation: asIncarnation(2) }]
    const withTwoServing = proposedConfig({ servers, chain: restored('n1@2 n2@2*'), reports })
    expect(withTwoServing?.members).toMatchObject([{ serving: true }, { serving: true }])
    expect(withTwoServing).not.toHaveProperty('lastMembers')
  })

  test('is restored from another last member if the chosen one is lost before a second one serves', () => {
    expect(planOnce({ servers: [restarted('n2'), restarted('n3')], chain: restored() })).toBe('return: n2@2')
  })

  test('lets a last member that still has its data join first', () => {
    // n2 has lost its data. n0 has data and would be first by name, but is not a last member.
    const servers = [restarted('n1'), restarted('n2', null), restarted('n3'), restarted('n0')]
    expect(planOnce({ servers, chain: restored() })).toBe('join: n1@2 +n3')
  })

  test('keeps the list of its last members in its znode', () => {
    expect(parseChainConfigJson(chainConfigToJson(restored()))).toEqual(restored())
  })

  test('makes `coordinator recover` warn about the last members that it could not ask', () => {
    // The recovery rebuilds lost configurations from the answers of the servers. Only n1 has answered.
    const answers = [{ server: asServerId('n1'), configurations: [restored()], held: new Map() }]
    expect(recoverChainConfigs([C0], answers).doubts.join()).toMatch(/n2.*did not answer.*n3/)
  })

  test('is restored from the first member that returns, if it uses the Hermes protocol', () => {
    // Hermes does not compare logs, so the new configuration has no list of last members.
    expect(proposedConfig({ servers: [restarted('n2')], chain, replication: 'hermes' })).toEqual(
      config(7, 'n2@2'),
    )
  })
})

describe('a damaged member is replaced by one that returns', () => {
  test('if it was chosen to restore the chain, and is still its only member', () => {
    const reports = [{ ...report('n1', 7, 'member'), incarnation: asIncarnation(2), damage: 'a bad row' }]
    const sketch = {
      servers: [restarted('n1'), restarted('n2'), restarted('n3')],
      chain: restored(),
      reports,
      fenced: { n1: 0 },
    }
    expect(planOnce(sketch)).toBe('return: n2@2')
  })

  test('if it has survived the others, which are not dropped', () => {
    const survivor = server('n1', { holds: { c0: { epoch: 6, last: 20, damage: 'a bad row' } } })
    const sketch = { chain, reports: [{ ...report('n1', 6, 'member'), damage: 'a bad row' }] }
    const fenced = { n1: 0, n2: 0, n3: 0 }
    // n1 is alive, but the chain counts as down, because n2 or n3 may come back with an intact copy.
    expect(planOnce({ ...sketch, servers: [survivor] })).toMatch(
      /^nothing: c0 is down: it waits for n2 or n3/,
    )
    expect(planOnce({ ...sketch, servers: [survivor, restarted('n3')], fenced })).toBe('return: n3@2')
    // If neither comes back, an operator can accept the damage.
    const reset = { server: survivor.server, incarnation: null }
    expect(planOnce({ ...sketch, servers: [survivor], reset })).toBe('reset: n1')
  })

  test('unless it is the only last member: it then returns itself, if it cannot lack any writes', () => {
    const alone = config(6, 'n1')
    const damage = 'a bad row'
    expect(planOnce({ servers: [restarted('n1', { damage })], chain: alone })).toBe('return: n1@2')
    expect(planOnce({ servers: [restarted('n1', { damage, mayLackWrites: true })], chain: alone })).toMatch(
      /its data is damaged.*chain reset c0 --to n1/,
    )
  })
})

describe('a member goes on alone', () => {
  const servers = [restarted('n2')]
  /** Like `restarted`, but `servedAs` says that the process has run ever since it served as incarnation 1. */
  const withNewSession = (id: string) => restarted(id, { servedAs: 1 })

  test('when it has waited, and the configuration notes where its log ended', () => {
    const state = newPlannerState()
    expect(planOnce({ servers: [], chain, nowMs: 100_000 }, state)).toMatch(/^nothing/)
    // The wait of 300 s begins here, when n2 returns.
    const sketch = { servers, chain, aloneAfterMs: 300_000 }
    expect(planOnce({ ...sketch, nowMs: 500_000 }, state)).toMatch(/^nothing/)
    expect(planOnce({ ...sketch, nowMs: 799_999 }, state)).toMatch(/^nothing/)
    expect(proposedConfig({ ...sketch, nowMs: 800_000 }, state)).toMatchObject({
      lastMembers: ['n2'],
      wentOnAlone: { epoch: 7, last: { epoch: 6, seq: 20 } },
    })
  })

  test('if it has restored the chain, and no second member begins to serve in time', () => {
    expect(planUntilStep({ servers: [restarted('n1')], chain: restored(), aloneAfterMs: 2_000 })).toBe(
      '2000 ms, go-alone: n1@2',
    )
  })

  test('never by waiting, unless an operator has set a limit', () => {
    const state = newPlannerState()
    const sketch = { servers, chain }
    for (const nowMs of [100_000, 1e12])
      expect(planOnce({ ...sketch, nowMs }, state)).toMatch(/goes on alone only by/)
  })

  test('only by a reset if a damaged key stops the copy, and the reason names both', () => {
    const sketch = { servers: [restarted('n1')], chain: restored() }
    const lost = {
      ...report('n1', sketch.chain.epoch, 'member'),
      incarnation: asIncarnation(2),
      hasLostRow: true,
    } as const
    expect(planOnce({ ...sketch, reports: [lost] })).toMatch(
      /a damaged key stops a copy.*chain reset c0 --to n1/,
    )
    expect(planOnce(sketch)).toMatch(/has copied the log of n1; /)
  })

  test('if an operator resets the chain to it while it waits for a second member', () => {
    const reset = { server: asServerId('n1'), incarnation: null }
    expect(proposedConfig({ servers: [restarted('n1')], chain: restored(), reset })?.lastMembers).toEqual([
      'n1',
    ])
  })

  test('at once if it has only lost its session, unless another member has committed more', () => {
    const survivor = withNewSession('n2')
    expect(proposedConfig({ servers: [survivor], chain })?.lastMembers).toEqual(['n2'])
    expect(planOnce({ servers: [restarted('n1'), survivor, restarted('n3', { last: 21 })], chain })).toBe(
      'return: n3@2',
    )
  })

  test('after a lost session only if the returned head has no further entry, even an uncommitted one', () => {
    const head = restarted('n1', { last: 21, commit: 20 })
    const survivor = withNewSession('n2')
    const servers = [head, survivor, restarted('n3')]
    expect(planOnce({ servers, chain })).toBe('return: n1@2')
    expect(proposedConfig({ servers, chain })?.lastMembers).toEqual(LAST_MEMBERS)
  })

  test('at once if the replication factor is 1', () => {
    expect(planOnce({ servers, chain, factor: 1 })).toBe('return: n2@2')
  })
})
