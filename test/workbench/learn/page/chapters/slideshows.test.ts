import { describe, expect, test } from 'vitest'
import { CHAPTERS } from '../../../../../workbench/learn/page/chapters/chapters.ts'
import { simulateElectionPerCandidate } from '../../../../../workbench/learn/page/raft-board/elections.ts'
import {
  fastLogBacktrackingSlideshow,
  forgottenVoteSlideshow,
  lateSnapshotSlideshow,
  longestLogMustNotWinSlideshow,
} from '../../../../../workbench/learn/page/raft-board/slideshows.ts'
import {
  assignWavesToMessages,
  type SlideshowFrame,
} from '../../../../../workbench/learn/page/slideshow/frame.ts'
import { checkSlideshowLinearizable } from '../../../../../workbench/learn/page/slideshow/verdict.ts'
import {
  lockWithHerdEffectSlideshow,
  lockWithoutHerdEffectSlideshow,
} from '../../../../../workbench/learn/page/znode-slideshow/locks.ts'
import {
  readyZnodeRecreatedSlideshow,
  readyZnodeUnwatchedSlideshow,
  readyZnodeWatchedSlideshow,
} from '../../../../../workbench/learn/page/znode-slideshow/ready-znode.ts'
import { staleReadsSlideshow } from '../../../../../workbench/learn/page/znode-slideshow/stale-reads.ts'

const slideshows = CHAPTERS.flatMap(({ id, scenarios }) =>
  scenarios.flatMap((scenario) =>
    scenario.kind === 'slideshow' ? [{ ...scenario, name: `${id} ${scenario.id}` }] : [],
  ),
)

const lastFrame = (frames: readonly SlideshowFrame[]) => {
  const frame = frames.at(-1)
  if (frame === undefined) throw new Error('no frames')
  return frame
}
const nodeOf = (frame: SlideshowFrame, id: string) => {
  const node = frame.nodes.find((each) => each.id === id)
  if (node === undefined) throw new Error(`no node ${id}`)
  return node
}
/** Returns a node's log as the terms of its entries, such as `5 8`. */
const logOf = (frame: SlideshowFrame, id: string) =>
  nodeOf(frame, id)
    .log.map(({ text }) => text)
    .join(' ')
const termsDroppedBy = (frames: readonly SlideshowFrame[], id: string) =>
  frames.flatMap((frame) => nodeOf(frame, id).deletedEntries.map(({ text }) => text))
const captions = (frames: readonly SlideshowFrame[]) => frames.map(({ caption }) => caption).join('\n')

describe.each(slideshows)('$name', ({ frames, expect: expected }) => {
  test('the checker reaches the verdict that the chapter states', () => {
    expect(checkSlideshowLinearizable(frames())?.conclusion ?? null).toBe(expected)
  })

  test('every frame has the same nodes, a caption and arrows between nodes, and a rerun is equal', () => {
    const all = frames()
    const ids = all[0]?.nodes.map(({ id }) => id) ?? []
    expect(ids.length).toBeGreaterThan(1)
    for (const frame of all) {
      expect(frame.nodes.map(({ id }) => id)).toEqual(ids)
      expect(frame.caption).not.toBe('')
      // The page has room for the words of at most eight messages.
      expect(frame.arrows.length, frame.caption).toBeLessThanOrEqual(8)
      for (const { from, to } of frame.arrows) {
        expect(ids).toContain(from)
        expect(ids).toContain(to)
      }
    }
    expect(frames()).toEqual(all)
  })
})

test('a reply leaves after its request has arrived', () => {
  // The messages of one wave travel at the same time.
  const arrows = [
    { from: 'ann', to: 'a', wave: 0 },
    { from: 'bob', to: 'b', wave: 0 },
    { from: 'a', to: 'b', wave: 1 },
    { from: 'b', to: 'a', wave: 2 },
    { from: 'a', to: 'ann', wave: 3 },
  ]
  const waves = assignWavesToMessages(arrows.map(({ from, to }) => ({ from, to })))
  expect(waves).toEqual(arrows.map(({ wave }) => wave))
})

describe('Raft', () => {
  // In both slideshows, S1 has the log 5 6 7. S3 has the log 5 8, which is committed.
  test('if the longest log wins, S1 is elected although it lacks a committed entry, and S3 stops', () => {
    const frames = longestLogMustNotWinSlideshow({ longestLogWins: true })
    const end = lastFrame(frames)
    expect(end.tone).toBe('bad')
    expect(nodeOf(end, 'S3').notes).toContain('stopped: LeaderCompleteness')
    expect(nodeOf(end, 'S1').role).toBe('leader')
    expect(logOf(end, 'S3')).toBe('5 8')
    expect(nodeOf(end, 'S3').log.every(({ mark }) => mark === 'committed')).toBe(true)
  })

  test('if the higher last term wins, S3 is elected, and S1 drops its entries of terms 6 and 7', () => {
    const frames = longestLogMustNotWinSlideshow({ longestLogWins: false })
    expect(frames.some((frame) => nodeOf(frame, 'S1').role === 'leader')).toBe(false)
    expect(termsDroppedBy(frames, 'S1')).toEqual(['6', '7'])
    expect(nodeOf(lastFrame(frames), 'S3').role).toBe('leader')
    for (const id of ['S1', 'S3']) expect(logOf(lastFrame(frames), id)).toBe('5 8 10')
  })

  test.each([
    { variant: 'leader-lacks-term', droppedTerms: ['5', '5'] },
    { variant: 'leader-has-term', droppedTerms: ['4', '4'] },
    { variant: 'log-too-short', droppedTerms: [] },
  ] as const)(
    'fast log backtracking, $variant: after one refusal, the follower S1 has the leader’s log, 4 6 6 7',
    ({ variant, droppedTerms }) => {
      const frames = fastLogBacktrackingSlideshow(variant)
      const refusals = frames.flatMap(({ arrows }) => arrows.filter(({ outcome }) => outcome === 'refused'))
      expect(refusals).toHaveLength(1)
      expect(termsDroppedBy(frames, 'S1')).toEqual(droppedTerms)
      expect(logOf(lastFrame(frames), 'S1')).toBe('4 6 6 7')
    },
  )

  test('a forgotten vote makes two leaders of one term', () => {
    const frames = forgottenVoteSlideshow({ forgetful: true })
    const hasTwoLeaders = frames.some((frame) => {
      const leaders = frame.nodes.filter(({ role }) => role === 'leader')
      return leaders.length === 2 && leaders.every(({ term }) => term === 1)
    })
    expect(hasTwoLeaders).toBe(true)
    expect(nodeOf(lastFrame(frames), 'S1').notes).toContain('stopped: ElectionSafety')
  })

  test('with the vote on the disk, no term has two leaders', () => {
    for (const frame of forgottenVoteSlideshow({ forgetful: false })) {
      const terms = frame.nodes.filter(({ role }) => role === 'leader').map(({ term }) => term)
      expect(new Set(terms).size).toBe(terms.length)
    }
    const end = lastFrame(forgottenVoteSlideshow({ forgetful: false }))
    expect(nodeOf(end, 'S3')).toMatchObject({ role: 'leader', term: 2 })
  })

  test('a late snapshot is installed once, and ignored when it comes again', () => {
    const frames = lateSnapshotSlideshow()
    const snapshotFrameIndexes = frames.flatMap(({ arrows }, i) =>
      arrows.some(({ label }) => label.startsWith('snapshot up to')) ? [i] : [],
    )
    expect(snapshotFrameIndexes).toHaveLength(2)
    const [, duplicateIndex = 0] = snapshotFrameIndexes
    const before = frames[duplicateIndex - 1]
    const after = frames[duplicateIndex]
    if (before === undefined || after === undefined) throw new Error('no frame')
    expect(nodeOf(after, 'S3')).toEqual(nodeOf(before, 'S3'))
    expect(logOf(lastFrame(frames), 'S3')).toBe(logOf(lastFrame(frames), 'S1'))
  })

  test('the logs that the reader enters decide which servers can win', () => {
    // A server can win if its log is at least as up to date as that of one other server.
    const conclusion = (logs: Record<string, string>) => lastFrame(simulateElectionPerCandidate(logs)).caption
    expect(conclusion({ S1: '5 6 7', S2: '5 8', S3: '5 8' })).toContain('these logs, S2 and S3 can be')
    expect(conclusion({ S1: '3', S2: '3 3 4', S3: '3 3 5' })).toContain('these logs, S2 and S3 can be')
    expect(conclusion({ S1: '', S2: '', S3: '' })).toContain('these logs, S1, S2 and S3 can be')
  })

  test.each([
    [{ S1: '5 6 x', S2: '5', S3: '5' }, 'S1: "x" is not a term'],
    [{ S1: '5 4', S2: '5', S3: '5' }, 'terms never decrease along a log'],
    [{ S1: '5 6 8', S2: '5 8 8', S3: '5' }, 'both have term 8 at index 3 but differ at index 2'],
    [{ S1: '1 '.repeat(13), S2: '1', S3: '1' }, '13 entries; the board has room for 12'],
    [{ S1: '1' }, '1 servers; the board shows 2 to 7'],
  ])('impossible logs are refused: %o', (logs, reason) => {
    expect(() => simulateElectionPerCandidate(logs as Record<string, string>)).toThrow(reason)
  })
})

describe('znodes', () => {
  const readerNotes = (frames: readonly SlideshowFrame[]) => nodeOf(lastFrame(frames), 'reader').notes

  // A writer deletes /ready, changes the settings a and b, and creates /ready again. A client named `reader`
  // reads both settings meanwhile.
  test('without a watch on /ready the reader sees mixed settings, and with one only new ones', () => {
    expect(readerNotes(readyZnodeUnwatchedSlideshow())).toEqual(['a = old', 'b = new'])
    expect(lastFrame(readyZnodeUnwatchedSlideshow()).tone).toBe('bad')
    expect(readerNotes(readyZnodeWatchedSlideshow())).toEqual(['a = new', 'b = new'])
    expect(readerNotes(readyZnodeRecreatedSlideshow())).toEqual(['a = new', 'b = new'])
  })

  test('the watch event reaches the reader before any new value', () => {
    const frames = readyZnodeWatchedSlideshow()
    const watchEventFrame = frames.findIndex(({ arrows }) =>
      arrows.some(({ label }) => label === 'watch: /ready deleted'),
    )
    const newValueFrame = frames.findIndex(({ arrows }) =>
      arrows.some(({ to, label }) => to === 'reader' && label === 'new'),
    )
    expect(watchEventFrame).toBeGreaterThan(0)
    expect(newValueFrame).toBeGreaterThan(watchEventFrame)
  })

  test('a follower that is behind gives a stale read, which sync prevents', () => {
    const frames = staleReadsSlideshow()
    // /x changes from A to B. Bob reads it at the follower Z2, before and after a sync.
    const valuesRead = frames.flatMap(({ arrows }) =>
      arrows.filter(({ to, label }) => to === 'Bob' && /^[A-Z]$/.test(label)).map(({ label }) => label),
    )
    expect(valuesRead).toEqual(['A', 'B'])
    // Ann has written B, and then moves to Z2.
    expect(captions(frames)).toContain('Z2 serves her only when it has applied that change')
  })

  test('a lock causes six wake-ups with the herd effect, and three without it', () => {
    // Three clients wait. With the herd effect, each release wakes all that still wait: 3 + 2 + 1.
    expect(lockWithHerdEffectSlideshow().wakeUps).toBe(6)
    expect(lockWithoutHerdEffectSlideshow().wakeUps).toBe(3)
  })
})
