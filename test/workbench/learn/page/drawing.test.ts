import { describe, expect, test } from 'vitest'
import { framePicture } from '../../../../workbench/learn/page/drawing/frame-picture.ts'
import { type Box, layOut } from '../../../../workbench/learn/page/drawing/layout.ts'
import { MESSAGE_RADIUS, placeMessages } from '../../../../workbench/learn/page/drawing/message-placement.ts'
import {
  type Machine,
  type MachineKind,
  type Message,
  type Picture,
  plainText,
} from '../../../../workbench/learn/page/drawing/picture.ts'
import { textWidth, wrapText } from '../../../../workbench/learn/page/drawing/rows.ts'
import { simulateElectionPerCandidate } from '../../../../workbench/learn/page/raft-board/elections.ts'
import {
  firstElectionSlideshow,
  leaderCrashSlideshow,
} from '../../../../workbench/learn/page/raft-board/slideshows.ts'

const machinesWithLongTexts = (kind: MachineKind, count: number): Machine[] =>
  Array.from({ length: count }, (_, i) => ({
    name: `${kind}-${i + 1}`,
    kind,
    label: kind,
    rows: [
      [plainText('a text that is too long for one line of any box')],
      [{ type: 'value', text: 'x'.repeat(200), tone: 'dirty' }],
    ],
  }))

const pictureOf = (layout: Picture['layout'], machines: readonly Machine[], isDetailed = false): Picture => ({
  layout,
  isDetailed,
  machines,
  links: [],
  messages: [],
})

const overlap = (a: Box, b: Box) =>
  Math.abs(a.x - b.x) < (a.width + b.width) / 2 && Math.abs(a.y - b.y) < (a.height + b.height) / 2

/** Lists what is wrong with a box. A box's position is its centre, and its items are relative to that. */
function flawsOf(
  box: Box,
  boxes: readonly Box[],
  { width, height }: { width: number; height: number },
): string[] {
  const { name } = box.machine
  const sticksOut = (item: Box['items'][number]) =>
    Math.abs(item.x) + item.width / 2 > box.width / 2 || Math.abs(item.y) > box.height / 2
  const flaws: string[] = []
  if (boxes.some((other) => other !== box && overlap(box, other))) flaws.push(`${name} overlaps another box`)
  if (Math.abs(box.x - width / 2) + box.width / 2 > width / 2) flaws.push(`${name} crosses a side edge`)
  if (Math.abs(box.y - height / 2) + box.height / 2 > height / 2)
    flaws.push(`${name} crosses the top or bottom`)
  if (box.items.some(sticksOut)) flaws.push(`an item sticks out of ${name}`)
  return flaws
}

describe.each([true, false])('on a narrow screen: %s', (isNarrow) => {
  test.each([true, false])('the boxes of any cluster fit and do not overlap (details: %s)', (isDetailed) => {
    for (const servers of [1, 2, 3, 4, 7, 10])
      for (const coordinators of [0, 1, 3, 5])
        for (const clients of [0, 1, 2, 8]) {
          const machines = [
            ...machinesWithLongTexts('server', servers),
            ...machinesWithLongTexts('coordinator', coordinators),
            ...machinesWithLongTexts('client', clients),
          ]
          const { boxes, width, height } = layOut(pictureOf('chain', machines, isDetailed), { isNarrow })
          const all = [...boxes.values()]
          const cluster = `${servers} servers, ${coordinators} coordinators, ${clients} clients`
          expect(
            all.flatMap((box) => flawsOf(box, all, { width, height })),
            cluster,
          ).toEqual([])
          expect(all).toHaveLength(machines.length)
        }
  })
})

test('a text is broken between words, and within a word only if it must be', () => {
  expect(wrapText('version-query 7', textWidth('version-'))).toEqual(['version-', 'query 7'])
  expect(wrapText('aaaaaaa a', textWidth('aaaa'))).toEqual(['aaaa', 'aaa', 'a'])
})

describe('messages', () => {
  const layout = layOut(
    pictureOf('chain', [...machinesWithLongTexts('server', 3), ...machinesWithLongTexts('client', 1)]),
    {
      isNarrow: false,
    },
  )
  /** Builds a message that is halfway from the client to the second server. */
  const message = (id: number, overrides: Partial<Message> = {}): Message => ({
    id,
    from: 'client-1',
    to: 'server-2',
    share: 0.5,
    tone: 'write',
    sign: 'A',
    ...overrides,
  })

  /** The control of a message that the reader has selected. Such a message is never hidden. */
  const selectedControl = { label: '', isOn: true, press: () => {} }

  test('at one position and with one direction are drawn as one, unless the reader has selected one', () => {
    const first = message(1)
    const hidden = message(2)
    const selected = message(3, { control: selectedControl })
    const opposite = message(4, { from: 'server-2', to: 'client-1' })
    const placed = placeMessages({ messages: [first, hidden, selected, opposite], links: [] }, layout)
    // `coveredCount` counts the messages that are hidden behind this one.
    expect(placed).toMatchObject([
      { message: first, coveredCount: 1 },
      { message: selected, coveredCount: 0 },
      { message: opposite, coveredCount: 0 },
    ])
  })

  test('get labels on free sides, and none if no side is free', () => {
    // All three are selected, so they are all drawn at the same position, and compete for the room around it.
    const messages = [1, 2, 3].map((id) => message(id, { label: 'put x', control: selectedControl }))
    const placed = placeMessages({ messages, links: [] }, layout)
    // A label's position is relative to its message.
    const [right, left, none] = placed.map(({ label }) => label?.x)
    expect(right).toBeGreaterThan(MESSAGE_RADIUS)
    expect(left).toBeLessThan(-MESSAGE_RADIUS)
    expect(none).toBeUndefined()
  })
})

test.each([true, false])('each Raft entry stands below its index (narrow: %s)', (isNarrow) => {
  // Terms with two digits make their entries wider.
  const [frame] = simulateElectionPerCandidate({ S1: '5 6 7', S2: '5 10 12 12', S3: '5 10' })
  if (frame === undefined) throw new Error('the slideshow has changed')
  const { logTable } = layOut(framePicture(frame), { isNarrow })
  const header = logTable.filter(({ y }) => y === logTable[0]?.y)
  const indexesAboveEntries = logTable
    .filter(({ item }) => item.type === 'entry')
    .map(({ x }) => header.find((cell) => cell.x === x)?.item)
  expect(indexesAboveEntries).toMatchObject([...'123123412'].map((text) => ({ text })))
})

test.each([true, false])('the messages of an election are named in the picture (narrow: %s)', (isNarrow) => {
  const names = firstElectionSlideshow().flatMap((frame) => {
    const picture = framePicture(frame)
    const placed = placeMessages(picture, layOut(picture, { isNarrow }))
    return [...new Set(placed.flatMap(({ label }) => label?.lines ?? []))]
  })
  expect(names).toEqual(['RequestVote', 'AppendEntries', 'AppendEntries'])
})

test('the timer of a Raft follower runs down while its leader is dead', () => {
  const leaderlessFrame = leaderCrashSlideshow().find(({ caption }) => caption.includes('heartbeats stop'))
  if (leaderlessFrame === undefined) throw new Error('the slideshow has changed')
  // The first machine is the follower S1. Its `timer` is the share of its election timeout that is left.
  const timeoutTicks = 15
  const ticksLeft = (wavesPlayed?: number) =>
    Math.round(timeoutTicks * (framePicture(leaderlessFrame, wavesPlayed).machines[0]?.timer ?? 0))
  // An animation consists of parts that are called waves. This frame has one, in which 14 ticks pass.
  expect(ticksLeft(0), 'at the start of the frame').toBe(timeoutTicks)
  expect(ticksLeft(0.5), 'halfway').toBe(timeoutTicks - 7)
  expect(ticksLeft(), 'at the end of the frame').toBe(timeoutTicks - 14)
})
