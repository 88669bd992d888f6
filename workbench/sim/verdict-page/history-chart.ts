/** The chart of a history, for the guide and for the checker's page. */

export interface ChartOperation {
  readonly id: number
  readonly client: string
  readonly text: string
  /** The time of the call, in any unit. The chart scales all times to its width. */
  readonly from: number
  /** The time of the answer, or null if no answer came. */
  readonly to: number | null
}

interface Chart {
  readonly operations: readonly ChartOperation[]
  /** The ids of the operations that are marked as wrong. */
  readonly culprits: ReadonlySet<number>
  /** The time at which the chart ends. Default: the time of the last call or answer. */
  readonly until?: number
  /** The length of the time axis, in pixels. */
  readonly width?: number
}

/**
 * A function that creates an HTML or SVG element. The teaching page passes Preact's `h`, and the checker's
 * page passes a function that returns markup.
 */
type MakeElement<Node> = (
  tag: string,
  attributes: Record<string, string | number>,
  ...children: (Node | string)[]
) => Node

/** The approximate width of a character, in pixels. */
export const CHARACTER_WIDTH_PX = 7
const ROW_HEIGHT_PX = 46
const DEFAULT_WIDTH_PX = 666
const BAR_HEIGHT_PX = 10
/** The distances from the top of a row to its bars, its time axis and the baseline of its client's name. */
const BAR_TOP_PX = 24
const AXIS_PX = BAR_TOP_PX + BAR_HEIGHT_PX / 2
const NAME_BASELINE_PX = 33

const NAME_COLUMN_PX_MIN = 70
const NAME_PADDING_PX = 14
const NAME_LEFT_PX = 4
const RIGHT_MARGIN_PX = 24
const BOTTOM_MARGIN_PX = 8
const BAR_LENGTH_PX_MIN = 4
const LABEL_GAP_PX = 5

/** Draws operations as bars from call to answer, with a row for each client. */
export function renderHistoryChart<Node>(h: MakeElement<Node>, chart: Chart): Node {
  const { operations, culprits, until = -Infinity, width = DEFAULT_WIDTH_PX } = chart
  const clients = [...new Set(operations.map(({ client }) => client))]
  clients.sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))
  const left = Math.max(
    NAME_COLUMN_PX_MIN,
    ...clients.map((client) => client.length * CHARACTER_WIDTH_PX + NAME_PADDING_PX),
  )
  const right = left + width + RIGHT_MARGIN_PX
  const height = clients.length * ROW_HEIGHT_PX + BOTTOM_MARGIN_PX
  const times = operations.flatMap(({ from, to }) => (to === null ? [from] : [from, to]))
  const first = Math.min(...times)
  const last = Math.max(until, ...times)
  const x = (at: number) => left + ((at - first) / Math.max(1, last - first)) * width

  const rows = clients.flatMap((client, row) => [
    h('text', { x: NAME_LEFT_PX, y: row * ROW_HEIGHT_PX + NAME_BASELINE_PX }, client),
    h('line', { x1: left, x2: right, y1: row * ROW_HEIGHT_PX + AXIS_PX, y2: row * ROW_HEIGHT_PX + AXIS_PX }),
  ])
  const bars = operations.map(({ id, client, text, from, to }) => {
    const y = clients.indexOf(client) * ROW_HEIGHT_PX + BAR_TOP_PX
    const length = Math.max(BAR_LENGTH_PX_MIN, (to === null ? right : x(to)) - x(from))
    return h(
      'g',
      { class: `${culprits.has(id) ? 'bad' : ''} ${to === null ? 'open' : ''}` },
      h('rect', { x: x(from), y, width: length, height: BAR_HEIGHT_PX, rx: 2 }),
      h('text', { x: x(from) + 1, y: y - LABEL_GAP_PX }, text),
    )
  })
  const size = { viewBox: `0 0 ${right} ${height}`, width: right }
  return h(
    'svg',
    { class: 'history-chart', role: 'img', 'aria-label': 'operations over time', ...size },
    ...rows,
    ...bars,
  )
}
