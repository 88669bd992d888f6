/** Draws the stops of a race from its stills, for the exported guide. */
import { escapeHtml } from '../../../../sim/checker/explain/text.ts'
import type { ProtocolRaceScenario } from '../../chapters/chapter.ts'
import { RACE_PROTOCOLS, replicaIndexAtPosition } from '../../race/conditions.ts'
import type { ProtocolPanelDataSource } from '../../race/record.ts'
import { decodePrecomputedProtocolPanels } from '../../race/stills.ts'
import { type CaptionedPicture, cssPercent, htmlSpan } from './parts.ts'

/** @param stills - the text of the race's file in race/stills/. */
export function renderRacePictures(race: ProtocolRaceScenario, stills: string): CaptionedPicture[] {
  const all = decodePrecomputedProtocolPanels(race, stills)
  return race.stops.map(({ atMs, text, look }) => {
    const lanes = all.filter(({ recordedMs }) => recordedMs === atMs)
    if (lanes.length === 0) throw new Error(`The race ${race.id} has no still of this stop: ${text}`)
    const longestMs = Math.max(1, ...lanes.flatMap(timesOf).map(({ ms }) => ms ?? 0))
    const cards = lanes.map((lane) => {
      const title = escapeHtml(RACE_PROTOCOLS[lane.protocol].title)
      const classes = look.includes(lane.protocol) ? 'card looked-at' : 'card'
      return `<div class="${classes}"><b>${title}</b>${drawLoads(lane)}${drawTimes(lane, longestMs)}</div>`
    })
    return { say: text, picture: `<div class="lanes">${cards.join('')}</div>` }
  })
}

/** Returns the median times of the reads and the writes: for each site, if there are two. */
function timesOf(lane: ProtocolPanelDataSource) {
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

function drawLoads(lane: ProtocolPanelDataSource): string {
  const { conditions, recordedMs } = lane
  const { crash } = conditions
  const dead =
    crash !== null && crash.atMs <= recordedMs ? replicaIndexAtPosition(crash.position, conditions) : null
  const boxes = lane.viewAt(recordedMs).busy.map(({ read, write, other }, replica) => {
    if (replica === dead) return htmlSpan('bad', '✕')
    const load = Math.min(1, read + write + other)
    return `<span style="--load:${cssPercent(load)}">${Math.round(100 * load)}%</span>`
  })
  return `<div class="loads">${boxes.join('')}</div>`
}

function drawTimes(lane: ProtocolPanelDataSource, longestMs: number): string {
  const bars = timesOf(lane).map(({ kind, name, ms }) => {
    if (ms === null) return `<p>${htmlSpan('soft', `${name}: no answer yet`)}</p>`
    const bar = `<i class="time ${kind}" style="width:${cssPercent(ms / longestMs)}"></i>`
    return `<p>${name}: <b>${Math.round(ms)} ms</b>${bar}</p>`
  })
  const { waiting } = lane.viewAt(lane.recordedMs).figures
  return `${bars.join('')}<p>${htmlSpan('soft', `waiting requests: ${waiting}`)}</p>`
}
