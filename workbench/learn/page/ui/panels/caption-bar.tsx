import type { HandlerCaptionView } from '../../board/view.ts'
import { memo } from '../parts/memo.tsx'
import { usePageStore } from '../run/page-store.ts'

/** Shows the function that has just run, its file, and the section of the paper that it implements. */
export const CaptionBar = memo(({ caption }: { readonly caption: HandlerCaptionView | null }) => {
  const page = usePageStore()
  // Without a caption there is no function to show. A scenario sends its own requests, so it needs no prompt.
  if (caption === null && page.state.scenario !== null) return <p class="caption">Time passes.</p>
  if (caption === null) return <p class="caption">Nothing has happened yet. Press play, or send a request.</p>
  return (
    <p class="caption">
      <span class="caption-text">{caption.text}</span>
      <button
        type="button"
        class="source"
        title={`show ${caption.file}`}
        onClick={() => page.set({ dialog: 'source' })}
      >
        {caption.handler} <small>{caption.file}</small>
      </button>
      {caption.paper !== null && <cite>{caption.paper}</cite>}
    </p>
  )
})
