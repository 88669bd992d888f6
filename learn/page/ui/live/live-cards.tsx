import { type ComponentChildren, createContext } from 'preact'
import { useContext } from 'preact/hooks'
import type {
  LiveClusterSnapshot,
  LiveCoordinatorStatus,
  LiveProcessControls,
  LiveServerStatus,
} from '../../../live/snapshot.ts'
import type { ProcessCardSubcomponents } from '../figure/card-parts.ts'
import { abbreviateIfCoordinatorName } from '../figure/node-menu.tsx'
import { missingStatusReason } from './live-board.ts'
import { formatCompactNumber } from './short-number.ts'

/** The data for the parts of a card that exist only in a real cluster. */
export interface LiveCardData {
  readonly snapshot: LiveClusterSnapshot
  readonly controls: LiveProcessControls | null
  /** Returns the version queries per second of a server in the displayed chain, or null if unknown. */
  readonly versionQueries: (server: string) => number | null
  readonly act: (process: string, what: 'kill' | 'restart') => void
}

export const LiveCardDataContext = createContext<LiveCardData | null>(null)

export const LIVE_CARD_SUBCOMPONENTS: ProcessCardSubcomponents = {
  Name: ({ node }) => <b class="live-name">{abbreviateIfCoordinatorName(node.name)}</b>,
  More: ({ name }) => {
    const cardData = useContext(LiveCardDataContext)
    if (cardData === null) return null
    const { snapshot } = cardData
    const server = snapshot.servers.find((each) => each.name === name)
    const coordinator = snapshot.coordinators.find((each) => each.name === name)
    const why = missingStatusReason(snapshot, name)
    return (
      <footer class="live-more">
        {why !== null && <p class="why">{why}</p>}
        {(server ?? coordinator)?.isLate === true && (
          <p class="why">Its state is unknown: it has not answered in time. This is what it said before.</p>
        )}
        {why === null && server !== undefined && <ServerFacts server={server} cardData={cardData} />}
        {why === null && coordinator !== undefined && <CoordinatorFacts coordinator={coordinator} />}
        <p class="live-foot">
          <KillOrRestartButton name={name} />
          <small>{(server ?? coordinator)?.address}</small>
        </p>
      </footer>
    )
  },
}

/**
 * A button that stops or starts a process. It appears only for processes that the page's web server started.
 */
export function KillOrRestartButton({ name }: { readonly name: string }) {
  const cardData = useContext(LiveCardDataContext)
  const process = cardData?.controls?.processes.find((each) => each.name === name)
  if (cardData == null || process === undefined) return null
  const busy = cardData.controls?.busy ?? null
  const what = process.runs ? 'kill' : 'restart'
  return (
    <button
      type="button"
      class={process.runs ? 'danger' : 'primary'}
      disabled={busy !== null}
      title={busy ?? undefined}
      aria-label={`${what} ${name}`}
      onClick={() => cardData.act(name, what)}
    >
      {what}
    </button>
  )
}

function ServerFacts({
  server,
  cardData,
}: {
  readonly server: LiveServerStatus
  readonly cardData: LiveCardData
}) {
  const { rates, replicas, storage } = server
  const dirty = replicas.reduce((sum, replica) => sum + replica.dirty, 0)
  const queries = cardData.versionQueries(server.name) ?? 0
  return (
    <p class="live-facts">
      {rates !== null && (
        <>
          <Fact hint="at this server’s ports">{formatCompactNumber(rates.readsPerSecond)} reads/s</Fact>
          <Fact hint="at this server’s ports">{formatCompactNumber(rates.writesPerSecond)} writes/s</Fact>
        </>
      )}
      {dirty > 0 && (
        <Fact hint="entries that are held and not committed yet">
          <b class="dirty-count">{formatCompactNumber(dirty)} dirty</b>
        </Fact>
      )}
      {queries > 0 && (
        <Fact hint="version queries: reads of dirty keys need the tail (CRAQ §2.3)">
          asks the tail {formatCompactNumber(queries)}/s
        </Fact>
      )}
      {replicas.length > 0 && (
        <Fact>{formatCompactNumber(replicas.reduce((sum, { keys }) => sum + keys, 0))} keys</Fact>
      )}
      {storage !== 'ok' && <Fact bad>disk: {storage}</Fact>}
    </p>
  )
}

function CoordinatorFacts({ coordinator }: { readonly coordinator: LiveCoordinatorStatus }) {
  const { sessions, znodes, watches } = coordinator
  return (
    <p class="live-facts">
      <Fact>{sessions} sessions</Fact>
      <Fact>{znodes} znodes</Fact>
      <Fact>{watches} watches</Fact>
    </p>
  )
}

function Fact(props: {
  readonly hint?: string
  readonly bad?: boolean
  readonly children: ComponentChildren
}) {
  return (
    <span title={props.hint} class={props.bad === true ? 'fault' : ''}>
      {props.children}
    </span>
  )
}
