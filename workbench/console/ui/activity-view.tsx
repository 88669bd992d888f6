/** Shows the clients and the mirrors of `catenary top`. The servers report them only to an admin. */
import type { LiveActivity } from '../snapshot.ts'
import { getJson } from './request.ts'
import { Table } from './table.tsx'
import { usePolled } from './use-polled.ts'

/** The servers count for two seconds before they answer, so the tables change about every three seconds. */
const PAUSE_MS = 1_000

export function ActivityView() {
  const activity = usePolled<LiveActivity>(() => getJson('/live/activity'), PAUSE_MS)
  if (activity === null || 'error' in activity)
    return (
      <section aria-label="clients and mirrors">
        <h3>Clients and mirrors</h3>
        <p class="live-note">{activity?.error ?? 'The servers are counting requests…'}</p>
      </section>
    )
  return (
    <section class="live-activity" aria-label="clients and mirrors">
      {activity.unanswered.length > 0 && (
        <div class="notice">
          The clients of these processes are missing below:
          <ul>
            {activity.unanswered.map((sentence) => (
              <li key={sentence}>{sentence}</li>
            ))}
          </ul>
        </div>
      )}
      {activity.tables.map(({ title, head, rows, isCut }) => (
        <div key={title}>
          <h3>{title}</h3>
          {rows.length === 0 ? (
            <p class="live-note">There are none now.</p>
          ) : (
            <Table head={head} rows={rows} />
          )}
          {isCut && <p class="hint">The table ends after {rows.length} rows.</p>}
        </div>
      ))}
      <p class="hint">
        The cluster’s own processes are zookeeper clients. <code>catenary top</code> also shows the hottest
        keys and the slow requests.
      </p>
    </section>
  )
}
