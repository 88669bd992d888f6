/** Draws the stops of a run on the simulated cluster, for the exported guide. */
import { escapeHtml } from '../../../../sim/checker/explain/text.ts'
import { recordTutorialRun, type TutorialRunScript } from '../../board/guided-run.ts'
import { highlightsCoordinators, type TutorialPausePoint } from '../../board/stop.ts'
import {
  type ClientView,
  type CoordinatorView,
  isCoordinatorMessage,
  type ReplicaView,
  remainingLeaseFraction,
  type SimulatedClusterView,
  type SimulationCheckerVerdict,
} from '../../board/view.ts'
import {
  type CaptionedPicture,
  htmlSpan,
  renderCheckerVerdict,
  renderProcessCardsAndArrows,
  type StaticPictureMessageArrow,
  type StaticPictureProcessCard,
} from './parts.ts'

const OPERATIONS_MAX = 3
const SLOTS_MAX = 6
const LABELS_MAX = 3
const SIGNS = { open: '…', ok: '✓', failed: '✕', unknown: '?' } as const
const ROLE_WORDS: Readonly<Record<string, string>> = { only: 'head + tail', outside: 'spare' }

/** The details that a run's pictures show. A detail is left out unless a sentence of the run is about it. */
interface Details {
  readonly epochs: boolean
  readonly leases: boolean
  readonly disks: boolean
}

export async function renderTutorialRunPictures(plot: TutorialRunScript): Promise<CaptionedPicture[]> {
  const { board, stops } = await recordTutorialRun(plot)
  const told = stops.map(({ say }) => say).join(' ')
  const details = {
    epochs: /epoch|configuration/i.test(told),
    leases: /\blease/i.test(told),
    disks: /durable|disk/i.test(told),
  }
  return stops.map((stop) => {
    board.seek(stop.atMs)
    return { say: stop.say, picture: drawMoment(board, stop, details) }
  })
}

function drawMoment(
  { view, verdict }: { readonly view: SimulatedClusterView; readonly verdict: SimulationCheckerVerdict },
  stop: TutorialPausePoint,
  details: Details,
): string {
  const hasCoordinators =
    highlightsCoordinators(stop) || view.coordinators.some(({ name }) => stop.look.includes(name))
  const rows = [
    serversOf(view, details),
    view.clients.filter(({ operations }) => operations.length > 0).map((each) => clientOf(each, verdict)),
    hasCoordinators ? view.coordinators.map(coordinatorOf) : [],
  ]
  const marked = rows.map((row) => row.map((machine) => withCutLinks(machine, view)))
  const picture = renderProcessCardsAndArrows(marked, arrowsOf(view, hasCoordinators), stop.look)
  return picture + (verdict.conclusion === 'not-linearizable' ? renderCheckerVerdict(false) : '')
}

/** Adds to a card whom the machine cannot reach. The coordinators are left out: they may not be drawn. */
function withCutLinks(
  machine: StaticPictureProcessCard,
  { links, coordinators }: SimulatedClusterView,
): StaticPictureProcessCard {
  const isCoordinator = (name: string) => coordinators.some((each) => each.name === name)
  const unreached = links
    .filter(({ from, to, cut }) => cut && from === machine.name && isCoordinator(from) === isCoordinator(to))
    .map(({ to }) => to)
  if (unreached.length === 0) return machine
  return {
    ...machine,
    lines: [...machine.lines, htmlSpan('troubled', `cannot reach ${unreached.join(', ')}`)],
  }
}

/** Returns one arrow for each direction that has messages. Its label names the oldest of them. */
function arrowsOf({ messages }: SimulatedClusterView, hasCoordinators: boolean): StaticPictureMessageArrow[] {
  const shown = messages.filter((each) => !each.routine && (hasCoordinators || !isCoordinatorMessage(each)))
  return shown.flatMap((message) => {
    const { from, to, held } = message
    const together = shown.filter((each) => each.from === from && each.to === to)
    if (message !== together[0]) return []
    const labels = [...new Set(together.map(({ label }) => label))]
    const label = labels.slice(0, LABELS_MAX).join('; ') + (labels.length > LABELS_MAX ? '; …' : '')
    return [{ from, to, label, trouble: held === null || held === 'connecting' ? null : 'held' }]
  })
}

/** Returns the servers. The members of a single chain are in its order, and the others keep their columns. */
function serversOf(
  { servers, configs, atMs }: SimulatedClusterView,
  details: Details,
): StaticPictureProcessCard[] {
  const members = configs.length === 1 ? (configs[0]?.members.map(({ server }) => server) ?? []) : []
  const ordered = members.flatMap((member) => servers.find(({ name }) => name === member) ?? [])
  return servers
    .map((server) => (members.includes(server.name) ? (ordered.shift() ?? server) : server))
    .map(({ name, state, replicas, lease, slowMs, clockRate }) => ({
      name,
      state,
      successor: members.includes(name) ? members[members.indexOf(name) + 1] : undefined,
      lines: [
        slowMs > 0 ? htmlSpan('bad', 'slow') : '',
        clockRate === 1 ? '' : htmlSpan('bad', `clock ×${clockRate}`),
        ...(state === 'crashed' ? [] : replicas.flatMap((each) => linesOf(each, details, configs.length))),
        details.leases
          ? htmlSpan('soft', remainingLeaseFraction(lease, atMs) > 0 ? 'has a lease' : 'no lease')
          : '',
      ],
    }))
}

function linesOf(replica: ReplicaView, details: Details, chainCount: number): string[] {
  const { role, chain, epoch, keys, durable, last, waitingReads } = replica
  return [
    htmlSpan('soft', `${ROLE_WORDS[role] ?? role}${chainCount > 1 ? ` of ${chain}` : ''}`),
    details.epochs && epoch > 0 ? htmlSpan('soft', `epoch ${epoch}`) : '',
    ...keys.map(({ key, versions, slot }) => {
      const values = versions.map(({ value, state }) => htmlSpan(`value ${state}`, value ?? '∅'))
      return `${escapeHtml(key)} ${values.join(' ')}${slot === undefined ? '' : ` ${htmlSpan('soft', slot)}`}`
    }),
    details.disks && last > durable ? htmlSpan('soft', `${last - durable} not on disk`) : '',
    waitingReads === 0 ? '' : `${waitingReads} ${waitingReads === 1 ? 'read waits' : 'reads wait'}`,
  ]
}

const clientOf = (
  { name, state, operations }: ClientView,
  { culprits }: SimulationCheckerVerdict,
): StaticPictureProcessCard => ({
  name,
  state,
  lines: operations
    .filter(({ id }, i) => i >= operations.length - OPERATIONS_MAX || culprits.includes(id))
    .map(({ id, text, state, answer }) =>
      htmlSpan(
        culprits.includes(id) ? 'bad' : 'operation',
        `${SIGNS[state]} ${text}${answer === null ? '' : ` → ${answer}`}`,
      ),
    ),
})

function coordinatorOf({ name, state, raft }: CoordinatorView): StaticPictureProcessCard {
  if (raft === null) return { name, state, lines: [] }
  const slots = raft.log
    .slice(-SLOTS_MAX)
    .map(({ term, committed }) => htmlSpan(committed ? 'slot committed' : 'slot', term))
  return { name, state, lines: [htmlSpan('soft', `${raft.role}, term ${raft.term}`), slots.join('')] }
}
