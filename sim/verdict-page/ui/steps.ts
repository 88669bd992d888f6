/** The order found, as a list: only the rows in sight exist. */
import { add } from './elements.ts'
import { factsOf } from './facts.ts'
import { contentHeight, contentWidth } from './scale.ts'
import { chart, count, find, state, steps, view } from './state.ts'
import type { Bar, View } from './view.ts'

export const STEP_HEIGHT = 46
/** Paper has no scroll bar: where not all fits, what is around the failure is worth the most. */
const PRINTED_MAX = 100
const PRINTED_BEFORE = 60

/** Makes the chart as tall as its lanes where there is room, and the list as tall as the chart. */
export function fitHeights(): void {
  const shown = view()
  const scrollBar = contentWidth(shown) > chart.clientWidth + 1 ? 16 : 0
  const limit = Math.max(300, Math.round(innerHeight * 0.62))
  chart.style.height = `${Math.min(contentHeight(shown) + scrollBar, limit)}px`
  const head = find('steps-title').offsetHeight + find('state').offsetHeight
  const room = innerWidth > 1000 ? Math.max(330, find('chart-card').offsetHeight - head) : 380
  steps.style.height = `${Math.min(shown.list.length * STEP_HEIGHT + 2, room)}px`
}

export function drawStepsHead(): void {
  const { order, stuck, involved, stateAfter } = view()
  find('steps-title').textContent =
    involved.length > 0
      ? 'Together these cannot be explained'
      : order.length === 0
        ? 'Nothing could be placed'
        : `The order found: ${count(order.length)} ${order.length === 1 ? 'step' : 'steps'}`
  const after = stateAfter === '' ? '' : `State after the last step: ${stateAfter}. `
  const end =
    stuck.length === 0
      ? ''
      : stuck.length === 1
        ? 'The one operation that could come next cannot.'
        : `None of the ${stuck.length} operations that could come next can.`
  find('state').textContent =
    involved.length > 0
      ? 'What is wrong is not how far an order comes, but that no order holds all of them.'
      : after + end
  fitHeights()
}

export function drawSteps(): void {
  const shown = view()
  const { list } = shown
  const [first, last] = state.printing ? printedPart(shown) : partInView(list.length)
  const rows = find('rows')
  rows.style.height = `${list.length * STEP_HEIGHT}px`
  rows.textContent = ''
  if (state.printing && first > 0)
    add(rows, 'p', 'left-out', `${count(first)} steps before these are left out.`)
  for (const bar of list.slice(first, last)) drawStep(rows, shown, bar)
  if (state.printing && last < list.length)
    add(rows, 'p', 'left-out', `${count(list.length - last)} more are left out.`)
  const active = state.current === null ? null : document.getElementById(`row-${state.current.listed}`)
  if (active === null) steps.removeAttribute('aria-activedescendant')
  else steps.setAttribute('aria-activedescendant', active.id)
}

function partInView(length: number): readonly [number, number] {
  const first = Math.max(0, Math.floor(steps.scrollTop / STEP_HEIGHT) - 3)
  return [first, Math.min(length, first + Math.ceil(steps.clientHeight / STEP_HEIGHT) + 7)]
}

function printedPart({ list, order, stuck }: View): readonly [number, number] {
  const isWhole = list.length <= PRINTED_MAX || stuck.length === 0
  const first = isWhole ? 0 : Math.max(0, order.length - PRINTED_BEFORE)
  return [first, Math.min(list.length, first + PRINTED_MAX)]
}

const SIGNS = { placed: '', stuck: '✕', involved: '!', beyond: '–', open: '–' } as const

function drawStep(rows: Element, shown: View, bar: Bar): void {
  const row = add(rows, 'div', `step ${bar.placement}`)
  row.id = `row-${bar.listed}`
  row.style.top = `${bar.listed * STEP_HEIGHT}px`
  row.dataset['op'] = String(bar.index)
  row.title = [bar.label, ...factsOf(shown, bar)].join('\n')
  row.role = 'option'
  row.ariaSelected = String(bar === state.current)
  row.ariaSetSize = String(shown.list.length)
  row.ariaPosInSet = String(bar.listed + 1)
  add(row, 'b', '', bar.place >= 0 ? String(bar.place + 1) : SIGNS[bar.placement])
  const what = add(row, 'div', 'what')
  add(what, 'span', '', bar.process)
  what.append(bar.label)
  add(row, 'div', 'then', outcomeOf(bar))
}

function outcomeOf({ placement, stateAfter, why }: Bar): string {
  switch (placement) {
    case 'placed':
      return stateAfter === '' ? '' : `⇒ ${stateAfter}`
    case 'stuck':
      return why ?? 'fits no state that can be reached here'
    case 'open':
      return 'no answer: need not have happened'
    default:
      return why ?? 'not reached'
  }
}
