/** Shows the results of `catenary health`, and refreshes them regularly. */
import type { LiveHealthReport } from '../snapshot.ts'
import { withTimeout } from './request.ts'
import { Table } from './table.tsx'
import { usePolled } from './use-polled.ts'
import { WithCode } from './with-code.tsx'
import { formatTimeOfDay } from './words.ts'

const REFRESH_MS = 3_000

export function HealthPage() {
  const health = usePolled(fetchHealth, REFRESH_MS)
  if (health === null) return <p class="loading">All processes are being checked…</p>
  if ('error' in health)
    return (
      <p class="notice" role="alert">
        The health of the cluster is unknown: <WithCode text={health.error} />
      </p>
    )
  const { problems, head, rows, command, atMs } = health
  const problemsNeed = problems.length === 1 ? 'One problem needs' : `${problems.length} problems need`
  return (
    <section class="live-health" aria-label="health">
      <div class={problems.length === 0 ? 'well' : 'ill'} aria-live="polite">
        <h3>{problems.length === 0 ? 'All is well.' : `${problemsNeed} an operator.`}</h3>
        <ul>
          {problems.map((problem) => (
            <li key={problem}>
              <WithCode text={problem} />
            </li>
          ))}
        </ul>
      </div>
      <Table head={head} rows={rows} />
      <p class="hint">
        This page repeats <code>{command}</code> every few seconds. This result is from{' '}
        {formatTimeOfDay(atMs)}.
      </p>
    </section>
  )
}

async function fetchHealth(): Promise<LiveHealthReport & { readonly atMs: number }> {
  const response = await fetch('/live/health', { signal: withTimeout() }).catch(() => {
    throw new Error('the server of this page does not answer.')
  })
  if (!response.ok) throw new Error(await response.text())
  return { ...(await response.json()), atMs: Date.now() }
}
