import type { SimulatedClusterView, SimulationCheckerVerdict } from '../../board/view.ts'
import { memo } from '../parts/memo.tsx'
import { usePageStore } from '../run/page.ts'

const HEADINGS = {
  linearizable: ['✓', 'Linearizable so far'],
  'not-linearizable': ['✕', 'Not linearizable'],
  unknown: ['?', 'Not decided'],
} as const

/** Shows the checker's verdict on the clients' history, and the violated invariants. */
export const CheckerVerdictBar = memo(
  ({
    verdict,
    clients,
  }: {
    readonly verdict: SimulationCheckerVerdict
    readonly clients: SimulatedClusterView['clients']
  }) => {
    const { runner } = usePageStore()
    const { conclusion, operations, reason, violations } = verdict
    const [sign, heading] = HEADINGS[conclusion]
    const all = clients.flatMap((client) =>
      client.operations.map((operation) => ({ ...operation, client: client.name })),
    )
    const culprits = verdict.culprits.flatMap((id) => all.find((operation) => operation.id === id) ?? [])
    return (
      <section class={`verdict ${conclusion}`} aria-label="the checker" aria-live="polite">
        <p>
          <span class="verdict-sign" aria-hidden="true">
            {sign}
          </span>
          <b>{heading}</b>
          <span class="hint">
            {operations} {operations === 1 ? 'operation' : 'operations'} checked
          </span>
        </p>
        {reason !== null && <p class="reason">{reason}</p>}
        {culprits.length > 0 && (
          <ol class="culprits" aria-label="operations that contradict each other">
            {culprits.map((operation) => (
              <li key={operation.id}>
                <button
                  type="button"
                  onClick={() => void runner.goTo(operation.returnedMs ?? operation.calledMs)}
                >
                  {operation.client}: {operation.text}
                  {operation.answer === null ? '' : ` → ${operation.answer}`}
                </button>
              </li>
            ))}
          </ol>
        )}
        {violations.slice(0, 3).map(({ atMs, invariant, text }) => (
          <p key={`${atMs} ${text}`} class="violation">
            <button type="button" onClick={() => void runner.goTo(atMs)}>
              ⚑ {invariant === null ? 'A bug' : `Broken rule: ${invariant}`}
            </button>{' '}
            <span>{text}</span>
          </p>
        ))}
      </section>
    )
  },
)
