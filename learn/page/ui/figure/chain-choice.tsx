import type { ChainConfigView } from '../../board/view.ts'
import { usePageStore } from '../run/page.ts'

/** Lets the visitor choose which chain is drawn. It is hidden if there is only one chain. */
export function ChainSelector({ configs }: { readonly configs: readonly ChainConfigView[] }) {
  const page = usePageStore()
  if (configs.length < 2) return null
  const shown = page.state.chain ?? configs[0]?.chain
  return (
    <div class="pills">
      {configs.map(({ chain }) => (
        <button key={chain} type="button" aria-pressed={chain === shown} onClick={() => page.set({ chain })}>
          chain {chain}
        </button>
      ))}
    </div>
  )
}
