import { describe, expect, test } from 'vitest'
import { Rng } from '../../workbench/sim/kernel/rng.ts'
import { serializeCanonically } from './canonical.ts'
import { explored } from './explored.ts'
import { LinkQueueInterner } from './queues.ts'
import { type ExplorableModel, GuaranteeViolationError } from './search.ts'
import { VisitedStates } from './visited.ts'

const SMALL_JUG_LITRES = 3
const LARGE_JUG_LITRES = 5
const UNREACHABLE_LITRES = 9
/** There are 4 × 6 pairs of levels. One jug is always empty or full, which rules out 2 × 4 of them. */
const REACHABLE_STATES = 16
const ACTIONS = [0, 1, 2, 3, 4, 5]

/**
 * A toy model for the search: the puzzle of measuring `wanted` litres with two jugs. A state is the levels of
 * the small and the large jug, and `act` leaves the next one in `after`. The solution counts as a violation.
 */
const jugs = (wanted: number) => ({
  width: 2,
  initial: () => Int32Array.of(0, 0),
  actions: () => ACTIONS,
  after: Int32Array.of(0, 0),
  act([small = 0, large = 0]: Int32Array, action: number) {
    const intoLarge = Math.min(small, LARGE_JUG_LITRES - large)
    const intoSmall = Math.min(large, SMALL_JUG_LITRES - small)
    // The six actions fill a jug, empty a jug, or pour one jug into the other.
    const nextStates = [
      [SMALL_JUG_LITRES, large],
      [small, LARGE_JUG_LITRES],
      [0, large],
      [small, 0],
      [small - intoLarge, large + intoLarge],
      [small + intoSmall, large - intoSmall],
    ]
    this.after.set(nextStates[action] ?? [])
  },
  check: ([, large]: Int32Array) =>
    large === wanted ? { message: `the jug holds ${large}`, after: [] } : null,
  titleOf: (action: number) => `action ${action}`,
})

describe('the search', () => {
  test('visits every state once, and leaves none unexplored in its frontier', () => {
    expect(explored(jugs(UNREACHABLE_LITRES))).toMatchObject({
      states: REACHABLE_STATES,
      transitions: REACHABLE_STATES * ACTIONS.length,
      frontier: 0,
      violation: null,
    })
  })

  test('gives the same result in every run', () => {
    const { states, completeDepth } = explored(jugs(UNREACHABLE_LITRES))
    expect(explored(jugs(UNREACHABLE_LITRES))).toMatchObject({ states, completeDepth })
  })

  test('finds a shortest path', () => {
    const { violation } = explored(jugs(4))
    expect(violation?.message).toBe('the jug holds 4')
    // The small and the large jug hold 0/5, 3/2, 0/2, 2/0, 2/5 and then 3/4 litres.
    expect(violation?.steps).toHaveLength(6)
  })

  test('reports the depth up to which it is complete, and that unexplored states are left', () => {
    const search = explored(jugs(UNREACHABLE_LITRES), { depthMax: 3 })
    expect(search.completeDepth).toBe(3)
    expect(search.frontier).toBeGreaterThan(0)
    expect(search.states).toBeLessThan(REACHABLE_STATES)
  })

  test('reports a violation that a step throws, with the path to it', () => {
    // The first action fills the small jug. After that, the only possible action throws.
    const [filling, throwing] = [1, 7]
    const model: ExplorableModel = {
      ...jugs(UNREACHABLE_LITRES),
      actions: ([small]) => (small === SMALL_JUG_LITRES ? [throwing] : [filling]),
      act(_, action) {
        if (action === throwing) throw new GuaranteeViolationError('it breaks')
        this.after.set([SMALL_JUG_LITRES, 0])
      },
    }
    expect(explored(model).violation).toEqual({
      message: 'it breaks',
      steps: [[`action ${filling}`], [`action ${throwing}`]],
    })
  })
})

test('visited states are recognised among many others', () => {
  const [visited, known, rng] = [new VisitedStates(), new Set<string>(), new Rng(1)]
  let mistakeCount = 0
  // There are 9^6 = 531,441 possible states, so some are drawn twice.
  for (let i = 0; i < 100_000; i++) {
    const state = Int32Array.from({ length: 6 }, () => rng.below(9))
    const isNew = !known.has(state.join())
    if (visited.add(state) !== isNew) mistakeCount++
    known.add(state.join())
  }
  expect(mistakeCount).toBe(0)
  expect(visited.size).toBe(known.size)
  expect(known.size, 'some states were repeated').toBeLessThan(100_000)
  expect(visited.missChance, 'the chance of a hash collision').toBeLessThan(1e-8)
})

test('queues are FIFO, and equal queues have the same id', () => {
  const queues = new LinkQueueInterner()
  const emptyQueue = 0
  const queue = queues.push(queues.push(emptyQueue, 7), 8)
  expect(queues.first(queue)).toBe(7)
  expect(queues.rest(queue)).toBe(queues.push(emptyQueue, 8))
  expect(queues.rest(queues.rest(queue))).toBe(emptyQueue)
  expect(queues.of([7, 8])).toBe(queue)
  expect(() => queues.first(emptyQueue)).toThrow(/empty/)
})

describe('the text of a state', () => {
  const now = 10
  // The rules leave out `skipped`, and replace the time in `since` with the time that has passed.
  const rules = {
    properties: { skipped: 'skip', since: (time: unknown) => now - Number(time) },
    open: () => undefined,
  } as const

  const textOf = (state: object) => serializeCanonically(state, rules)

  test('does not depend on the order of the properties', () => {
    expect(textOf({ b: 1, a: [null, 'x'] })).toBe(textOf({ a: [null, 'x'], b: 1 }))
  })

  test('leaves out a property that a rule skips', () => {
    expect(textOf({ a: 1, skipped: 1 })).toBe(textOf({ a: 1, skipped: 2 }))
  })

  test('includes a property that no rule names', () => {
    expect(textOf({ a: 1, new: 1 })).not.toBe(textOf({ a: 1, new: 2 }))
  })

  test('has the result of a rule in place of the value', () => {
    expect(textOf({ since: now - 7 })).toBe('{since:7,}')
  })

  test('needs the rule `open` for an object with private fields', () => {
    class Closed {
      readonly #state = 1
      get state() {
        return this.#state
      }
    }
    expect(() => serializeCanonically({ closed: new Closed() }, rules)).toThrow(/no rule opens a Closed/)
    const open = (value: object) => (value instanceof Closed ? value.state : undefined)
    expect(serializeCanonically({ closed: new Closed() }, { ...rules, open })).toBe('{closed:1,}')
  })
})
