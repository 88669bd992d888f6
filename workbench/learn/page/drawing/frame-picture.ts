/** Makes the picture of one frame of a slideshow, such as an election of Raft. */
import {
  assignWavesToMessages,
  type SlideshowFrame,
  type SlideshowLogEntry,
  type SlideshowMessageArrow,
  type SlideshowNode,
  type SlideshowWave,
  type SlideshowZnode,
} from '../slideshow/frame.ts'
import {
  boldText,
  haveSameEnds,
  type Item,
  type Link,
  type LogEntryMark,
  type Machine,
  type Message,
  type Picture,
  plainText,
  type Row,
  rowIfAny,
  type Tone,
  toneOfTerm,
} from './picture.ts'
import { entryWidth, textWidth } from './rows.ts'

/** The share of its curve at which a message is drawn once its frame has been played. */
const RESTING_SHARE = 0.78
/** The share of its curve after which a lost message turns into a cross. */
const LOST_SHARE = 0.62

/**
 * Returns the waves in which a frame is played. The messages of one wave travel at the same time. By default,
 * a message is in the first wave after those that its sender has received.
 */
export function wavesOf({ waves, nodes, arrows }: SlideshowFrame): readonly SlideshowWave[] {
  if (waves !== undefined) return waves
  const waveIndexes = assignWavesToMessages(arrows)
  return Array.from({ length: Math.max(-1, ...waveIndexes) + 1 }, (_, waveIndex) => ({
    nodes,
    arrows: arrows.filter((_, i) => waveIndexes[i] === waveIndex),
    ticks: {},
  }))
}

/**
 * Returns the picture of a frame. After its last wave, the newest message of each direction stays visible. A
 * picture of znodes is crowded, so it keeps only the newest message of each link.
 *
 * @param wavesPlayed - the number of waves that have been played. A fraction selects a moment within a wave.
 */
export function framePicture(frame: SlideshowFrame, wavesPlayed = Infinity): Picture {
  const wave = wavesOf(frame)[Math.floor(wavesPlayed)]
  const waveShare = wave === undefined ? 0 : wavesPlayed % 1
  const nodes = wave?.nodes ?? frame.nodes
  const isTree = nodes.some(({ znodes }) => znodes !== undefined)
  const isOnSameCurve = (a: SlideshowMessageArrow, b: SlideshowMessageArrow) =>
    haveSameEnds(a, b) && (isTree || a.from === b.from)
  const arrows =
    wave?.arrows ??
    frame.arrows.filter((arrow) => arrow === frame.arrows.findLast((other) => isOnSameCurve(arrow, other)))

  const deliveredShare = wave === undefined ? RESTING_SHARE : 1
  const messages = arrows.map((arrow, i): Message => {
    const { from, to, sign, outcome, name, label, fields } = arrow
    const end = outcome === 'lost' ? LOST_SHARE : deliveredShare
    const travelled = wave === undefined ? end : Math.min(end, waveShare)
    const isLost = outcome === 'lost' && travelled === end
    const look = isLost ? ({ tone: 'bad', sign: '✕' } as const) : { tone: toneOf(arrow), sign }
    const hint = [label, ...fields].join('\n')
    return { id: i, from, to, ...look, share: travelled, hint, ...(name && { label: name }) }
  })

  const arrowLinks = messages.map(({ from, to, tone }): Link => ({ from, to, tone, shape: 'arrow' }))
  const wires = frame.links.map(({ from, to, isCut }): Link => ({ from, to, isCut, shape: 'wire' }))
  const hasWire = (link: Link) => wires.some((wire) => haveSameEnds(wire, link))
  // Only Raft servers have a term, and they are drawn in a ring.
  const isRing = nodes.some(({ term }) => term !== null)
  const rowLayout = isTree ? 'tree' : 'chain'
  const logs = nodes.map(({ log }) => log)
  const indexes = Array.from(
    { length: Math.max(1, ...logs.map(({ length }) => length)) },
    (_, i) => `${i + 1}`,
  )
  const texts = [...indexes, ...logs.flat().map(({ text }) => text)]
  const columnWidth = Math.max(...texts.map(entryWidth))
  const ticksOf = ({ id }: SlideshowNode) => waveShare * (wave?.ticks[id] ?? 0)
  return {
    layout: isRing ? 'ring' : rowLayout,
    machines: nodes.map((node) =>
      isRing ? raftMachine(node, frame, { extraTicks: ticksOf(node), columnWidth }) : plainMachine(node),
    ),
    ...(isRing && {
      logHeader: logTableRow(
        plainText(INDEX_TITLE),
        indexes.map((index) => plainText(index)),
        columnWidth,
      ),
    }),
    links: [...wires, ...arrowLinks.filter((link) => isRing || !hasWire(link))],
    messages,
  }
}

const INDEX_TITLE = 'index'

/** Gives the cells of a row fixed widths, so that each entry stands below its index. */
const logTableRow = (title: Item, cells: readonly Item[], columnWidth: number): Row => [
  { ...title, width: textWidth(INDEX_TITLE) },
  ...cells.map((cell) => ({ ...cell, width: columnWidth })),
]

const toneOf = ({ tone, outcome }: SlideshowMessageArrow): Tone => (outcome === 'refused' ? 'bad' : tone)

/** A message of a frame in words. Equal messages from or to several machines share one phrase. */
export interface Phrase {
  readonly who: string
  readonly text: string
  readonly tone: Tone
}

/** Returns the messages of a frame in words, in their order. */
export function transcriptOf({ arrows }: SlideshowFrame): readonly Phrase[] {
  const groups: {
    readonly from: Set<string>
    readonly to: Set<string>
    readonly arrow: SlideshowMessageArrow
  }[] = []
  for (const arrow of arrows) {
    const last = groups.at(-1)
    const isOnly = (names: Set<string>, name: string) => names.size === 1 && names.has(name)
    const isAlike = last?.arrow.label === arrow.label && last.arrow.outcome === arrow.outcome
    if (isAlike && (isOnly(last.from, arrow.from) || isOnly(last.to, arrow.to))) {
      last.from.add(arrow.from)
      last.to.add(arrow.to)
    } else groups.push({ from: new Set([arrow.from]), to: new Set([arrow.to]), arrow })
  }
  return groups.map(({ from, to, arrow }) => ({
    who: `${[...from].join(', ')} → ${[...to].join(', ')}`,
    text: arrow.outcome === 'lost' ? `${arrow.label} (lost)` : arrow.label,
    tone: arrow.outcome === 'lost' ? 'bad' : toneOf(arrow),
  }))
}

const KIND_BY_ROLE: Readonly<Record<string, Machine['kind']>> = { client: 'client', manager: 'coordinator' }
/** The start of the note of a Raft server that has stopped because it has violated an invariant. */
const VIOLATION_NOTE_PREFIX = 'stopped'
const ROOT: Item = { type: 'branch', depth: 0 }

/** Returns the box of any machine that is not a Raft server. */
function plainMachine({ id, role, state, values, notes, znodes }: SlideshowNode): Machine {
  const kind = KIND_BY_ROLE[role] ?? 'server'
  const isDown = state === 'down'
  const title = isDown ? boldText('dead', 'bad') : kind === 'server' && role !== id && plainText(role)
  const valueRows = values.map(({ place, value, isDirty, note }): Item[] => [
    ...(place === undefined ? [] : [plainText(place)]),
    { type: 'value', text: value ?? '∅', tone: isDirty ? 'dirty' : 'clean' },
    ...(note === undefined ? [] : [plainText(note)]),
  ])
  const hasPlaces = values.some(({ place }) => place !== undefined)
  return {
    name: id,
    kind,
    label: `${id}, ${role}, ${state}`,
    isOut: isDown || role === 'removed',
    rows: [
      ...rowIfAny([kind === 'server' ? boldText(id) : plainText(id), title]),
      ...(hasPlaces ? valueRows : rowIfAny(valueRows.flat())),
      ...(znodes === undefined
        ? notes.map((note) => [plainText(note, kind === 'client' ? 'plain' : 'soft')])
        : [[ROOT, boldText('/'), ...notes.map((note) => plainText(note))], ...znodes.map(znodeRow)]),
    ],
  }
}

function znodeRow({ path, value, dataVersion, owner, watchers }: SlideshowZnode): Row {
  const names = path.split('/')
  return [
    { type: 'branch', depth: names.length - 1 },
    boldText(names.at(-1) ?? ''),
    ...(value === null ? [plainText('(absent)')] : []),
    ...(value ? [{ type: 'value', text: value, tone: 'clean' } as const] : []),
    ...(dataVersion === null ? [] : [plainText(`version ${dataVersion}`)]),
    ...(owner === null ? [] : [plainText(`${owner}’s session`, 'lease')]),
    ...(watchers.length === 0
      ? []
      : [plainText(`${watchers.join(', ')} ${watchers.length === 1 ? 'watches' : 'watch'}`, 'query')]),
  ]
}

/** Returns the box of a Raft server. `extraTicks` have passed since its timer had the value in `node`. */
function raftMachine(
  node: SlideshowNode,
  { showsNextIndex }: SlideshowFrame,
  { extraTicks, columnWidth }: { readonly extraTicks: number; readonly columnWidth: number },
): Machine {
  const { id, role, state, term, log, deletedEntries, notes, timer, nextIndexes = [] } = node
  const tone = toneOfTerm(term ?? 0)
  const roleText = role === 'leader' ? boldText(role) : plainText(role)
  const title = state === 'down' ? boldText('dead', 'bad') : roleText
  const entries = log.map((entry) => logEntryItem(entry, entry.mark))
  const emptyNote = log.length === 0 ? [plainText('empty log')] : []
  const deleted =
    deletedEntries.length === 0
      ? []
      : [plainText(' deleted', 'bad'), ...deletedEntries.map((entry) => logEntryItem(entry, 'dropped'))]
  const nextIndexItems = (showsNextIndex ? nextIndexes : []).map(({ leader, index }) =>
    plainText(`${leader}’s nextIndex: ${index}`, 'plain'),
  )
  return {
    name: id,
    kind: 'server',
    label: `${id}, ${role}, term ${term}${timer === undefined ? '' : `, timer ${timer.elapsed} of ${timer.timeout}`}`,
    isOut: state === 'down',
    isHighlighted: role === 'leader',
    ...(term !== 0 && { tone }),
    ...(timer && { timer: Math.max(0, 1 - (timer.elapsed + extraTicks) / timer.timeout) }),
    rows: [[boldText(id)], [title], [plainText(`term ${term}`, term === 0 ? 'soft' : tone)]],
    logRows: [
      [...logTableRow(boldText(id), entries, columnWidth), ...emptyNote, ...deleted, ...nextIndexItems],
      notes.map((note, i) =>
        plainText(
          i < notes.length - 1 ? `${note},` : note,
          note.startsWith(VIOLATION_NOTE_PREFIX) ? 'bad' : 'soft',
        ),
      ),
    ],
  }
}

const MARK_WORDS: Readonly<Record<LogEntryMark, string>> = {
  committed: 'committed',
  open: 'not known to be committed',
  dropped: 'deleted',
  snapshot: 'snapshot',
}

/** The text of a Raft entry is its term, which also decides its colour. */
function logEntryItem({ index, text }: SlideshowLogEntry, mark: LogEntryMark): Item {
  return {
    type: 'entry',
    text,
    tone: toneOfTerm(Number(text)),
    mark,
    hint: `index ${index}, ${MARK_WORDS[mark]}`,
  }
}
