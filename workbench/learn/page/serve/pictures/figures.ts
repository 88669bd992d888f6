/** Draws the stops of the runs, the slideshows and the races, for the exported guide. */
import { escapeHtml } from '../../../../sim/checker/explain/text.ts'
import { type EscapedHtml, htmlElement } from '../../../../sim/verdict-page/html.ts'
import { type GuidedRunScript, recordGuidedRun } from '../../board/guided-run.ts'
import type { ProtocolRaceScenario } from '../../chapters/chapter.ts'
import { layersOfChapter, picturesOfStops } from '../../drawing/chapter-layers.ts'
import { drawPicture, type MakeElement } from '../../drawing/draw.ts'
import { framePicture, transcriptOf } from '../../drawing/frame-picture.ts'
import { heightsForAll, layOut } from '../../drawing/layout.ts'
import type { Picture } from '../../drawing/picture.ts'
import { racePicture } from '../../drawing/race-picture.ts'
import { RACE_PROTOCOLS } from '../../race/conditions.ts'
import type { RaceLane } from '../../race/record.ts'
import { decodeStills } from '../../race/stills.ts'
import type { SlideshowFrame } from '../../slideshow/frame.ts'
import { cssPercent, htmlSpan, type RenderedStop, renderCheckerVerdict } from './parts.ts'

/** Makes an element as HTML text. It leaves out `key`, which only the browser's renderer needs. */
const makeHtmlElement: MakeElement<EscapedHtml> = (tag, { key: _, ...attributes }, ...children) =>
  htmlElement(
    tag,
    Object.fromEntries(Object.entries(attributes).map(([name, value]) => [name, String(value)])),
    ...children,
  )

/** Draws the pictures of one scenario. They are narrow, so that one file serves a desktop and a phone. */
function drawAll(pictures: readonly Picture[]): string[] {
  const isNarrow = true
  const heights = heightsForAll(pictures, isNarrow)
  return pictures.map(
    (picture) =>
      drawPicture(makeHtmlElement, picture, layOut(picture, { isNarrow, heights }), 'the machines').markup,
  )
}

export async function renderGuidedRunPictures(
  runScript: GuidedRunScript,
  chapterNumber: number,
): Promise<RenderedStop[]> {
  const run = await recordGuidedRun(runScript)
  const svgs = drawAll(picturesOfStops(run, layersOfChapter(chapterNumber)))
  return run.stops.map(({ sentence, verdict }, i) => ({
    sentence,
    picture: svgs[i] + (verdict.conclusion === 'not-linearizable' ? renderCheckerVerdict(false) : ''),
  }))
}

export function renderSlideshowPictures(frames: readonly SlideshowFrame[]): RenderedStop[] {
  const svgs = drawAll(frames.map((frame) => framePicture(frame)))
  return frames.map((frame, i) => {
    const { caption, cites } = frame
    const phrases = transcriptOf(frame).map(
      ({ who, text, tone }) => `<li>${escapeHtml(who)}: ${htmlSpan(`word is-${tone}`, text)}</li>`,
    )
    return {
      sentence: cites === null ? caption : `${caption} (${cites})`,
      picture: `${svgs[i]}<ol class="transcript">${phrases.join('')}</ol>`,
    }
  })
}

/** @param stills - the text of the race's file in race/stills/. */
export function renderRacePictures(race: ProtocolRaceScenario, stills: string): RenderedStop[] {
  const stillLanes = decodeStills(race, stills)
  return race.stops.map(({ atMs: nowMs, sentence, highlights }) => {
    const lanes = stillLanes.filter(({ recordedMs }) => recordedMs === nowMs)
    if (lanes.length === 0) throw new Error(`The race ${race.id} has no still of this stop: ${sentence}`)
    const longestMs = Math.max(1, ...lanes.flatMap(mediansOf).map(({ ms }) => ms ?? 0))
    const svgs = drawAll(lanes.map((lane) => racePicture({ ...lane, ...lane.viewAt(nowMs), nowMs })))
    const cards = lanes.map((lane, i) => {
      const title = escapeHtml(RACE_PROTOCOLS[lane.protocol].title)
      const classes = highlights.includes(lane.protocol) ? 'lane lane-highlighted' : 'lane'
      return `<div class="${classes}"><b>${title}</b>${svgs[i]}${drawStatistics(lane, longestMs)}</div>`
    })
    return { sentence, picture: `<div class="lanes">${cards.join('')}</div>` }
  })
}

/** Returns the median latencies of the reads and the writes. With two sites, each site has its own. */
function mediansOf(lane: RaceLane) {
  const { figures } = lane.viewAt(lane.recordedMs)
  return (['read', 'write'] as const).flatMap((kind) => {
    const { median, medianAtA, medianAtB } = figures[kind]
    if (lane.conditions.distanceMs === 0) return [{ kind, name: String(kind), ms: median }]
    return [
      { kind, name: `${kind} at A`, ms: medianAtA },
      { kind, name: `${kind} at B`, ms: medianAtB },
    ]
  })
}

/** Draws the median latencies as bars, and the number of waiting requests. `longestMs` is a full bar. */
function drawStatistics(lane: RaceLane, longestMs: number): string {
  const bars = mediansOf(lane).map(({ kind, name, ms }) => {
    if (ms === null) return `<p>${htmlSpan('soft', `${name}: no answer yet`)}</p>`
    const bar = `<i class="time is-${kind}" style="width:${cssPercent(ms / longestMs)}"></i>`
    return `<p>${name}: <b>${Math.round(ms)} ms</b>${bar}</p>`
  })
  const { waiting } = lane.viewAt(lane.recordedMs).figures
  return `${bars.join('')}<p>${htmlSpan('soft', `waiting requests: ${waiting}`)}</p>`
}
