import { useEffect, useRef } from 'preact/hooks'
import { Dialog } from '../parts/dialog.tsx'
import { usePageStore } from '../run/page.ts'

const ROOT = '../../../../../'
/**
 * The source files of the protocols that captions refer to. They are bundled with the page, so that they are
 * available offline. The code of clients, listeners and connections is left out, to keep the page small.
 */
const SOURCES: Readonly<Record<string, string>> = import.meta.glob(
  [
    '../../../../../chain/{link-downstream,link-upstream,read-path,write-path,configuration,step}.ts',
    '../../../../../chain/recovery/snapshot-outgoing.ts',
    '../../../../../coordinator/raft/{election,acceptance,replication,snapshot,read-index,step}.ts',
  ],
  { query: '?raw', import: 'default', eager: true },
)

/** Shows the source file of the function that has just run. */
export function SourceCodeDialog({ onClose }: { readonly onClose: () => void }) {
  const { player } = usePageStore()
  const marked = useRef<HTMLElement>(null)
  const caption = player.view?.caption ?? null
  const text = caption === null ? undefined : SOURCES[ROOT + caption.file]
  const lines = text?.split('\n') ?? []
  const name = caption?.handler ?? ''
  const at = lines.findIndex((line) =>
    new RegExp(`(function |^ {2}(async )?)${name.replace(/[^\w#]/g, '')}\\b`).test(line),
  )
  useEffect(() => marked.current?.scrollIntoView({ block: 'center' }), [])
  return (
    <Dialog
      title={caption === null ? 'Source' : `${caption.file}${at < 0 ? '' : `, line ${at + 1}`}`}
      onClose={onClose}
    >
      {text === undefined ? (
        <p>
          {name} is in {caption?.file ?? 'no file'}, in the repository.
        </p>
      ) : (
        // biome-ignore lint/a11y/noNoninteractiveTabindex: what scrolls must be within reach of the keyboard
        <pre class="source-text" tabIndex={0}>
          {lines.map((line, i) => (
            <code key={`${i} ${line}`} ref={i === at ? marked : null} class={i === at ? 'here' : ''}>
              {line}
              {'\n'}
            </code>
          ))}
        </pre>
      )}
    </Dialog>
  )
}
