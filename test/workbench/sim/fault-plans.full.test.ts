/** Tests fault plans. An *action* of a plan is a fault, its time, and the kind of fault that was drawn. */
import { describe, expect, test } from 'vitest'
import { generateElectionStormPlan } from '../../../workbench/sim/faults/election-storm.ts'
import { type FaultGeneratorOptions, generateFaultPlan } from '../../../workbench/sim/faults/generate-plan.ts'
import {
  ALL_FAULT_KINDS,
  COORDINATOR_DATA_LOSS_FAULT_KINDS,
  DEFAULT_FAULT_KINDS,
  parseFaultKinds,
  UNTOLERATED_FAULT_KINDS,
} from '../../../workbench/sim/faults/kinds.ts'
import { LinkFaultTracker } from '../../../workbench/sim/faults/link-faults.ts'
import {
  describeScheduledFault,
  type FaultPlan,
  guaranteesUnderFaultPlan,
} from '../../../workbench/sim/faults/plan.ts'
import { planFromJson, planToJson } from '../../../workbench/sim/faults/plan-json.ts'
import { shrinkFaultPlan } from '../../../workbench/sim/faults/shrink.ts'
import { Rng } from '../../../workbench/sim/kernel/rng.ts'
import { simulate } from '../../../workbench/sim/simulate.ts'

const OPTIONS: Omit<FaultGeneratorOptions, 'seed'> = {
  durationMs: 60_000,
  coordinators: ['coordinator-1', 'coordinator-2', 'coordinator-3'],
  servers: ['n1', 'n2', 'n3'],
  clients: 4,
  chains: ['c0', 'c1'],
  clientsCache: true,
  sessionTimeoutMs: 2_000,
}
const drawPlan = (seed: number, options: Partial<FaultGeneratorOptions> = {}) =>
  generateFaultPlan(new Rng(seed).fork('faults'), { ...OPTIONS, seed, ...options })
/** A sample of plans that is large enough to show how often each kind of fault is drawn. */
const plans = Array.from({ length: 300 }, (_, seed) => drawPlan(seed))

describe('the fault plan of a seed', () => {
  test('is the same each time', () => {
    for (const seed of [0, 1, 77, 2 ** 32 - 1]) expect(drawPlan(seed)).toEqual(drawPlan(seed))
    expect(drawPlan(1)).not.toEqual(drawPlan(2))
  })

  test('enables each kind of fault in about half of the plans, and sometimes has no fault', () => {
    for (const kind of DEFAULT_FAULT_KINDS) {
      const enabledCount = plans.filter(({ kinds }) => kinds.includes(kind)).length
      // Faults that destroy the coordinators' data must be enabled in fewer runs than other faults, because
      // such runs have to skip some checks of that data.
      const destroysData = COORDINATOR_DATA_LOSS_FAULT_KINDS.includes(kind)
      const [countMin, countMax] = destroysData ? [5, 40] : [90, 210] // of the 300 plans
      expect(enabledCount).toBeGreaterThan(countMin)
      expect(enabledCount).toBeLessThan(countMax)
      expect(plans.some(({ actions }) => actions.some((action) => action.kind === kind))).toBe(true)
    }
    expect(plans.some(({ actions }) => actions.length === 0)).toBe(true)
  })

  test('has no fault that breaks the guarantees, unless the options ask for it', () => {
    for (const { kinds, actions } of plans) {
      expect(kinds.filter((kind) => UNTOLERATED_FAULT_KINDS.includes(kind))).toEqual([])
      expect(actions.filter(({ kind }) => UNTOLERATED_FAULT_KINDS.includes(kind))).toEqual([])
    }
    // With `drift-beyond`, clocks drift by more than leases allow. `everyKind` enables all listed kinds.
    const beyond = drawPlan(5, { kinds: ['drift-beyond'], everyKind: true })
    expect(beyond.actions.length).toBeGreaterThan(0)
    expect(guaranteesUnderFaultPlan(beyond)).toEqual({ leasesHold: false, writesStay: true, treeStays: true })
    expect(guaranteesUnderFaultPlan(drawPlan(5))).toEqual({
      leasesHold: true,
      writesStay: true,
      treeStays: true,
    })
  })

  test('lets no clock run faster than another by more than the drift bound', () => {
    for (const { actions, environment } of plans) {
      const rates = [1, ...Object.values(environment.clockRates)]
      for (const { fault } of actions) if (fault.type === 'clock-rate') rates.push(fault.rate)
      // Leases assume a clock drift of at most 10 %.
      expect(Math.max(...rates) / Math.min(...rates)).toBeLessThan(1 / (1 - 0.1))
    }
  })

  test('has its actions in order, and none in the last 5 % of the run', () => {
    for (const { actions, durationMs } of plans) {
      expect(actions.map(({ atMs }) => atMs)).toEqual(
        actions.map(({ atMs }) => atMs).toSorted((a, b) => a - b),
      )
      for (const { atMs } of actions) expect(atMs).toBeLessThanOrEqual(durationMs * 0.95)
    }
  })

  test('keeps its other actions if one kind is left out', () => {
    const all = drawPlan(9, { everyKind: true, kinds: ['partition', 'slow-disk'] })
    const one = drawPlan(9, { everyKind: true, kinds: ['slow-disk'] })
    expect(one.actions.length).toBeGreaterThan(0)
    expect(all.actions.length).toBeGreaterThan(one.actions.length)
    expect(one.actions).toEqual(all.actions.filter(({ kind }) => kind === 'slow-disk'))
  })
})

describe('the plan of an election storm', () => {
  const drawStorm = (seed: number) =>
    generateElectionStormPlan(new Rng(seed).fork('faults'), { ...OPTIONS, seed, servers: [], chains: [] })
  const storms = Array.from({ length: 40 }, (_, seed) => drawStorm(seed))

  test('is deterministic, survives a round trip through text, and is in order', () => {
    for (const plan of storms) {
      expect(drawStorm(plan.seed)).toEqual(plan)
      expect(planFromJson(planToJson(plan))).toEqual(plan)
      const times = plan.actions.map(({ atMs }) => atMs)
      expect(times).toEqual(times.toSorted((a, b) => a - b))
    }
  })

  test('lets an old leader return both after new commits and after none', () => {
    const faults = storms.flatMap(({ actions }) => actions.map(({ fault }) => fault))
    for (const meanwhile of ['commits', 'nothing'])
      expect(faults.some((fault) => fault.type === 'old-leader' && fault.meanwhile === meanwhile)).toBe(true)
  })

  test('is marked as a storm, and gives the same run when it is read back from JSON', async () => {
    const { plan, failure, traceHash } = await simulate({ seed: 3, faults: ['elections'] })
    expect(failure).toBeNull()
    expect(plan.storm).toBe(true)
    expect((await simulate({ seed: 3, plan: planFromJson(planToJson(plan)) })).traceHash).toBe(traceHash)
  })
})

describe('--faults', () => {
  test('selects or excludes faults by name', () => {
    expect(parseFaultKinds('pause, crash')).toEqual(['crash', 'pause'])
    expect(parseFaultKinds('none')).toEqual([])
    expect(parseFaultKinds('all')).toEqual(DEFAULT_FAULT_KINDS)
    expect(parseFaultKinds('-bit-rot')).toEqual(DEFAULT_FAULT_KINDS.filter((kind) => kind !== 'bit-rot'))
    // `all` lacks the three kinds that break guarantees: `drift-beyond`, `override` and `lossy-power-cut`.
    expect(parseFaultKinds('all,drift-beyond,-crash')).toEqual(
      ALL_FAULT_KINDS.filter((kind) => !['override', 'lossy-power-cut', 'crash'].includes(kind)),
    )
  })

  test('refuses an unknown name, and lists the valid ones', () => {
    expect(() => parseFaultKinds('crash,meteor')).toThrow(
      /faults: "meteor" is not a kind of fault; known are: crash, crash-pair, .*, or all, or none/,
    )
    expect(() => parseFaultKinds('toString')).toThrow(/not a kind of fault/)
  })
})

describe('a plan as text', () => {
  test('survives a round trip through JSON', () => {
    for (const plan of plans.slice(0, 100)) expect(planFromJson(planToJson(plan))).toEqual(plan)
  })

  test('describes each action in a line that spells out its nested objects', () => {
    const lines = plans.flatMap(({ actions }) => actions.map(describeScheduledFault))
    expect(lines.length).toBeGreaterThan(0)
    expect(lines.filter((line) => line.length <= 3 || line.includes('[object'))).toEqual([])
    const action = {
      kind: 'crash',
      atMs: 5,
      fault: { type: 'crash', targets: [{ role: 'head', chain: 'c0' }], downMs: [80] },
    } as const
    expect(describeScheduledFault(action)).toBe('crash targets=head of c0 downMs=80')
  })

  const validJson = planToJson(drawPlan(3, { kinds: ['crash'], everyKind: true }))
  test.each([
    ['text that is not JSON', '{', /plan: not JSON/],
    ['a list', '[]', /plan: \[\] is not an object/],
    [
      'a negative seed',
      validJson.replace('"seed": 3', '"seed": -3'),
      /plan\.seed: -3 is not a whole number from 0 on/,
    ],
    [
      'an unknown kind',
      validJson.replace('"kind":"crash"', '"kind":"meteor"'),
      /plan\.actions\.0\.kind: "meteor" is not one of/,
    ],
    [
      'an unknown type',
      validJson.replace('"type":"crash"', '"type":"hit"'),
      /plan\.actions\.0\.fault\.type: "hit" is not one of/,
    ],
    [
      'an unknown role',
      validJson.replace(/"role":"[a-z]+"/, '"role":"boss"'),
      /fault\.targets\.0\.role: "boss" is not one of/,
    ],
    [
      'a time that is not a number',
      validJson.replace(/"atMs":\d+/, '"atMs":"soon"'),
      /plan\.actions\.0\.atMs: "soon" is not a number of at least 0/,
    ],
  ])('says what is wrong with %s', (_, text, message) => {
    expect(() => planFromJson(text)).toThrow(RangeError)
    expect(() => planFromJson(text)).toThrow(message)
  })
})

describe('shrinking', () => {
  const largePlan = (): FaultPlan => {
    const plan = plans.find(({ actions }) => actions.length > 30)
    if (plan === undefined) throw new Error('no plan has more than 30 actions')
    return plan
  }

  test('keeps only the two actions that matter, and reduces the duration and the clients', async () => {
    const plan = largePlan()
    // The pretended failure needs these two arbitrary actions.
    const needed = [plan.actions[4], plan.actions[17]]
    const fails = async (one: FaultPlan) => needed.every((action) => action && one.actions.includes(action))
    const { plan: shrunk, isMinimal, runs } = await shrinkFaultPlan(plan, fails)
    expect(shrunk.actions).toEqual(needed)
    expect(shrunk.clients).toBe(1)
    // The plan ends soon after the last action that is needed. The margin is there because a plan is
    // shortened by a tenth at a time, and never to less than 500 ms.
    const lastNeededAtMs = needed.at(-1)?.atMs ?? 0
    expect(shrunk.durationMs).toBeLessThan(1.2 * lastNeededAtMs + 600)
    expect(isMinimal).toBe(true)
    expect(runs, 'the number of simulations that shrinking needs').toBeLessThan(120)
  })

  test('needs only one run if the failure needs no fault at all', async () => {
    const { plan, runs } = await shrinkFaultPlan(largePlan(), async () => true)
    expect(plan.actions).toEqual([])
    expect(runs).toBe(1)
  })

  test('keeps a plan that is minimal already, and stops at its limit of runs', async () => {
    const plan = largePlan()
    const failsOnlyUnchanged = async (one: FaultPlan) =>
      one.actions.length === plan.actions.length &&
      one.durationMs === plan.durationMs &&
      one.clients === plan.clients
    expect((await shrinkFaultPlan(plan, failsOnlyUnchanged)).plan).toBe(plan)
    const { runs, isMinimal } = await shrinkFaultPlan(plan, failsOnlyUnchanged, { runsMax: 5 })
    expect({ runs, isMinimal }).toEqual({ runs: 5, isMinimal: false })
  })
})

describe('cuts of a plan that overlap', () => {
  test('a link heals when the last cut has ended', () => {
    const calls: string[] = []
    const network = {
      cut: (from: string, to: string) => calls.push(`cut ${from} to ${to}`),
      heal: (from: string, to: string) => calls.push(`heal ${from} to ${to}`),
    }
    const links = new LinkFaultTracker(network as never)
    const aToB = ['a', 'b'] as const
    const bToA = ['b', 'a'] as const
    links.cut([aToB])
    links.cut([aToB, bToA])
    links.restore([aToB]) // the first cut ends, but the second still covers this link
    expect(calls).toEqual(['cut a to b', 'cut b to a'])
    links.restore([aToB, bToA])
    expect(calls).toEqual(['cut a to b', 'cut b to a', 'heal a to b', 'heal b to a'])
  })
})
