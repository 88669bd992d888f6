import type { SimulatedClusterView, SimulationCheckerVerdict } from '../../board/view.ts'
import { operationInWords } from '../../drawing/cluster-picture.ts'
import { memo } from '../parts/memo.tsx'
import { usePageStore } from '../run/page-store.ts'

const VIOLATIONS_SHOWN_MAX = 3
export const VERDICT_HEADINGS = {
  linearizable: ['good', '✓ Linearizable so far'],
  'not-linearizable': ['bad', '✕ Not linearizable'],
  unknown: ['soft', '? Not decided'],
} as const

interface VerdictProps {
  readonly verdict: SimulationCheckerVerdict
  readonly clients: SimulatedClusterView['clients']
}

/** Returns the operations that contradict each other, in the order of their calls. */
const culpritsOf = ({ verdict, clients }: VerdictProps) =>
  clients
    .flatMap(({ name, operations }) => operations.map((operation) => ({ ...operation, client: name })))
    .filter(({ id }) => verdict.culprits.includes(id))
    .sort((a, b) => a.calledMs - b.calledMs)

interface VerdictLineProps {
  readonly verdict: SimulationCheckerVerdict
  /** If given, the line names the operations that contradict each other, if any, and then no invariant. */
  readonly clients?: VerdictProps['clients']
  /** Maps a client's name to the word that stands for it, such as `reader`. */
  readonly titles?: Readonly<Record<string, string>>
}

/** The checker's verdict in one line, with what went wrong. */
export function VerdictLine({ verdict, clients, titles = {} }: VerdictLineProps) {
  const [tone, heading] = VERDICT_HEADINGS[verdict.conclusion]
  const culpritTexts = culpritsOf({ verdict, clients: clients ?? [] }).map((operation) => {
    const title = titles[operation.client]
    const subject = title === undefined ? operation.client : `the ${title}`
    return `${subject} ${operationInWords(operation, { layers: { names: true } })}`
  })
  const violatedInvariant = culpritTexts.length === 0 ? verdict.violations[0]?.invariant : null
  return (
    <p class={`verdict is-${tone}`} role="status">
      <b>{heading}</b>
      {culpritTexts.length > 0 && `: ${culpritTexts.join(', and later ')}.`}
      {violatedInvariant && <span class="word is-bad"> ⚑ Broken invariant: {violatedInvariant}</span>}
    </p>
  )
}

/** The checker's reason and the violated invariants, with buttons that lead to their moments. */
export const VerdictDetails = memo((props: VerdictProps) => {
  const { player } = usePageStore()
  const { operations, reason, violations } = props.verdict
  const culprits = culpritsOf(props)
  return (
    <section class="verdict-details" aria-label="the checker">
      <p class="hint">
        The checker has seen {operations} {operations === 1 ? 'operation' : 'operations'}.
      </p>
      {reason !== null && <p class="reason">{reason}</p>}
      {culprits.length > 0 && (
        <ol class="culprits" aria-label="operations that contradict each other">
          {culprits.map((operation) => (
            <li key={operation.id}>
              <button
                type="button"
                onClick={() => void player.goTo(operation.returnedMs ?? operation.calledMs)}
              >
                {operation.client}: {operation.text}
                {operation.answer === null ? '' : ` → ${operation.answer}`}
              </button>
            </li>
          ))}
        </ol>
      )}
      {violations.slice(0, VIOLATIONS_SHOWN_MAX).map(({ atMs, invariant, text }) => (
        <p key={`${atMs} ${text}`} class="violation">
          <button type="button" onClick={() => void player.goTo(atMs)}>
            ⚑ {invariant === null ? 'A bug' : `Broken invariant: ${invariant}`}
          </button>{' '}
          <span>{text}</span>
        </p>
      ))}
    </section>
  )
})
