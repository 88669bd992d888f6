/** Shows the results of `catenary health`, and refreshes them regularly. */
import { useEffect, useState } from 'preact/hooks'
import type { LiveHealthReport } from '../snapshot.ts'

const REFRESH_MS = 3_000

type HealthResult = LiveHealthReport | { readonly error: string }

export function HealthPage() {
  const health = useHealth()
  if (health === null) return <p class="loading">All processes are being checked…</p>
  if ('error' in health)
    return (
      <p class="notice" role="alert">
        The health of the cluster is unknown: {health.error}
      </p>
    )
  const { problems, head, rows, command } = health
  const count = problems.length === 1 ? 'One problem needs' : `${problems.length} problems need`
  return (
    <section class="live-health" aria-label="health">
      <div class={problems.length === 0 ? 'well' : 'ill'} aria-live="polite">
        <h3>{problems.length === 0 ? 'All is well.' : `${count} an operator.`}</h3>
        <ul>
          {problems.map((problem) => (
            <li key={problem}>{withCodeSpans(problem)}</li>
          ))}
        </ul>
      </div>
      <div class="live-table">
        <table>
          <thead>
            <tr>
              {head.map((name) => (
                <th key={name}>{name}</th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.map((row) => (
              <tr key={row[0]}>
                {row.map((cell, i) => (
                  <td key={head[i]}>{cell}</td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <p class="hint">
        This page repeats <code>{command}</code> every few seconds.
      </p>
    </section>
  )
}

/** Renders the parts between backticks as code. */
const withCodeSpans = (text: string) =>
  text.split('`').map((part, i) => (i % 2 === 0 ? part : <code key={part}>{part}</code>))

function useHealth(): HealthResult | null {
  const [health, setHealth] = useState<HealthResult | null>(null)
  useEffect(() => {
    const timer = setTimeout(() => void fetchHealth().then(setHealth), health === null ? 0 : REFRESH_MS)
    return () => clearTimeout(timer)
  }, [health])
  return health
}

async function fetchHealth(): Promise<HealthResult> {
  try {
    const response = await fetch('/live/health')
    return response.ok ? ((await response.json()) as LiveHealthReport) : { error: await response.text() }
  } catch {
    return { error: 'the server of this page cannot be reached.' }
  }
}
