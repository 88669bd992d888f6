import type { TimelineMarkView } from '../../board/view.ts'
import { memo } from '../parts/memo.tsx'
import { usePageStore } from '../run/page-store.ts'

const MARKS_SHOWN_MAX = 200

/** Lists the notable events so far, newest first. Clicking an event jumps to its time. */
export const TimelineMarkList = memo(({ marks }: { readonly marks: readonly TimelineMarkView[] }) => {
  const { player } = usePageStore()
  if (marks.length === 0) return <p class="hint">No important event has happened yet.</p>
  return (
    <ol class="story" aria-label="what happened, newest first">
      {marks
        .slice(-MARKS_SHOWN_MAX)
        .reverse()
        .map(({ atMs, kind, text }, i) => (
          <li key={`${atMs} ${text} ${i}`} class={kind}>
            <button type="button" onClick={() => void player.goTo(atMs)}>
              <time>{(atMs / 1000).toFixed(3)} s</time>
              <span class="tag">{kind.replace('-', ' ')}</span>
              {text}
            </button>
          </li>
        ))}
    </ol>
  )
})
