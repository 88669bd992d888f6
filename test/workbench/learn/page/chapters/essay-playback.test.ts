import { expect, test } from 'vitest'
import {
  advancePlayback,
  type Playback,
  playbackPosition,
  revealAnswer,
  startPlayback,
  type Timeline,
  togglePlayback,
} from '../../../../../workbench/learn/page/essay/playback.ts'

/** Returns a timeline that plays at full speed. Every 1000 ms it has a stop: a pause with a sentence. */
const timelineOf = (...sentences: string[]): Timeline => ({
  stops: sentences.map((sentence, i) => ({ sentence, atMs: 1000 * i })),
  advance: ({ nowMs, realMs }) => nowMs + realMs,
})

/**
 * Plays a figure for at most a minute. The figure has two runs with the same timeline, and `chosen` is the
 * index of the run that is shown. In the result, `seen` lists each run and sentence shown, as `run 0: A.`
 */
function play(from: Playback, timeline: Timeline): { playback: Playback; seen: string[] } {
  let playback = from
  const seen: string[] = []
  for (let frame = 0; frame < 600 && playback.isPlaying; frame++) {
    const shown = `run ${playback.chosen}: ${playbackPosition(playback, timeline).sentence}`
    if (seen.at(-1) !== shown) seen.push(shown)
    playback = advancePlayback(playback, timeline, { realMs: 100, runCount: 2 })
  }
  return { playback, seen }
}

test('a figure plays all its runs in a loop if the reader has chosen none', () => {
  const { seen } = play(startPlayback({ chosen: 0, isPlaying: true, playsAll: true }), timelineOf('A.', 'B.'))
  expect(seen.slice(0, 5)).toEqual(['run 0: A.', 'run 0: B.', 'run 1: A.', 'run 1: B.', 'run 0: A.'])
})

test('a run that the reader has chosen stays at its end, and Play begins it again', () => {
  const timeline = timelineOf('A.', 'B.')
  const start = startPlayback({ chosen: 1, isPlaying: true, playsAll: false })
  const { playback, seen } = play(start, timeline)
  expect(seen).toEqual(['run 1: A.', 'run 1: B.'])
  expect(togglePlayback(playback, timeline)).toEqual(start)
})

test('playback waits at a question until the answer is revealed', () => {
  const timeline = timelineOf('A.', 'What now?', 'B.')
  const { playback, seen } = play(startPlayback({ chosen: 0, isPlaying: true, playsAll: true }), timeline)
  expect(seen).toEqual(['run 0: A.', 'run 0: What now?'])
  expect(play(revealAnswer(playback, timeline, { jumps: false }), timeline).seen.at(-1)).toBe('run 0: B.')
  // With `jumps`, playback skips the animation, and pauses at the stop of the answer.
  expect(revealAnswer(playback, timeline, { jumps: true })).toMatchObject({ ms: 2000, isPlaying: false })
})
