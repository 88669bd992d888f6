import type { ChainConfigView } from '../../board/view.ts'

/** Lets the visitor choose which chain is drawn. It is hidden if there is only one chain. */
export function ChainSelector(props: {
  readonly configs: readonly ChainConfigView[]
  /** The name of the chain that the visitor has chosen. Null selects the first chain. */
  readonly chosen: string | null
  readonly onChoose: (chain: string) => void
}) {
  const { configs, chosen, onChoose } = props
  if (configs.length < 2) return null
  const shown = chosen ?? configs[0]?.chain
  return (
    <div class="pills chain-selector">
      {configs.map(({ chain }) => (
        <button key={chain} type="button" aria-pressed={chain === shown} onClick={() => onChoose(chain)}>
          chain {chain}
        </button>
      ))}
    </div>
  )
}
