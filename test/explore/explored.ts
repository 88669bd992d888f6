import type { MachineWrapper, ProcessStateMachine } from './process-states.ts'
import { applyAndFindViolation, type ExplorableModel, type SearchLimits, StateSpaceSearch } from './search.ts'

/** Runs the model checker on a model, until it has finished or reached one of the limits. */
export function explored(model: ExplorableModel, limits: Partial<SearchLimits> = {}): StateSpaceSearch {
  const search = new StateSpaceSearch(model, limits)
  while (!search.done) search.advance(10_000)
  return search
}

/**
 * Returns the shortest trace to the violation as readable text, or an empty string if there is no violation.
 */
export const traceOf = ({ violation }: StateSpaceSearch): string =>
  violation === null
    ? ''
    : [...violation.steps.map((lines) => lines.join('\n')), violation.message].join('\n')

/**
 * Stops the model checker from merging equal states, by identifying a process's state with the list of all
 * events that it has received. If a run with this wrapper differs from a run without it, the checker wrongly
 * merges different states.
 */
export const unmerged: MachineWrapper = <Node extends object, Event, Effects, Summary>(
  machine: ProcessStateMachine<Node, Event, Effects, Summary>,
) => {
  const histories = new WeakMap<Node, string>()
  return {
    ...machine,
    apply: (node: Node, event: Event) => {
      const effects = machine.apply(node, event)
      histories.set(node, `${histories.get(node) ?? ''}|${JSON.stringify(event)}`)
      return effects
    },
    canonical: (node: Node) => histories.get(node) ?? '',
  }
}

/**
 * Walks two models side by side. Returns the first difference in their possible actions, or in the result of
 * an action.
 */
export function firstDifference(
  a: ExplorableModel,
  b: ExplorableModel,
  options: {
    readonly walks: number
    readonly steps: number
    readonly rng: { below(count: number): number }
  },
): string | null {
  for (let walk = 0; walk < options.walks; walk++) {
    let [left, right] = [a.initial(), b.initial()]
    for (let step = 0; step < options.steps; step++) {
      const [x, y] = [a.actions(left), b.actions(right)]
      if (x.join() !== y.join())
        return `walk ${walk}, step ${step}: ${x.length} and ${y.length} things are possible`
      const action = x[options.rng.below(x.length)]
      if (action === undefined) break
      const [said, truth]: [string[], string[]] = [[], []]
      a.act(left, action, said)
      b.act(right, action, truth)
      if (said.join() !== truth.join())
        return `walk ${walk}, step ${step}:\n${said.join('\n')}\nbut\n${truth.join('\n')}`
      left = a.after.slice()
      right = b.after.slice()
    }
  }
  return null
}

/** Explores all states and returns every violation. It does not continue from a state with a violation. */
export function violationsOf(model: ExplorableModel): {
  readonly messages: ReadonlySet<string>
  readonly states: number
} {
  const [seen, messages] = [new Set<string>(), new Set<string>()]
  let level: Int32Array[] = []
  const isVisited = (state: Int32Array): boolean => seen.has(state.join())
  const visit = (state: Int32Array): void => {
    if (isVisited(state) || model.isCovered?.(state, isVisited) === true) return
    seen.add(state.join())
    const wrong = model.check(state)
    if (wrong === null) level.push(state.slice())
    else messages.add(wrong.message)
  }
  visit(model.initial())
  while (level.length > 0) {
    const states = level
    level = []
    for (const state of states) {
      for (const action of model.actions(state)) {
        const message = applyAndFindViolation(model, state, action)
        if (message === null) visit(model.after.slice())
        else messages.add(message)
      }
    }
  }
  return { messages, states: seen.size }
}
