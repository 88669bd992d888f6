/**
 * The playback of a figure that has several runs to choose from. It rests at each stop for long enough to
 * read the sentence. At a question it waits for the reader, so that it does not give the answer away.
 */
import { stopIndexAt } from '../board/guided-run.ts'

export interface Playback {
  /** The index of the run that is shown. */
  readonly chosen: number
  /** The simulated time that is shown, or null for the first stop. */
  readonly ms: number | null
  /** The real time for which playback has rested at the present stop. It is infinite once the rest is over. */
  readonly restedMs: number
  readonly isPlaying: boolean
  /** Whether the runs follow each other in a loop. They do so until the reader chooses something. */
  readonly playsAll: boolean
}

export interface Timeline {
  /** The moments at which playback rests. A sentence that ends with `?` is a question to the reader. */
  readonly stops: readonly { readonly atMs: number; readonly sentence: string }[]
  /** Returns the simulated time after `realMs` of playback. It never passes the next stop. */
  advance(step: { readonly nowMs: number; readonly realMs: number }): number
}

export interface PlaybackPosition {
  readonly nowMs: number
  /** The index of the last stop that playback has reached. */
  readonly stopIndex: number
  readonly sentence: string
  readonly isAtStop: boolean
  readonly isAtEnd: boolean
  /** Whether playback waits for the reader to guess. */
  readonly isAtQuestion: boolean
  /** The share of the rest at this stop that has passed, from 0 to 1. */
  readonly restedShare: number
}

export const READING_MS_PER_CHARACTER = 40
/** Playback rests for this much longer at the last stop, which shows the outcome. */
const OUTCOME_MS = 1500

export const startPlayback = (start: Pick<Playback, 'chosen' | 'isPlaying' | 'playsAll'>): Playback => ({
  ...start,
  ms: null,
  restedMs: 0,
})

export function playbackPosition({ ms, restedMs }: Playback, { stops }: Timeline): PlaybackPosition {
  const nowMs = ms ?? stops[0]?.atMs ?? 0
  const stopIndex = stopIndexAt(stops, nowMs)
  const { atMs = 0, sentence = '' } = stops[stopIndex] ?? {}
  const isAtEnd = stopIndex === stops.length - 1
  const restMs = sentence.length * READING_MS_PER_CHARACTER + (isAtEnd ? OUTCOME_MS : 0)
  const restedShare = restedMs < restMs ? restedMs / restMs : 1
  const isAtQuestion = sentence.endsWith('?') && restedShare < 1
  return { nowMs, stopIndex, sentence, isAtStop: atMs === nowMs, isAtEnd, isAtQuestion, restedShare }
}

/** Returns the playback after `realMs` have passed. */
export function advancePlayback(
  playback: Playback,
  timeline: Timeline,
  { realMs, runCount }: { readonly realMs: number; readonly runCount: number },
): Playback {
  const { nowMs, stopIndex, isAtEnd, isAtQuestion, restedShare } = playbackPosition(playback, timeline)
  if (isAtQuestion) return playback
  if (isAtEnd && !playback.playsAll) return { ...playback, isPlaying: false }
  if (restedShare < 1) return { ...playback, restedMs: playback.restedMs + realMs }
  if (isAtEnd) return startPlayback({ ...playback, chosen: (playback.chosen + 1) % runCount })
  const ms = timeline.advance({ nowMs, realMs })
  return { ...playback, ms, restedMs: stopIndexAt(timeline.stops, ms) === stopIndex ? Infinity : 0 }
}

/** Pauses or resumes playback. A run that has ended begins again. */
export function togglePlayback(playback: Playback, timeline: Timeline): Playback {
  const toggled = { ...playback, isPlaying: !playback.isPlaying }
  return toggled.isPlaying && playbackPosition(playback, timeline).isAtEnd ? startPlayback(toggled) : toggled
}

/** Jumps to a stop, and pauses there. */
export const pauseAtStop = ({ chosen }: Playback, { stops }: Timeline, stopIndex: number): Playback => ({
  ...startPlayback({ chosen, isPlaying: false, playsAll: false }),
  ms: stops[stopIndex]?.atMs ?? null,
})

/** Plays from a question to its answer, which is the next stop. With `jumps`, it skips the animation. */
export function revealAnswer(
  playback: Playback,
  timeline: Timeline,
  { jumps }: { readonly jumps: boolean },
): Playback {
  if (jumps) return pauseAtStop(playback, timeline, playbackPosition(playback, timeline).stopIndex + 1)
  return { ...playback, restedMs: Infinity, isPlaying: true, playsAll: false }
}
