/** Turns a picture into SVG. drawing.css gives its parts their colours. */

import { type Box, curveBetween, type Layout, type Point, pointOnCurve } from './layout.ts'
import { MESSAGE_RADIUS, type PlacedMessage, placeLinkTexts, placeMessages } from './message-placement.ts'
import type { Control, Link, Picture } from './picture.ts'
import { LINE_HEIGHT, type PlacedItem, VALUE_SIZE } from './rows.ts'

/** Creates an element. The page passes Preact's `h`. The exported guide passes one that writes markup. */
export type MakeElement<Node> = (
  tag: string,
  attributes: Record<string, unknown>,
  ...children: (Node | string)[]
) => Node

const SERVER_CORNER_RADIUS = 10
const PILL_RADIUS_MAX = 22
const ITEM_CORNER_RADIUS = { value: 6, entry: 4, bar: 3, button: 12 }
/** The space between a round box and the ring that shows its timer. */
const TIMER_RING_GAP = 4
/** The distance from the centre of a value down to its note. */
const NOTE_DROP = 22
/** A branch comes down `inset` before the right edge of its item, and then runs right for `length`. */
const BRANCH = { inset: 10, length: 11 }
const SIGN_LENGTH_MAX = 4
/** The longest sign that fits into a circle. A longer one widens its message. */
const ROUND_SIGN_LENGTH_MAX = 2
const WIDE_SIGN = { padding: 8, characterWidth: 8 }
const DOT_RADIUS = { other: 3, coloured: 4.5 }
/** The radius around a message within which the pointer hits it. */
const HIT_RADIUS = { dot: 9, sign: 19 }
const CROSS_PATH = 'M-5 -5L5 5M5 -5L-5 5'
const ARROWHEAD_PATH = 'M-7 -4L-1 0L-7 4'

/** @param label - what the picture shows, for screen readers. */
export function drawPicture<Node>(
  h: MakeElement<Node>,
  picture: Picture,
  layout: Layout,
  label: string,
): Node {
  const viewBox = `0 0 ${round(layout.width)} ${round(layout.height)}`
  return h(
    'svg',
    { class: `drawing is-${picture.layout}`, viewBox, role: 'group', 'aria-label': label },
    h('g', { 'aria-hidden': 'true' }, ...picture.links.flatMap((link) => drawLink(h, link, layout))),
    h('g', {}, ...[...layout.boxes.values()].map((box) => drawMachine(h, box, layout.isRing))),
    h('g', { class: 'logs' }, ...layout.logTable.map((item) => drawItem(h, item))),
    h(
      'g',
      { class: 'messages' },
      ...placeMessages(picture, layout).map((placement) => drawMessage(h, placement)),
    ),
  )
}

/** Rounds to one decimal place, which keeps the markup short. */
const round = (value: number): number => Math.round(10 * value) / 10
const movedTo = ({ x, y }: Point): string => `translate(${round(x)} ${round(y)})`
const centred = (width: number, height: number) => ({
  x: round(-width / 2),
  y: round(-height / 2),
  width: round(width),
  height: round(height),
})
/** Joins the classes whose condition holds. */
const classes = (...names: readonly (string | false | undefined)[]): string => names.filter(Boolean).join(' ')

const tooltip = <Node>(h: MakeElement<Node>, hint: string | undefined): Node[] =>
  hint === undefined ? [] : [h('title', {}, hint)]

function controlAttributes(control: Control | undefined): Record<string, unknown> {
  if (control === undefined) return {}
  const press = () => {
    if (!control.isDisabled) control.press()
  }
  const enter = () => control.hover?.(true)
  const leave = () => control.hover?.(false)
  return {
    role: 'button',
    tabindex: 0,
    'aria-label': control.label,
    'aria-pressed': control.isOn,
    'aria-disabled': control.isDisabled,
    // The second click of a double click would hit whatever the first one has put under the pointer.
    onClick: ({ detail: clickCount }: { readonly detail: number }) => {
      if (clickCount > 1) return
      press()
    },
    onKeyDown: (event: { readonly key: string; preventDefault(): void }) => {
      if (event.key !== 'Enter' && event.key !== ' ') return
      event.preventDefault()
      press()
    },
    ...(control.hover && { onPointerEnter: enter, onPointerLeave: leave, onFocus: enter, onBlur: leave }),
  }
}

function drawMachine<Node>(h: MakeElement<Node>, box: Box, isRound: boolean): Node {
  const { name, kind, label, tone, isOut, isHighlighted, timer, control } = box.machine
  const cornerRadius = kind === 'server' ? SERVER_CORNER_RADIUS : Math.min(PILL_RADIUS_MAX, box.height / 2)
  const rx = isRound ? box.width / 2 : cornerRadius
  const timerRing = { r: box.width / 2 + TIMER_RING_GAP, pathLength: 1, transform: 'rotate(-90)' }
  const content = box.items.filter(({ item }) => item.type !== 'button')
  const buttons = box.items.filter(({ item }) => item.type === 'button')
  return h(
    'g',
    {
      key: name,
      class: classes('machine', kind, isOut && 'is-out', isHighlighted && 'highlighted'),
      style: `transform:translate(${round(box.x)}px,${round(box.y)}px)`,
      role: 'group',
      'aria-label': label,
      'data-node': name,
    },
    h('rect', {
      class: classes('box', tone && `is-tinted is-${tone}`),
      ...centred(box.width, box.height),
      rx,
      ...controlAttributes(control),
    }),
    ...(timer === undefined
      ? []
      : [h('circle', { class: 'timer', ...timerRing, 'stroke-dasharray': `${timer.toFixed(3)} 1` })]),
    ...content.map((item) => drawItem(h, item)),
    // The buttons have their own group, so that each keeps the keyboard's focus when a row comes or goes.
    h('g', { key: 'buttons', class: 'item-buttons' }, ...buttons.map((item) => drawItem(h, item))),
  )
}

function drawItem<Node>(h: MakeElement<Node>, placed: PlacedItem): Node {
  const { item, width, height, rise } = placed
  const group = (name: string, attributes: Record<string, unknown>, ...children: Node[]) =>
    h('g', { class: name, transform: movedTo(placed), ...attributes }, ...children, ...tooltip(h, item.hint))
  switch (item.type) {
    case 'text':
      return group(classes(`is-${item.tone}`, item.isBold && 'bold'), {}, h('text', {}, item.text))
    case 'value':
      return group(
        `value is-${item.tone}`,
        {},
        h('rect', { ...centred(width, VALUE_SIZE), rx: ITEM_CORNER_RADIUS.value }),
        h('text', {}, item.text),
        ...(item.note === undefined ? [] : [h('text', { class: 'note', y: NOTE_DROP }, item.note)]),
      )
    case 'entry':
      return group(
        `entry ${item.mark} is-${item.tone}`,
        {},
        h('rect', { ...centred(width, height), rx: ITEM_CORNER_RADIUS.entry }),
        h('text', {}, item.text),
      )
    case 'bar': {
      const whole = { ...centred(width, height - 1), rx: ITEM_CORNER_RADIUS.bar }
      // Every rectangle starts at the left edge. The longest is drawn first, and the shorter ones over it.
      const parts = item.parts.map(({ tone }, i) => {
        const share = item.parts.slice(0, i + 1).reduce((sum, part) => sum + part.share, 0)
        return h('rect', { class: `part is-${tone}`, ...whole, width: round(width * Math.min(1, share)) })
      })
      return group('bar', {}, h('rect', whole), ...parts.reverse())
    }
    case 'button':
      return group(
        `button is-${item.tone}`,
        controlAttributes(item.control),
        h('rect', { ...centred(width, height - 2), rx: ITEM_CORNER_RADIUS.button }),
        h('text', {}, item.text),
      )
    case 'branch': {
      const d = `M${round(width / 2 - BRANCH.inset)} ${round(-rise)}V0h${BRANCH.length}`
      return group('branch', {}, ...(item.depth === 0 ? [] : [h('path', { d })]))
    }
  }
}

function drawLink<Node>(h: MakeElement<Node>, link: Link, layout: Layout): Node[] {
  const a = layout.boxes.get(link.from)
  const b = layout.boxes.get(link.to)
  if (a === undefined || b === undefined) return []
  const curve = curveBetween(layout, a, b)
  const [from, bend, to] = [curve.from, curve.bend, curve.to].map(({ x, y }) => `${round(x)} ${round(y)}`)
  const middle = pointOnCurve(curve, 0.5)
  const degrees = (180 / Math.PI) * Math.atan2(curve.to.y - curve.bend.y, curve.to.x - curve.bend.x)
  const mark = (d: string, transform: string) => h('path', { class: 'mark', d, transform })
  return [
    h(
      'g',
      { class: classes('link', link.shape, link.isCut ? 'is-cut is-bad' : link.tone && `is-${link.tone}`) },
      h('path', { d: `M${from}Q${bend} ${to}` }),
      ...(link.isCut ? [mark(CROSS_PATH, movedTo(middle))] : []),
      ...(link.shape === 'arrow'
        ? [mark(ARROWHEAD_PATH, `${movedTo(curve.to)} rotate(${round(degrees)})`)]
        : []),
      ...placeLinkTexts(link, layout).map(({ text, x, y }) => h('text', { x: round(x), y: round(y) }, text)),
    ),
  ]
}

/** In drawing.css, `letter` is a message, `several` one that covers others, and `reach` its hit area. */
function drawMessage<Node>(h: MakeElement<Node>, placement: PlacedMessage): Node {
  const { id, tone, sign, hint, isHeld, isHighlighted, control } = placement.message
  const isDot = sign === ''
  const dotRadius = tone === 'other' ? DOT_RADIUS.other : DOT_RADIUS.coloured
  const radius = isDot ? dotRadius : MESSAGE_RADIUS
  const { x = 0, y = 0, lines = [] } = placement.label ?? {}
  const top = y - ((lines.length - 1) * LINE_HEIGHT) / 2
  const shownSign = sign.length > SIGN_LENGTH_MAX ? `${sign.slice(0, SIGN_LENGTH_MAX - 1)}…` : sign
  const wideWidth = WIDE_SIGN.padding + WIDE_SIGN.characterWidth * shownSign.length
  const width = sign.length > ROUND_SIGN_LENGTH_MAX ? wideWidth : 2 * radius
  return h(
    'g',
    {
      key: id,
      class: classes(
        'letter',
        `is-${tone}`,
        isHeld && 'held',
        isHighlighted && 'highlighted',
        placement.coveredCount > 0 && 'several',
      ),
      transform: movedTo(placement),
      ...controlAttributes(control),
    },
    ...(control || isHeld
      ? [h('circle', { class: 'reach', r: isDot ? HIT_RADIUS.dot : HIT_RADIUS.sign })]
      : []),
    h('rect', { ...centred(width, 2 * radius), rx: radius }),
    ...(isDot ? [] : [h('text', {}, shownSign)]),
    ...lines.map((line, i) =>
      h('text', { class: 'label', x: round(x), y: round(top + i * LINE_HEIGHT) }, line),
    ),
    ...(control === undefined ? tooltip(h, hint) : []),
  )
}
