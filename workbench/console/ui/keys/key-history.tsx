/** Shows who has changed the open key, as `catenary history` does. */
import type { LiveKeyHistory } from '../../snapshot.ts'
import { WithCode } from '../with-code.tsx'
import { formatDateAndTime, toSentence } from '../words.ts'

interface KeyHistoryProps {
  /** Null if the key has none that the user may see, and undefined while it is being read. */
  readonly history: LiveKeyHistory | null | undefined
  readonly error: string | undefined
}

export function KeyHistory({ history, error }: KeyHistoryProps) {
  if (error !== undefined) return <p class="hint">The history of this key cannot be read. {error}</p>
  if (!history?.count) return null
  const { changes, count, coverage } = history
  return (
    <section class="keys-history" aria-label="history">
      <h3>History</h3>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls, and keys must reach it */}
      <ol tabIndex={0}>
        {changes.map(({ version, atMs, user, before, after }) => (
          <li key={version}>
            <p class="hint">
              {atMs === null ? 'Time and user unknown' : `${formatDateAndTime(atMs)}, by ${user}`}
            </p>
            <code class="before">{before}</code> → <code>{after}</code>
          </li>
        ))}
      </ol>
      <p class="hint">
        {changes.length < count && `These are the newest ${changes.length} of ${count} changes. `}
        <WithCode text={toSentence(coverage)} />
      </p>
    </section>
  )
}
