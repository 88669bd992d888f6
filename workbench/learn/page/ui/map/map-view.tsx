/**
 * The slide on which the visitor chooses regions and a workload. It shows where CRAQ is faster than Raft (the
 * *map* of map/choice.ts), and a table of the estimated latencies.
 */
import { Fragment } from 'preact'
import { useMemo } from 'preact/hooks'
import { estimateMapDot, type MapWinner, nameMapRival } from '../../../../compare/report/map-estimates.ts'
import type { ReportTable } from '../../../../compare/report/tables.ts'
import {
  compareCommand,
  DEFAULT_MAP_CHOICE,
  estimateChoice,
  formatMapChoice,
  type MapChoice,
  parseMapChoice,
} from '../../map/choice.ts'
import { withLocations } from '../../map/locations.ts'
import { NarrationBar } from '../guide/narration-bar.tsx'
import { usePageStore } from '../run/page-store.ts'
import { MapControls } from './map-controls.tsx'
import { MapFigure } from './map-figure.tsx'
import './map.css'

export function MapView() {
  const page = usePageStore()
  const { changes } = page.state
  const parsed = parseMapChoice(changes)
  const choice = parsed.type === 'valid' ? parsed.choice : DEFAULT_MAP_CHOICE
  const choose = (change: Partial<MapChoice>) =>
    page.set({ changes: formatMapChoice({ ...choice, ...change }) })
  // `choice` is a new object in each render, but it depends only on the text in `changes`.
  const dot = useMemo(() => estimateMapDot(choice, choice.load), [changes])
  const table = useMemo(() => estimateChoice(choice), [changes])
  const rivalName = nameMapRival(choice.rival)
  const verdicts: Record<MapWinner, string> = {
    craq: `CRAQ is faster than ${rivalName}`,
    tie: `CRAQ and ${rivalName} are within 10 % of each other`,
    rival: `${rivalName} is faster than CRAQ`,
  }
  return (
    <div class="map">
      {parsed.type === 'invalid' && (
        <p class="notice" role="alert">
          {parsed.error} It shows its default settings instead.
        </p>
      )}
      <MapControls choice={choice} onChoose={choose} />
      <div class="scene">
        <MapFigure subject={choice} chosen={dot} onChoose={(workload) => choose({ load: { workload } })} />
        <Estimate table={table} command={compareCommand(choice)} />
      </div>
      <NarrationBar>
        The ring marks the chosen workload. On average over all its requests, {verdicts[dot.winner]}.
      </NarrationBar>
    </div>
  )
}

/** Shows the estimated latencies, their assumptions, and the command that checks them in the simulator. */
function Estimate({ table, command }: { readonly table: ReportTable; readonly command: string }) {
  return (
    <section class="estimate" aria-label="the estimate">
      <table>
        <thead>
          <tr>
            {/* The first column, which holds the titles of the rows, has an empty title. */}
            {table.head.map((title) => (
              <th key={title} scope="col">
                {title || 'Estimate'}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {table.rows.map(([title, ...cells]) => (
            <tr key={title}>
              <th scope="row">{title}</th>
              {cells.map((cell, i) => (
                <td key={i}>{cell}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      <p class="assumptions">
        Each region has a replica, and sends a third of the requests. {withLocations(table.notes.join(' '))}{' '}
        With quorum leases, every replica of Raft answers reads, and a write waits for all of them.
      </p>
      <p>The formulas count only the network. This command checks them with the real protocols:</p>
      <code>
        {/* A line may break before a flag, but not at a hyphen inside it. */}
        {command.split(/ (?=--)/).map((part, i) => (
          <Fragment key={i}>
            {i > 0 && ' '}
            <span>{part}</span>
          </Fragment>
        ))}
      </code>
    </section>
  )
}
